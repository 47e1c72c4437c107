//! Text for a reader that knows where its commands are.

use std::fmt::{self, Display};
use std::ops::{Add, AddAssign, Range};

use serde::{Serialize, Serializer};

use super::command_line::CommandLine;

/// Lines of prose and commands, which are joined with `+`. A terminal wraps the prose, but never a command, since that
/// must work when it is pasted. A file gets the lines as they are.
#[derive(Clone, Debug, Default)]
pub struct Lines {
    text: String,
    /// The bytes of each command, in ascending order.
    commands: Vec<Range<usize>>,
}

impl Lines {
    /// A command of any program, which is already quoted for a shell.
    pub(crate) fn command(command: impl Display) -> Lines {
        let text = command.to_string();
        Lines { commands: Vec::from_iter(Some(0..text.len())), text }
    }

    /// Joins those sections that are not empty, with a blank line between them.
    pub(crate) fn sections(sections: impl IntoIterator<Item = Lines>) -> Lines {
        let sections = sections.into_iter().filter(|section| !section.text.is_empty());
        sections.reduce(|all, section| all + "\n" + section).unwrap_or_default()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether the byte at an offset belongs to a command.
    pub(crate) fn is_in_command(&self, offset: usize) -> bool {
        let next = self.commands.partition_point(|command| command.end <= offset);
        self.commands.get(next).is_some_and(|command| command.contains(&offset))
    }
}

impl Display for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for Lines {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl From<String> for Lines {
    fn from(text: String) -> Lines {
        Lines { text, commands: Vec::new() }
    }
}

impl From<&str> for Lines {
    fn from(text: &str) -> Lines {
        text.to_owned().into()
    }
}

impl From<&String> for Lines {
    fn from(text: &String) -> Lines {
        text.clone().into()
    }
}

impl From<CommandLine> for Lines {
    fn from(command: CommandLine) -> Lines {
        Lines::command(command)
    }
}

impl From<&CommandLine> for Lines {
    fn from(command: &CommandLine) -> Lines {
        Lines::command(command)
    }
}

impl<T: Into<Lines>> AddAssign<T> for Lines {
    fn add_assign(&mut self, more: T) {
        let Lines { text, commands } = more.into();
        let offset = self.text.len();
        self.commands.extend(commands.into_iter().map(|command| offset + command.start..offset + command.end));
        self.text += &text;
    }
}

impl<T: Into<Lines>> Add<T> for Lines {
    type Output = Lines;

    fn add(mut self, more: T) -> Lines {
        self += more;
        self
    }
}

impl<T: Into<Lines>> Extend<T> for Lines {
    fn extend<I: IntoIterator<Item = T>>(&mut self, more: I) {
        more.into_iter().for_each(|more| *self += more);
    }
}
