//! The imports of `tools/dst/src` point downwards, and few of its modules know a kind of test for programs. The table in
//! `lib.rs` defines the layers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The crates that only a layer and those above it may use.
const RESERVED: [(&str, &[&str]); 2] = [
    ("report", &["anstream", "comfy_table", "owo_colors"]),
    ("commands", &["clap", "clap_complete", "indicatif", "terminal_size"]),
];

/// The modules that recognise a built-in system, or read what only one kind of test reports. The architecture page says
/// why. Give the trait `TestKind` a method before you add to this list.
const KNOW_A_KIND: [&str; 23] = [
    "analysis::generalize",
    "analysis::shrink::passes::settings",
    "analysis::shrink::size",
    "analysis::work",
    "catalog::programs",
    "commands::new",
    "commands::origin::logs",
    "commands::replay",
    "commands::retest::old_code",
    "exec::worker::process",
    "exec::worker::serve",
    "exec::worker::spin_loops",
    "exec::worker::task",
    "report::explain::narrative::facts",
    "report::explain::narrative::logs",
    "report::explain::narrative::race",
    "report::explain::narrative::selection",
    "report::explain::narrative::steps",
    "report::explain::narrative::threads",
    "sweep::bugs",
    "sweep::definition",
    "sweep::points",
    "sweep::retest::evidence",
];

fn layer(directory: &str) -> Option<u8> {
    include_str!("../../src/lib.rs").lines().find_map(|line| {
        let mut cells = line.strip_prefix("//! | ")?.split(" | ");
        cells.next()?.parse().ok().filter(|_| cells.next().is_some_and(|cell| cell.trim_matches('`') == directory))
    })
}

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|extension| extension == "rs") => vec![path.to_owned()],
        Err(_) => Vec::new(),
    }
}

/// Each module below the root, as in `exec::pool::plan`, with its text.
fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let source = |path: &PathBuf| {
        let name = path.strip_prefix(&root).unwrap().with_extension("");
        (name.to_str().unwrap().trim_end_matches("/mod").replace('/', "::"), fs::read_to_string(path).unwrap())
    };
    let sources: Vec<_> = files(&root).iter().map(source).filter(|(module, _)| module != "lib").collect();
    assert!(sources.len() > 100);
    sources
}

/// The paths in a module, with `super` resolved and braces expanded. Comments and tests do not count.
fn paths(module: &str, text: &str) -> Vec<Vec<String>> {
    let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
    let code = lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join(" ");
    let is_in_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut found: Vec<String> = code.split(|c| !is_in_path(c)).map(str::to_owned).collect();
    for (at, _) in code.match_indices("::{") {
        let prefix = code[..at].rsplit(|c| !is_in_path(c)).next().unwrap();
        let names = code[at + 3..].split('}').next().unwrap().split(',');
        found.extend(names.map(|name| format!("{prefix}::{}", name.trim())));
    }
    let resolve = |path: &String| {
        let mut base = ["crate"].into_iter().chain(module.split("::")).collect::<Vec<_>>();
        let mut rest = path.as_str();
        while let Some(after) = rest.strip_prefix("super::") {
            base.pop();
            rest = after;
        }
        let base = if rest == path { &[][..] } else { &base };
        base.iter().copied().chain(rest.split("::")).map(str::to_owned).collect()
    };
    found.iter().filter(|path| path.contains("::") && !path.ends_with("::")).map(resolve).collect()
}

/// The paths by which a module reaches a higher layer, the root, or a crate that is reserved for a higher layer.
fn upward(module: &str, text: &str) -> Vec<String> {
    let directory = module.split("::").next().unwrap();
    let own = layer(directory).unwrap_or_else(|| panic!("`{directory}` is missing from the layers in lib.rs"));
    let is_upward = |path: &Vec<String>| match path[0].as_str() {
        "crate" => layer(&path[1]).is_none_or(|layer| layer > own),
        name => RESERVED.iter().any(|(directory, crates)| crates.contains(&name) && layer(directory).unwrap() > own),
    };
    paths(module, text).iter().filter(|path| is_upward(path)).map(|path| path.join("::")).collect()
}

/// The modules directly below a layer that are on a cycle of imports, or lead to one.
fn cyclic(sources: &[(String, String)]) -> Vec<String> {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (module, text) in sources {
        let own = module.split("::").take(2).collect::<Vec<_>>().join("::");
        let paths = paths(module, text).into_iter().filter(|path| path[0] == "crate" && path.len() > 2);
        let others: Vec<String> = paths.map(|path| path[1..3].join("::")).filter(|other| *other != own).collect();
        imports.entry(own).or_default().extend(others);
    }
    loop {
        let left: BTreeSet<String> = imports.keys().cloned().collect();
        imports.retain(|_, others| !others.is_disjoint(&left));
        if imports.len() == left.len() {
            return left.into_iter().collect();
        }
    }
}

#[test]
fn imports_point_downwards() {
    for (module, text) in sources() {
        assert_eq!(upward(&module, &text), [""; 0], "{module}");
    }
}

#[test]
fn modules_do_not_import_each_other_in_a_cycle() {
    assert_eq!(cyclic(&sources()), [""; 0]);
}

/// Whether a module names a built-in system, or the data of existing tests or of fault points.
fn knows_a_kind(module: &str, text: &str) -> bool {
    paths(module, text).iter().any(|path| {
        path.windows(2).any(|pair| match [pair[0].as_str(), pair[1].as_str()] {
            ["programs", name] => ["TEST", "PROGRAMS", "MAELSTROM"].contains(&name),
            ["seedbed", name] => ["existing_tests", "attempt", "fault_points"].contains(&name),
            _ => false,
        })
    })
}

#[test]
fn only_the_listed_modules_know_a_kind_of_test() {
    let knowing = sources().into_iter().filter(|(module, text)| knows_a_kind(module, text)).map(|(module, _)| module);
    assert_eq!(BTreeSet::from_iter(knowing), KNOW_A_KIND.map(str::to_owned).into());
}

#[test]
fn each_way_to_know_a_kind_is_detected() {
    for line in
        ["name == programs::TEST", "use crate::catalog::programs::{self, PROGRAMS};", "use seedbed::attempt::X;"]
    {
        assert!(knows_a_kind("sweep::tally", line), "{line}");
    }
    assert!(!knows_a_kind("sweep::tally", "programs::require(what)"));
}

#[test]
fn each_form_of_upward_import_is_detected() {
    for line in [
        "use crate::report::run;",
        "crate::commands::main();",
        "use crate::{base, report};",
        "use crate::Console;",
        "use super::super::super::report;",
        "use clap::Args;",
        "use owo_colors::OwoColorize;",
    ] {
        assert_eq!(upward("exec::pool::plan", line).len(), 1, "{line}");
    }
    let allowed = "use crate::base::text;\nuse super::Done;\n/// See [`crate::main`].";
    assert_eq!(upward("exec::pool::plan", allowed), [""; 0]);
}

#[test]
fn a_cycle_is_noticed() {
    let sources = [("exec::a::x", "use crate::exec::{b, c};"), ("exec::b", "use super::a::X;"), ("exec::c", "")];
    assert_eq!(cyclic(&sources.map(|(module, text)| (module.to_owned(), text.to_owned()))), ["exec::a", "exec::b"]);
}
