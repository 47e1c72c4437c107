//! The imports of `tools/dst/src` point downwards. The table in `lib.rs` defines the layers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The crates that only a layer and those above it may use.
const RESERVED: [(&str, &[&str]); 2] = [
    ("report", &["anstream", "comfy_table", "owo_colors"]),
    ("commands", &["clap", "clap_complete", "indicatif", "terminal_size"]),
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
