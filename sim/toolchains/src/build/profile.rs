//! Finds the profile of a test executable that somebody else has built.
//!
//! Cargo tells a test neither its profile nor its target, and promises nothing about the executable's own path. It does
//! promise the *output directory*, `TARGET/[TUPLE/]PROFILE`, and lists that in the test's `LD_LIBRARY_PATH`, as nextest
//! does. For a test that was started in another way, the path only suggests builds, which Cargo must then confirm.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use super::cargo::TARGET;

/// The names of output directories, each with the profiles that write to it. The usual one for a test comes first.
pub(super) struct Profiles(BTreeMap<String, Vec<String>>);

/// The directory for the final artifacts of a build, such as `target/release`.
#[derive(Debug, PartialEq)]
pub(super) struct OutputDirectory {
    /// The target directory of that build.
    pub root: PathBuf,
    /// The options of `cargo test` that select its profile and its target.
    pub flags: Vec<String>,
}

impl Profiles {
    /// Cargo's own profiles, and those in the manifest at the root of a workspace.
    pub(super) fn of(workspace: &Path) -> Profiles {
        Profiles::parse(&fs::read_to_string(workspace.join("Cargo.toml")).unwrap_or_default())
    }

    fn parse(manifest: &str) -> Profiles {
        let manifest: toml::Table = manifest.parse().unwrap_or_default();
        let declared = manifest.get("profile").and_then(toml::Value::as_table).into_iter().flat_map(toml::Table::keys);
        let mut directories = BTreeMap::from_iter(declared.map(|name| (name.clone(), vec![name.clone()])));
        for (directory, profiles) in [("debug", ["test", "dev"]), ("release", ["release", "bench"])] {
            directories.retain(|name, _| !profiles.contains(&name.as_str()));
            directories.insert(directory.to_owned(), profiles.map(str::to_owned).into());
        }
        Profiles(directories)
    }

    /// Picks the output directory from the `LD_LIBRARY_PATH` of a test, which also has the directories of libraries.
    pub(super) fn output_directory(
        &self,
        search_path: &str,
        executable: &Path,
        target_directory: &Path,
    ) -> Option<OutputDirectory> {
        env::split_paths(search_path).find_map(|directory| {
            let name = directory.file_name()?.to_str()?;
            let parent = directory.parent()?;
            let has_target = parent.ends_with(TARGET);
            let root = if has_target { parent.parent()? } else { parent };
            let profiles = self.0.get(name);

            let is_in_target_directory = resolved(root) == resolved(target_directory);
            // The flag `--target-dir` and the archives of nextest put a build where no configuration says.
            let has_executable = profiles.is_some() && resolved(executable).starts_with(resolved(&directory));
            let profile = profiles.map_or(name, |profiles| &profiles[0]);
            (is_in_target_directory || has_executable)
                .then(|| OutputDirectory { root: root.to_owned(), flags: flags(profile, has_target) })
        })
    }

    /// The options of the builds that are worth trying, in order to find the one that has made an executable.
    pub(super) fn candidates(&self, executable: &Path, build_directory: &Path) -> Vec<Vec<String>> {
        let executable = resolved(executable);
        let Ok(path) = executable.strip_prefix(resolved(build_directory)) else { return Vec::new() };
        let has_target = path.iter().any(|name| name == TARGET);
        let profiles = path.iter().filter_map(|name| self.0.get(name.to_str()?)).flatten();
        profiles.map(|profile| flags(profile, has_target)).collect()
    }
}

/// Even the profile `test` is named, because `build.profile` can make another one the default.
fn flags(profile: &str, has_target: bool) -> Vec<String> {
    let mut flags = vec![format!("--profile={profile}")];
    flags.extend(has_target.then(|| format!("--target={TARGET}")));
    flags
}

/// A path without symbolic links, as far as it exists.
pub(super) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profiles() -> Profiles {
        Profiles::parse("profile = { ci.inherits = 'release', test.opt-level = 1 }")
    }

    fn output_directory(search_path: &str, executable: &str) -> Option<OutputDirectory> {
        profiles().output_directory(search_path, executable.as_ref(), "/w/target".as_ref())
    }

    #[test]
    fn the_output_directory_is_found_among_those_of_libraries() {
        for (search_path, executable, root, profile) in [
            ("/w/target/debug:/w/target/debug/deps:/lib", "/w/target/debug/deps/t", "/w/target", "test"),
            ("/w/target/ci/deps:/w/target/ci", "/w/target/ci/deps/t", "/w/target", "ci"),
            ("/w/target/ci/build/sys/1/out/release:/w/target/ci", "/w/target/ci/build/p/2/out/t", "/w/target", "ci"),
            ("/w/target/configured:/opt/release", "/cache/t", "/w/target", "configured"),
            ("/other/release/deps:/other/release:/w/target/debug", "/other/release/deps/t", "/other", "release"),
        ] {
            let expected = OutputDirectory { root: root.into(), flags: flags(profile, false) };
            assert_eq!(output_directory(search_path, executable), Some(expected));
        }
        let expected = OutputDirectory { root: "/w/target".into(), flags: flags("ci", true) };
        assert_eq!(output_directory(&format!("/w/target/{TARGET}/ci"), "/cache/t"), Some(expected));
        assert_eq!(output_directory("/opt/release:/w:", "/w/target/release/deps/t"), None);
    }

    #[test]
    fn only_the_profiles_that_a_path_suggests_are_tried() {
        let candidates = |path: &str| profiles().candidates(path.as_ref(), "/release/target".as_ref());
        assert_eq!(candidates("/release/target/debug/build/test/1/out/t"), [flags("test", false), flags("dev", false)]);
        assert_eq!(candidates(&format!("/release/target/{TARGET}/ci/deps/t")), [flags("ci", true)]);
        assert!(candidates("/copies/debug/t").is_empty());
    }
}
