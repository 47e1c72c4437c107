//! Where an executable comes from: it is either installed on the host (`command`), or built with Cargo (`bin`).

use seedbed_linux::program::{BuildOptions, Executable};

use super::{UnusedKey, first_set};

/// The executable for a `command`. Its name is the whole command as written, so that two files with the same name in
/// different directories remain distinct.
pub(crate) fn installed(command: &str) -> Executable {
    Executable::installed(command).named(command)
}

/// The executable for the key `installation`, if that is set.
pub(crate) fn first_installed(candidates: &[String]) -> Option<Executable> {
    (!candidates.is_empty()).then(|| Executable::first_installed(candidates))
}

/// The keys that say where an executable comes from.
pub(crate) struct Source<'a> {
    pub command: Option<&'a str>,
    pub bin: Option<&'a str>,
    pub options: BuildOptions,
}

impl<'a> Source<'a> {
    /// Reads the keys from a table that has not been validated. A value of a wrong type counts as absent.
    pub(crate) fn in_table(table: &'a toml::Table) -> Source<'a> {
        let text = |key: &str| table.get(key).and_then(toml::Value::as_str);
        let features = table.get("features").and_then(toml::Value::as_array).into_iter().flatten();
        let options = BuildOptions {
            features: features.filter_map(toml::Value::as_str).map(str::to_owned).collect(),
            no_default_features: table.get("no_default_features").and_then(toml::Value::as_bool).unwrap_or(false),
            profile: text("profile").map(str::to_owned),
        };
        Source { command: text("command"), bin: text("bin"), options }
    }

    /// The executable that the keys describe, or `None` if neither `command` nor `bin` is set.
    pub(crate) fn executable(self) -> Option<Executable> {
        if let Some(command) = self.command {
            return Some(installed(command));
        }

        let bin = self.bin?;
        let (workspace, target) = bin.rsplit_once('/').unwrap_or((".", bin));
        // Two roles may build one binary differently. Signatures have only the last component of the name.
        let name = match self.options.variant() {
            Some(variant) => format!("{workspace}/{variant}/{target}"),
            None => bin.to_owned(),
        };
        Some(Executable::cargo_with(workspace, target, self.options).named(&name))
    }

    /// The key that has no effect, if there is one, and why.
    pub(crate) fn first_error(self) -> Option<UnusedKey> {
        if self.bin.is_some() {
            return self.command.map(|_| ("bin", "use either `command` or `bin`"));
        }

        let key = first_set([
            ("features", !self.options.features.is_empty()),
            ("no_default_features", self.options.no_default_features),
            ("profile", self.options.profile.is_some()),
        ])?;
        Some((key, "it needs `bin`"))
    }
}
