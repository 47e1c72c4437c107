//! The crate that `dst new system` writes: a small system that builds and sweeps as it is.
//!
//! Cargo reuses a compiled library only within one workspace. In a clone of Seedbed, the crate therefore joins the
//! clone's workspace, and elsewhere it is a workspace of its own. The files are otherwise the same, so a member can be
//! moved out as it is. Its profiles are in `.cargo/config.toml`, since Cargo ignores those of a member's manifest.
//!
//! The template is `tools/dst/template`. The tests of `tools/dev` build and run it as the example `first_store`.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::origin::Origin;
use crate::base::exit::BadInput;
use crate::base::files;

/// The name of the system in the example.
const NAME: &str = "first_store";
/// The start of the path to a crate of the harness, in `Cargo.toml`.
const SOURCE: &str = "path = \"SOURCE";
/// The directory of a clone whose subdirectories are members of its workspace.
const MEMBERS: &str = "systems/mine";
/// The end of the manifest of a crate that is not such a member.
const OWN_WORKSPACE: &str = "
# This crate is its own workspace, even if it is created inside another one.
[workspace]
";

/// The Cargo workspace that a new crate belongs to.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Workspace {
    /// That of a clone of Seedbed, whose build the crate reuses.
    Clone,
    /// The crate is its own workspace, and compiles the simulator again.
    Own,
}

impl Workspace {
    /// The workspace of a crate that is created in this directory.
    pub(super) fn of(place: &Path) -> Workspace {
        let Ok(parent) = files::directory(place).canonicalize() else { return Workspace::Own };
        let root = parent.ancestors().nth(Path::new(MEMBERS).components().count());
        let is_member = parent.ends_with(MEMBERS) && root.and_then(Harness::in_directory).is_some();
        if is_member { Workspace::Clone } else { Workspace::Own }
    }
}

/// Where a new crate gets the harness from.
pub(crate) enum Harness {
    /// A directory of the host.
    Directory(String),
    /// A git repository. Without a commit, it is the latest one.
    Git { url: String, commit: Option<String> },
    /// The published packages of this version.
    Registry,
}

impl Harness {
    /// The source that belongs to this program: the clone in which it runs, was built or was started by Cargo, or the
    /// copy in its release archive. The search happens at run time, so that no path is compiled into the program.
    ///
    /// Without such a source, this is [where it was installed from](Harness::of_installation).
    pub(crate) fn of_this_program() -> Option<Harness> {
        let manifest_directory = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
        let starts = [env::current_dir().ok(), env::current_exe().ok(), manifest_directory];
        starts.iter().flatten().find_map(|start| Harness::around(start)).or_else(Harness::of_installation)
    }

    /// The source from which Cargo has installed this program. If that is unknown or gone, it is
    /// [the published one](Harness::published).
    pub(super) fn of_installation() -> Option<Harness> {
        let installed = Origin::of_this_program().and_then(|origin| match origin {
            Origin::Path(package) => Harness::around(&package),
            Origin::Git { url, commit } => Some(Harness::Git { url, commit: Some(commit) }),
            Origin::Registry => Some(Harness::Registry),
        });
        installed.or_else(Harness::published)
    }

    /// The registry, if Seedbed has a public address, and thus packages there.
    pub(super) fn published() -> Option<Harness> {
        option_env!("CARGO_PKG_REPOSITORY").filter(|address| !address.is_empty()).map(|_| Harness::Registry)
    }

    /// The source in the nearest clone or release archive that contains a path.
    fn around(path: &Path) -> Option<Harness> {
        let roots = path.ancestors();
        let mut candidates = roots.flat_map(|directory| [directory.join("share/seedbed/source"), directory.into()]);
        candidates.find_map(|directory| Harness::in_directory(&directory))
    }

    /// Returns `None` unless the directory is the root of Seedbed's source.
    pub(crate) fn in_directory(directory: &Path) -> Option<Harness> {
        let directory = directory.canonicalize().ok()?;
        let manifest: toml::Table =
            std::fs::read_to_string(directory.join("sim/seedbed/Cargo.toml")).ok()?.parse().ok()?;
        let is_seedbed = manifest.get("package")?.get("name")?.as_str()? == "seedbed";
        is_seedbed.then_some(Harness::Directory(directory.to_str()?.to_owned()))
    }

    /// Where a crate is created by default: among the members of this source if the working directory is within it, and
    /// otherwise in the working directory.
    pub(super) fn default_place(&self, name: &str) -> PathBuf {
        let Harness::Directory(source) = self else { return name.into() };
        let Some(here) = env::current_dir().ok().filter(|here| here.starts_with(source)) else { return name.into() };
        let place = Path::new(source).join(MEMBERS).join(name);
        place.strip_prefix(here).unwrap_or(&place).to_owned()
    }

    /// The versions of dependencies with which this source was tested, if they are at hand. The first build removes the
    /// entries that the new crate does not need. A member of a clone uses this file only after it has been moved out.
    pub(crate) fn lock_file(&self) -> Option<Vec<u8>> {
        let Harness::Directory(directory) = self else { return None };
        std::fs::read(Path::new(directory).join("Cargo.lock")).ok()
    }

