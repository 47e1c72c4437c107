//! The folders of `sim/src` import downwards only. The table in `lib.rs` defines the layers.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The layer of each folder.
fn layers() -> BTreeMap<&'static str, u8> {
    let rows = include_str!("../../src/lib.rs").lines().filter_map(|line| {
        let mut cells = line.strip_prefix("//! | ")?.split(" | ");
        Some((cells.next()?.parse().ok()?, cells.next()?))
    });
    rows.flat_map(|(layer, folders)| folders.split(", ").map(move |folder| (folder.trim_matches('`'), layer))).collect()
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
fn upward<'a>(file: &Path, code: &'a str) -> Vec<&'a str> {
    let (layers, folder) = (layers(), file.iter().next().unwrap().to_str().unwrap());
    let own = *layers.get(folder).unwrap_or_else(|| panic!("`{folder}` is missing from the layers in lib.rs"));
    let to_root = "super::".repeat(file.iter().count() - usize::from(file.ends_with("mod.rs")));
    let is_allowed = |path: &str| {
        let (name, rest) = path.split_at(path.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(path.len()));
        rest.starts_with('!') || name == folder || layers.get(name).is_some_and(|layer| *layer < own)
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

#[test]
fn imports_point_downwards() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files = sources(&root);
    assert!(files.len() > 100);
    let mut wrong = Vec::new();
    for path in files.iter().filter(|path| !path.ends_with("lib.rs")) {
        let (file, code) = (path.strip_prefix(&root).unwrap(), fs::read_to_string(path).unwrap());
        wrong.extend(upward(file, &code).iter().map(|line| format!("{}: {line}", file.display())));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn each_way_upwards_is_noticed() {
    let file = Path::new("kernel/step.rs");
    for line in [
        "use crate::world::World;",
        "crate::devices::f();",
        "use crate::{base, run};",
        "use crate::Sim;",
        "use super::super::run;",
    ] {
        assert_eq!(upward(file, line), [line]);
    }
    assert_eq!(upward(file, "use crate::base::NodeId;\nuse super::Kernel;\n/// See [`crate::run`]."), [""; 0]);
}
