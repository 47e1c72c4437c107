//! Implements `/dev/antithesis`, to which the Antithesis SDK in a program writes one JSON object per line. Its
//! assertions become failures, probes and events of the run.
//!
//! The format is version 1.1.0 of its protocol, as the crate `antithesis_sdk` has it from 0.2 to 0.4.

use regex_lite::{Captures, Regex};
use seedbed_core::api::event::observe_named;
use seedbed_core::base::failure::{ProgramFailure, short};
use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::observation::assertion::{MissedProbe, PASSED, PREFIX, SENT, SETUP_COMPLETE};
use seedbed_core::trace::OutputStream;
use seedbed_core::trace::digest::{Tag, hash_bytes};
use seedbed_core::world;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::failures::{MAX_LINE_SHOWN, fail_run, kind_of};
use crate::fd::console::printable;
use crate::process::Thread;

/// The variable that names the file, and its path.
pub(crate) const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
pub(crate) const PATH: &str = "/dev/antithesis";

/// The SDK writes no file if it can load this library. In Go and C++, it ends the program if the library exists but
/// does not load.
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
    /// An extension of the format: the check needs something that the run has not had so far, such as an operation.
    #[serde(default)]
    conditional: bool,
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

/// Handles bytes that were written to the file. The SDK 0.2 writes a line in many pieces and without a lock, so each
/// thread has its own unfinished line.
pub(super) fn write(thread: &Thread, bytes: &[u8]) {
    for part in bytes.split_inclusive(|byte| *byte == b'\n') {
        let mut line = thread.unfinished.assertion.take();
        line.extend(part);
        if !part.ends_with(b"\n") {
            thread.unfinished.assertion.set(line);
        } else if !world::with(|world| world.kernel.current.alive) {
            // An earlier line has triggered a crash.
            return;
        } else if let Err(error) = handle_line(thread, line.trim_ascii_end()) {
            let line: String = printable(&String::from_utf8_lossy(&line)).trim().chars().take(MAX_LINE_SHOWN).collect();
            let text = format!(
                "wrote `{line}` to {PATH}, expected a JSON object from the Antithesis SDK: {error}; if the file is \
                 meant for something else, set {VARIABLE} to another path"
            );
            return fail_run(&thread.process, kind_of(&thread.process, ProgramFailure::BadAssertion), &text);
        }
    }
}

fn handle_line(thread: &Thread, line: &[u8]) -> serde_json::Result<()> {
    world::with(|world| world.kernel.hash(Tag::Output, u64::from(world.kernel.here().0), hash_bytes(line)));
    let console = &thread.process.tree.console;
    let tell_watcher = || console.tell_watcher(&String::from_utf8_lossy(line), OutputStream::Stderr);
    let object: Map<String, Value> =
        serde_json::from_slice(line).or_else(|_| serde_json::from_str(&to_unicode(line)))?;
    for (name, value) in object {
        match name.as_str() {
            "antithesis_assert" => handle_assertion(thread, serde_json::from_value(value)?),
            // The version of the SDK, and hints for Antithesis' guided search, are of no use here.
            "antithesis_sdk" | "antithesis_guidance" => {}
            "antithesis_setup" => {
                observe(SETUP_COMPLETE, None, &value["details"]);
                tell_watcher();
            }
            _ => {
                observe(SENT, Some(("name", name)), &value);
                tell_watcher();
            }
        }
    }
    Ok(())
}

/// Replaces what is not Unicode in a line of JSON by U+FFFD. The SDK for C++ copies the bytes of a string as they are,
/// and that for Python escapes lone surrogates, as in `"caf\udce9"`.
fn to_unicode(line: &[u8]) -> String {
    // Pairs and all other escapes are matched too, so that no match begins inside one.
    let escape =
        Regex::new(r"(?i)\\ud[89ab]\w\w\\ud[c-f]\w\w|(\\ud[89a-f][0-9a-f]{2})|\\.").expect("the pattern is valid");
    let replace = |found: &Captures<'_>| if found.get(1).is_some() { "\u{fffd}" } else { &found[0] }.to_owned();
    escape.replace_all(&String::from_utf8_lossy(line), replace).into_owned()
}

fn handle_assertion(thread: &Thread, assertion: Assertion) {
    let Assertion { assert_type, message, location, hit, condition, must_hit, conditional, details } = assertion;
    let message = printable(&message);
    let Location { file, begin_line: line } = location;
    // The SDK encodes `reachable` and `unreachable` as one type, and only the former must be hit.
    let (kind, holds, fails) = match assert_type {
        Type::Always => ("always", condition, !condition),
        Type::Sometimes => ("sometimes", condition, false),
        Type::Reachability => ("reachable", must_hit, !must_hit),
    };

    let name = format!("{PREFIX}{message}");
    world::with(|world| {
        let known = &mut world.probes.of_programs;
        let at = format!("{}:{line}", short(&file));
        if must_hit && matches!(assert_type, Type::Always) {
            *known.checks.entry(message.clone()).or_default() |= hit || !conditional;
        } else if must_hit {
            known.required.insert(MissedProbe { name: name.clone(), kind: kind.to_owned(), at });
        }
        // A violation is reported as such, and not as a missed probe too.
        if hit && (holds || fails) {
            known.held.insert(name.clone());
        }
        known.declared.insert(name);

        if hit && fails && world.is_checked("always") {
            let what = if kind == "always" { "does not hold" } else { "must be unreachable, but was reached" };
            let node = world.name_of(world.kernel.here());
            let shown = as_text(&details).unwrap_or_default();
            let text = format!("{} on {node}: `{message}` {what} at {file}:{line} {shown}", thread.process.name());
            let kind = FailureKind::Assertion { name: message.to_string(), about: String::new() };
            let mut failure = Failure::new(kind, world.kernel.now, text.trim_end());
            for (name, value) in details.as_object().into_iter().flatten() {
                failure.mentions.add(name, value.clone());
            }
            world.report_violation(failure.reported_at(&file, line));
        }
    });
    if hit && holds {
        observe(PASSED, Some(("message", message)), &details);
    }
}

/// The details of an assertion or an event as JSON text, unless they are empty. The fields of events are TOML values,
/// which cannot express all of JSON.
fn as_text(details: &Value) -> Option<String> {
    let is_empty = details.is_null() || details.as_object().is_some_and(Map::is_empty);
    if is_empty { None } else { Some(details.to_string()) }
}

fn observe(event: &str, field: Option<(&str, String)>, details: &Value) {
    let fields = field.into_iter().chain(as_text(details).map(|text| ("with", text)));
    observe_named(event, fields.map(|(name, text)| (name.to_owned(), text.into())).collect());
}