    /// The template of `Cargo.toml`, with its dependencies on this harness.
    fn manifest(&self, template: &str) -> String {
        let mut parts = template.split(SOURCE);
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            // `member` is the path of a crate within the source, such as `/sim/seedbed`.
            let (member, rest) = part.split_once('"').expect("the path ends");
            let (key, value) = match self {
                Harness::Directory(directory) => ("path", format!("{directory}{member}")),
                Harness::Git { url, .. } => ("git", url.clone()),
                Harness::Registry => ("version", env!("CARGO_PKG_VERSION").to_owned()),
            };
            text += &format!("{key} = {}", toml::Value::String(value));
            if let Harness::Git { commit: Some(commit), .. } = self {
                text += &format!(", rev = {}", toml::Value::String(commit.clone()));
            }
            text += rest;
        }
        text
    }
}

/// Refuses a value of `--git` that Cargo would not take, such as git's short form `git@HOST:PATH`.
pub(super) fn check_git_url(url: &str) -> Result<()> {
    if url.contains("://") && !url.contains(char::is_whitespace) {
        return Ok(());
    }
    let help = "write it as https://HOST/PATH or ssh://git@HOST/PATH";
    Err(BadInput::error(format!("expected the URL of a git repository, found {url:?}"), help))
}

/// The templates other than the workflows, each with its path in the new directory.
const FILES: [(&str, &str); 13] = [
    ("Cargo.toml", include_str!("../../../template/Cargo.toml.in")),
    (".cargo/config.toml", include_str!("../../../template/config.toml.in")),
    ("clippy.toml", include_str!("../../../template/clippy.toml.in")),
    (".taplo.toml", include_str!("../../../template/taplo.toml.in")),
    (".tombi.toml", include_str!("../../../template/tombi.toml.in")),
    (".gitignore", "target/\n/results/\n/report.html\n/run.html\n/first_store.data/\n"),
    ("README.md", include_str!("../../../template/README.md")),
    ("src/main.rs", include_str!("../../../template/src/main.rs")),
    ("src/server.rs", include_str!("../../../template/src/server.rs")),
    ("src/client.rs", include_str!("../../../template/src/client.rs")),
    ("src/testing.rs", include_str!("../../../template/src/testing.rs")),
    ("scenarios/first_store/crashes.toml", include_str!("../../../template/scenarios/first_store/crashes.toml")),
    ("scenarios/first_store/swarm.toml", include_str!("../../../template/scenarios/first_store/swarm.toml")),
];

/// Whether `name` is valid for both a crate and a system.
pub(crate) fn is_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(is_plain)
        && !TAKEN.contains(&name)
        && !clashes(name)
}

/// Whether the type of the system would have the name of another one in the crate.
fn clashes(name: &str) -> bool {
    let sources = FILES.into_iter().filter(|(place, _)| place.ends_with(".rs"));
    let code = sources.flat_map(|(_, source)| source.lines()).filter(|line| !line.trim_start().starts_with("//"));
    let mut words = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let name = type_name(name);
    name != type_name(NAME) && words.any(|word| word == name)
}

/// The names that are reserved by Rust, by Cargo, by our command, or by the dependencies of the new crate.
const TAKEN: [&str; 59] = [
    "abstract",
    "as",
    "async",
    "await",
    "become",
    "box",
    "break",
    "const",
    "continue",
    "crate",
    "do",
    "dyn",
    "else",
    "enum",
    "extern",
    "false",
    "final",
    "fn",
    "for",
    "if",
    "impl",
    "in",
    "let",
    "loop",
    "macro",
    "match",
    "mod",
    "move",
    "mut",
    "pub",
    "ref",
    "return",
    "self",
    "static",
    "struct",
    "super",
    "test",
    "trait",
    "true",
    "try",
    "type",
    "unsafe",
    "use",
    "where",
    "while",
    "yield",
    "build",
    "deps",
    "examples",
    "incremental",
    "dst",
    "alloc",
    "core",
    "std",
    "schemars",
    "seedbed",
    "serde",
    "seedbed_tools",
    "tracing",
];

/// The path and the text of each file of a new system with this name, except its workflows.
pub(super) fn crate_files(
    name: &str,
    harness: &Harness,
    workspace: Workspace,
) -> impl Iterator<Item = (String, String)> {
    let named = |text: &str| text.replace(NAME, name).replace(&type_name(NAME), &type_name(name));
    FILES.iter().map(move |(place, text)| {
        let mut text = named(text);
        if *place == "Cargo.toml" {
            text = harness.manifest(&text);
            if workspace == Workspace::Own {
                text += OWN_WORKSPACE;
            }
        }
        (named(place), text)
    })
}

/// Converts the name of a system to that of its type: `first_store` becomes `FirstStore`.
fn type_name(name: &str) -> String {
    let words = name.split('_').filter_map(|word| Some((word.get(..1)?, &word[1..])));
    words.map(|(first, rest)| first.to_uppercase() + rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crate_can_depend_on_the_published_packages() {
        let manifest: toml::Table = Harness::Registry.manifest(FILES[0].1).parse().unwrap();
        let simulated = &manifest["target"]["cfg(not(seedbed_real))"];
        for dependency in [&manifest["dependencies"]["seedbed"], &simulated["dependencies"]["seedbed-tools"]] {
            assert_eq!(dependency["version"].as_str(), Some(env!("CARGO_PKG_VERSION")));
        }
    }

    #[test]
    fn names_are_those_of_crates() {
        assert!(is_name("my_store") && is_name("kv2"));
        // The last are types of the harness, and of the example itself.
        for name in [
            "", "My", "2kv", "a-b", "self", "while", "seedbed", "serde", "a/b", "..", "été", "system", "manifest",
            "request",
        ] {
            assert!(!is_name(name), "{name}");
        }
        assert_eq!(type_name("my_own_lock"), "MyOwnLock");
    }
}
