//! The file to which Antithesis' SDK writes, one JSON object a line: assertions become failures, probes and events.
//!
//! The format is version 1.1.0 of its protocol, as the crate `antithesis_sdk` has it from 0.2 to 0.4.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::Thread;
use crate::api::event::observe_named;
use crate::base::Failure;
use crate::base::failure::short;
use crate::linux::streams::devices::printable;
use crate::observation::assertion::{MissedProbe, PASSED, PREFIX, SENT, SETUP_COMPLETE};
use crate::trace::digest::{Tag, hash_bytes};
use crate::world;

/// The variable that names the file, and its path.
pub(crate) const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
pub(crate) const PATH: &str = "/dev/antithesis";

/// The SDK writes no file if it can load this library.
pub(crate) const LIBRARY: &str = "/usr/lib/libvoidstar.so";

#[derive(Deserialize)]
struct Assertion {
    assert_type: Type,
    message: String,
    location: Location,
    /// False for an entry of the catalogue, whose `condition` means nothing.
    hit: bool,
    condition: bool,
    must_hit: bool,
    #[serde(default)]
    details: Value,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Type {
    Always,
    Sometimes,
    Reachability,
}

#[derive(Deserialize)]
struct Location {
    file: String,
    begin_line: u32,
}

impl Thread {
    /// Takes bytes that were written to the file. The SDK 0.2 writes a line in many pieces and without a lock, so each
    /// thread has its own unfinished line.
    pub(crate) fn write_assertions(&self, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let mut line = self.unfinished_assertion.take();
            line.extend(part);
            if !part.ends_with(b"\n") {
                self.unfinished_assertion.set(line);
            } else if !world::with(|world| world.kernel.current.alive) {
                // An earlier line has triggered a crash.
                return;
            } else if let Err(error) = self.take_line(line.trim_ascii_end()) {
                let line: String = printable(&String::from_utf8_lossy(&line)).trim().chars().take(400).collect();
                let text = format!(
                    "wrote `{line}` to {PATH}, expected a JSON object of Antithesis' SDK: {error}; if the file is \
                     meant for something else, set {VARIABLE} to another path"
                );
                return self.process.fail_run(format!("program:{}:bad-assertion", self.process.name()), &text);
            }
        }
    }

    fn take_line(&self, line: &[u8]) -> serde_json::Result<()> {
        world::with(|world| world.kernel.hash(Tag::Output, u64::from(world.kernel.here().0), hash_bytes(line)));
        let watch = || self.process.console.tell_watcher(&String::from_utf8_lossy(line), true);
        for (name, value) in serde_json::from_slice::<Map<String, Value>>(line)? {
            match name.as_str() {
                "antithesis_assert" => self.take_assertion(serde_json::from_value(value)?),
                // Its version, and hints for a guided search.
                "antithesis_sdk" | "antithesis_guidance" => {}
                "antithesis_setup" => {
                    observe(SETUP_COMPLETE, None, &value["details"]);
                    watch();
                }
                _ => {
                    observe(SENT, Some(("name", name)), &value);
                    watch();
                }
            }
        }
        Ok(())
    }

    fn take_assertion(&self, assertion: Assertion) {
        let Assertion { assert_type, message, location, hit, condition, must_hit, details } = assertion;
        let (message, Location { file, begin_line: line }) = (printable(&message), location);
        let (kind, holds, fails) = match assert_type {
            Type::Always => ("always", condition, !condition),
            Type::Sometimes => ("sometimes", condition, false),
            Type::Reachability => ("reachable", must_hit, !must_hit),
        };
        let name = format!("{PREFIX}{message}");
        world::with(|world| {
            let known = &mut world.probes.of_programs;
            let at = format!("{}:{line}", short(&file));
            known.required.extend(must_hit.then(|| MissedProbe { name: name.clone(), kind: kind.to_owned(), at }));
            known.held.extend((hit && (holds || fails)).then(|| name.clone()));
            known.declared.insert(name);
            if hit && fails && world.is_checked("always") {
                let what = if kind == "always" { "does not hold" } else { "must be unreachable, but was reached" };
                let (node, details) = (world.name_of(world.kernel.here()), as_text(&details).unwrap_or_default());
                let text = format!("{} on {node}: `{message}` {what} at {file}:{line} {details}", self.process.name());
                let failure = Failure::new(format!("always:{message}"), world.kernel.now, text.trim_end());
                world.report_violation(failure.reported_at(&file, line));
            }
        });
        if hit && holds {
            observe(PASSED, Some(("message", message)), &details);
        }
    }
}

/// Details as JSON, unless there are none. As a table they would lose what TOML cannot express.
fn as_text(details: &Value) -> Option<String> {
    (!details.is_null() && !details.as_object().is_some_and(Map::is_empty)).then(|| details.to_string())
}

fn observe(event: &str, field: Option<(&str, String)>, details: &Value) {
    let fields = field.into_iter().chain(as_text(details).map(|text| ("with", text)));
    observe_named(event, fields.map(|(name, text)| (name.to_owned(), text.into())).collect());
}
