//! The reference of the format is accurate: every example is valid, and no key is missing.

#![allow(clippy::disallowed_methods, reason = "the pages are files of the host")]

use std::sync::LazyLock;

use seedbed_core::api::fs::DiskConfig;
use seedbed_core::api::net::LinkConfig;

use super::{HEADER, scenario};
use crate::scenario::action::What;
use crate::scenario::plan::RunTable;
use crate::system::Swarm;

/// The pages that describe the keys common to all systems. The unit tests of this crate are compiled as a part of
/// `seedbed`, whose directory the path starts from.
static REFERENCE: LazyLock<String> = LazyLock::new(|| {
    let pages =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/book/reference/scenarios")).unwrap();
    let mut pages: Vec<_> = pages.map(|page| page.unwrap().path()).collect();
    pages.retain(|page| !page.ends_with("programs.md"));
    pages.sort();
    pages.iter().map(|page| std::fs::read_to_string(page).unwrap()).collect()
});

fn fences() -> impl Iterator<Item = &'static str> {
    REFERENCE.split("```toml\n").skip(1).map(|rest| rest.split("```").next().unwrap_or_default())
}

/// An example as a whole file.
fn whole(example: &str) -> String {
    if example.contains("[system]") { example.to_owned() } else { format!("{HEADER}{example}") }
}

#[test]
fn every_example_is_a_scenario() {
    // The presets belong to `dst`, whose tests check the examples that extend one.
    let examples: Vec<String> = fences().filter(|example| !example.starts_with("extends")).map(whole).collect();
    assert!(examples.len() > 10, "{}", examples.len());
    for example in examples {
        let scenario = scenario(&example);
        for seed in 0..10 {
            scenario.plan(seed).unwrap();
        }
    }
}

#[test]
fn every_fault_has_an_example() {
    let inline: Vec<&str> = REFERENCE.split('`').filter(|code| code.starts_with("do = {")).collect();
    for name in What::names() {
        assert!(inline.iter().any(|code| code.starts_with(&format!("do = {{ {name} = "))), "no example of {name}");
    }
    for code in inline {
        // A swizzle needs a duration.
        let lasts = if code.contains("swizzle") { "for = \"2s\"\n" } else { "" };
        let trigger = match code.split(' ').nth(3) {
            Some("message") => "when.sent = \".*\"",
            Some("errno") => "when.syscall_entry = \"rename\"",
            _ => "at = \"1s\"",
        };
        scenario(&format!("{HEADER}[[fault]]\n{trigger}\n{lasts}{code}\n"));
    }
}

#[test]
fn the_defaults_are_the_real_ones() {
    let example = fences().find(|example| example.starts_with("[run]\nsetup")).expect("an example with all of [run]");
    assert_eq!(scenario(&whole(example)).plan(0).unwrap().run, RunTable::default());
    let example = fences().find(|example| example.starts_with("[swarm]\ntimeout")).expect("all of [swarm]");
    assert_eq!(scenario(&whole(example)).plan(0).unwrap().swarm, Some(Swarm::default()));
    let keys = toml::Table::try_from(Swarm::default()).unwrap();
    assert!(keys.keys().all(|key| example.contains(&format!("\n{key} = "))), "{keys}");
    let example = fences().find(|example| example.starts_with("[network]\nlatency")).expect("all of [network]");
    assert_eq!(*scenario(&whole(example)).plan(0).unwrap().network.get_ref(), LinkConfig::default());
    let example = fences().find(|example| example.starts_with("[disk]\nmodel")).expect("an example with all of [disk]");
    assert_eq!(scenario(&whole(example)).plan(0).unwrap().disk, DiskConfig::default());
    // The reference must list every key with its default.
    let keys = toml::Table::try_from(DiskConfig::default()).unwrap();
    assert!(keys.keys().all(|key| example.contains(&format!("\n{key} = "))), "{keys}");
}
