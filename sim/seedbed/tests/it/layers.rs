//! The directories of each part of `seedbed`, and of `seedbed-programs`, import downwards only, and unsafe code
//! and signal handlers stay in their places.
//!
//! The table in the `lib.rs` or `mod.rs` of a part defines its layers. A crate can import only what its manifest lists.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const PARTS: [&str; 4] = ["loader", "core", "linux", "harness"];

/// The layer of each directory.
type Layers = BTreeMap<String, u8>;

fn source_directory(part: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(part).join("src")
}

/// Reads the table of layers in the documentation of a root module.
fn layers(root_file: &Path) -> Layers {
    let mut layers = Layers::new();
    for line in fs::read_to_string(root_file).unwrap().lines() {
        let cells: Vec<&str> = line.split(" | ").collect();
        if let ["//!", layer, directories, _] = cells[..]
            && let Ok(layer) = layer.parse()
        {
            layers.extend(directories.split(", ").map(|directory| (directory.trim_matches('`').to_owned(), layer)));
        }
    }
    layers
}

fn sources(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        _ if path.file_stem().is_some_and(|name| name == "tests") => Vec::new(),
        Ok(entries) => entries.flat_map(|entry| sources(&entry.unwrap().path())).collect(),
        Err(_) => {
            path.extension().filter(|extension| *extension == "rs").map(|_| path.to_owned()).into_iter().collect()
        }
    }
}

/// The lines of a file that import from the same layer, from above, or through the exports of the crate's root.
/// Comments, tests and macros do not count.
fn upward<'a>(layers: &Layers, file: &Path, code: &'a str) -> Vec<&'a str> {
    let directory = file.iter().next().unwrap().to_str().unwrap().trim_end_matches(".rs");
    let own = *layers.get(directory).unwrap_or_else(|| panic!("`{directory}` is missing from the layers in lib.rs"));
    let to_root = "super::".repeat(file.iter().count() - usize::from(file.ends_with("mod.rs")));
    let is_allowed = |path: &str| {
        let (name, rest) = path.split_at(path.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(path.len()));
        rest.starts_with('!') || name == directory || layers.get(name).is_some_and(|layer| *layer < own)
    };
    let code = code
        .lines()
        .take_while(|line| !line.ends_with("mod tests {"))
        .filter(|line| !line.trim_start().starts_with("//"));
    code.filter(|line| {
        !line.replace("$crate", "").replace(&to_root, "crate::").split("crate::").skip(1).all(is_allowed)
    })
    .collect()
}

/// The lines below a root module that import upwards. `edit` makes the paths in a file relative to that module.
fn upward_below(root_file: &Path, edit: impl Fn(String) -> String) -> Vec<String> {
    let root = root_file.parent().unwrap();
    let layers = layers(root_file);
    let files = sources(root);
    assert!(files.len() > 20);
    let mut wrong = Vec::new();
    for path in files.iter().filter(|path| *path != root_file) {
        let file = path.strip_prefix(root).unwrap();
        let code = edit(fs::read_to_string(path).unwrap());
        wrong.extend(upward(&layers, file, &code).iter().map(|line| format!("{}: {line}", path.display())));
    }
    wrong
}

#[test]
fn imports_point_downwards() {
    for part in PARTS {
        assert_eq!(upward_below(&source_directory(part).join("lib.rs"), |code| code), [""; 0]);
    }
}

#[test]
fn the_imports_of_the_built_in_systems_point_downwards() {
    let source = source_directory("../tools/program-systems");
    assert_eq!(upward_below(&source.join("lib.rs"), |code| code), [""; 0]);

    // These modules lie below `servers`, as the first assertion has shown.
    let edit = |code: String| {
        code.replace("crate::violations", "violations")
            .replace("crate::codecs", "codecs")
            .replace("crate::environment", "environment")
            .replace("crate::image", "image")
            .replace("crate::servers::", "crate::")
    };
    assert_eq!(upward_below(&source.join("servers/mod.rs"), edit), [""; 0]);
}

#[test]
fn the_imports_of_the_kinds_of_test_point_downwards() {
    let source = source_directory("../tools/programs");
    assert_eq!(upward_below(&source.join("lib.rs"), |code| code), [""; 0]);
    // The seeds implement a trait for the type of their kind.
    let edit = |code: String| code.replace("super::Tests", "Tests").replace("crate::test::", "crate::");
    assert_eq!(upward_below(&source.join("test/mod.rs"), edit), [""; 0]);
}

#[test]
fn only_the_boundary_the_loader_and_the_commands_handle_signals() {
    let installs = |path: &PathBuf| {
        let code = fs::read_to_string(path).unwrap();
        ["libc::sigaction(", "libc::signal(", "signal_hook::"].iter().any(|call| code.contains(call))
    };
    let tools = ["../tools/dst", "../tools/programs", "../tools/program-systems"];
    let parts = PARTS.into_iter().chain(["platform", "check", "toolchains"]).chain(tools);
    let places = [("core", "boundary"), ("loader", "arch"), ("../tools/dst", "base"), ("../tools/dst", "commands")];
    let places = places.map(|(part, directory)| source_directory(part).join(directory));

    let installing = Vec::from_iter(parts.flat_map(|part| sources(&source_directory(part))).filter(installs));
    assert!(places.iter().all(|place| installing.iter().any(|path| path.starts_with(place))), "{installing:#?}");
    assert!(installing.iter().all(|path| places.iter().any(|place| path.starts_with(place))), "{installing:#?}");
}

/// The workspace denies unsafe code, so each file that has some must allow it. The catalogues of events and probes are
/// sections for the linker, which that lint counts too.
#[test]
fn only_the_boundary_has_unsafe_code() {
    let mut allowing = Vec::new();
    for path in PARTS.iter().filter(|part| **part != "loader").flat_map(|part| sources(&source_directory(part))) {
        let code = fs::read_to_string(&path).unwrap();
        if code.lines().any(|line| line.contains("allow(unsafe_code") && !line.contains("linker section")) {
            allowing.push(path);
        }
    }
    let boundary = source_directory("core").join("boundary");
    assert!(!allowing.is_empty() && allowing.iter().all(|path| path.starts_with(&boundary)), "{allowing:#?}");
}

#[test]
fn each_form_of_upward_import_is_detected() {
    let layers = layers(&source_directory("core").join("lib.rs"));
    let file = Path::new("kernel/step.rs");
    for line in [
        "use crate::world::World;",
        "crate::devices::f();",
        "use crate::{base, run};",
        "use crate::Sim;",
        "use super::super::run;",
    ] {
        assert_eq!(upward(&layers, file, line), [line]);
    }
    assert_eq!(upward(&layers, file, "use crate::base::NodeId;\nuse super::Kernel;\n/// See [`crate::run`]."), [""; 0]);
}
