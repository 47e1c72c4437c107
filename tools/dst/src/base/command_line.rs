//! The commands that `dst` suggests, such as the replay line of a run.
//!
//! A command stays a list of words until it is shown. So it can be given another subcommand or further flags, and no
//! file name in it is ever mistaken for a part of the command.

use std::env;
use std::fmt::{self, Display};
use std::path::Path;
use std::sync::{LazyLock, OnceLock};

use seedbed::{FailureKind, Stamp};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::text::quoted;

/// The start of each command in help texts.
pub(crate) const ALIAS: &str = "cargo dst";

/// The path by which the user has started this program, if Cargo has no alias for it.
static OWN_PATH: OnceLock<String> = OnceLock::new();

/// Declares that this program is installed, so that the commands in its help and hints do not begin with `cargo dst`.
///
/// Call this function before [`main`](crate::main()) if you distribute a `dst` with systems of your own. A program
/// without native systems need not call it.
pub fn disable_alias() {
    OWN_PATH.get_or_init(|| quoted(&env::args_os().next().unwrap_or_default().to_string_lossy()));
}

/// How the user starts this program, for hints such as `format!("{DST} list")`.
pub const DST: Program = Program;

/// The type of [`DST`].
pub struct Program;

impl Program {
    /// `dst` if this program is the one in `PATH`, and otherwise Cargo's alias or, if there is none, its path.
    pub(crate) fn as_str(&self) -> &'static str {
        static IS_INSTALLED: LazyLock<bool> = LazyLock::new(|| {
            let directories = env::var_os("PATH").unwrap_or_default();
            let installed =
                env::split_paths(&directories).find_map(|directory| directory.join("dst").canonicalize().ok());
            installed.is_some() && installed == env::current_exe().ok()
        });
        if *IS_INSTALLED { "dst" } else { OWN_PATH.get().map_or(ALIAS, String::as_str) }
    }

    /// Whether the user starts this program through Cargo's alias.
    pub(crate) fn is_alias(&self) -> bool {
        self.as_str() == ALIAS
    }
}

impl Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A command of `dst`. It is displayed, and written to JSON, as one line for a shell.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct CommandLine {
    /// The names and values of the variables that precede it.
    variables: Vec<(String, String)>,
    /// The executable, if it is not this one.
    program: Option<String>,
    subcommand: String,
    words: Vec<String>,
}

impl CommandLine {
    /// A subcommand that is applied to a file or a directory.
    pub fn new(subcommand: &str, path: impl AsRef<Path>) -> CommandLine {
        let path = path.as_ref().to_string_lossy();
        // Otherwise it would be taken for a flag.
        let path = if path.starts_with('-') { format!("./{path}") } else { path.into_owned() };
        CommandLine { variables: Vec::new(), program: None, subcommand: subcommand.to_owned(), words: vec![path] }
    }

    /// Adds a flag without a value, or another argument.
    pub fn word(mut self, word: impl Display) -> CommandLine {
        self.words.push(word.to_string());
        self
    }

    /// Adds any number of words.
    pub(crate) fn words(self, words: impl IntoIterator<Item: Display>) -> CommandLine {
        words.into_iter().fold(self, CommandLine::word)
    }

    /// Adds a flag with its value.
    pub(crate) fn flag(self, flag: &str, value: impl Display) -> CommandLine {
        let value = value.to_string();
        if value.starts_with('-') { self.word(format!("{flag}={value}")) } else { self.word(flag).word(value) }
    }

    /// Adds a flag once for each value.
    pub(crate) fn flags(self, flag: &str, values: impl IntoIterator<Item: Display>) -> CommandLine {
        values.into_iter().fold(self, |command, value| command.flag(flag, value))
    }

    /// Switches planted bugs on.
    pub(crate) fn planted(self, names: &[String]) -> CommandLine {
        self.flags("--planted", names)
    }

    /// Sets a variable, if there is a value.
    pub(crate) fn variable(mut self, name: &str, value: Option<String>) -> CommandLine {
        self.variables.extend(value.map(|value| (name.to_owned(), value)));
        self
    }

    /// The same command for another `dst`.
    pub(crate) fn of_program(self, program: &Path) -> CommandLine {
        CommandLine { program: Some(program.to_string_lossy().into_owned()), ..self }
    }

    /// Applies another subcommand to the same arguments, such as `explain` to those of a replay.
    pub fn with_subcommand(&self, subcommand: &str) -> CommandLine {
        CommandLine { subcommand: subcommand.to_owned(), ..self.clone() }
    }

    /// Makes a replay look inside a node, just before a virtual time.
    pub(crate) fn look_inside(self, at_ns: u64, node: &str, look: Look) -> CommandLine {
        let command = self.flag("--break-at", Stamp(at_ns)).flag("--node", node);
        match look {
            Look::Stacks => command,
            Look::Files => command.flag("--copy-files", "files"),
            Look::Shell => command.words(["--", "sh"]),
        }
    }
}

impl Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.variables {
            write!(f, "{name}={} ", quoted(value))?;
        }
        let program = self.program.as_deref().map_or_else(|| DST.to_string(), quoted);
        write!(f, "{program} {}", self.subcommand)?;
        self.words.iter().try_for_each(|word| write!(f, " {}", quoted(word)))
    }
}

impl Serialize for CommandLine {
    /// The results of a shard keep the words, since the merge makes other commands from them.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { Self::serialize(self, serializer) }
    }
}

impl<'de> Deserialize<'de> for CommandLine {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CommandLine, D::Error> {
        Self::deserialize(deserializer)
    }
}

/// What `dst replay --break-at` shows of a node.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Look {
    Stacks,
    Files,
    Shell,
}

impl Look {
    /// What is most worth seeing just before a failure of programs.
    pub(crate) fn before(kind: &FailureKind) -> Look {
        match kind {
            kind if kind.is_liveness() || kind.is_deadlock() => Look::Stacks,
            // A shell would end with the program.
            FailureKind::Program { .. } => Look::Files,
            _ => Look::Shell,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_subcommand_is_replaced() {
        let replay = CommandLine::new("replay", "a replay b.toml").word(1).of_program("/my replay /dst".as_ref());
        assert_eq!(replay.with_subcommand("explain").to_string(), "'/my replay /dst' explain 'a replay b.toml' 1");
    }

    #[test]
    fn no_name_is_taken_for_a_flag() {
        let command = CommandLine::new("replay", "-x.toml").planted(&["-a".to_owned(), "c d".to_owned()]);
        assert_eq!(command.to_string(), "cargo dst replay ./-x.toml --planted=-a --planted 'c d'");
    }

    #[test]
    fn json_has_the_line_and_a_shard_has_the_words() {
        let command = CommandLine::new("replay", "a.toml").variable("RUST_LOG", Some("a b".to_owned()));
        assert_eq!(serde_json::to_value(&command).unwrap(), "RUST_LOG='a b' cargo dst replay a.toml");
        assert_eq!(bincode::deserialize::<CommandLine>(&bincode::serialize(&command).unwrap()).unwrap(), command);
    }
}
