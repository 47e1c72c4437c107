//! The table `files` of a role: the files and directories with which a node begins.

use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use crate::servers::base::template::{Scope, Template};

/// A file or a directory of a node: the text of a read-only file, `{}` for an empty directory on the disk, or a table
/// with `text`, `include` or `host`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a string, `{}` for a directory, or a table with `text`, `include` or `host`")]
pub(crate) enum Entry {
    ReadOnlyText(Template),
    Text {
        /// The text of the file.
        text: Template,
        /// Whether it is created on a server's disk, where programs can change it and faults affect it.
        #[serde(default)]
        writable: bool,
        /// The permissions of a writable file, such as `0o600`.
        #[serde(skip_serializing_if = "Option::is_none")]
        mode: Option<u32>,
    },
    Included {
        /// The path of a text file, relative to the scenario. Its text is supplied as it is, without placeholders.
        // When the scenario is loaded, the path is replaced by a pair of the path and the text of the file.
        #[schemars(with = "String")]
        include: (String, String),
        /// Whether it is created on a server's disk, where programs can change it and faults affect it.
        #[serde(default)]
        writable: bool,
        /// The permissions of a writable file, such as `0o600`.
        #[serde(skip_serializing_if = "Option::is_none")]
        mode: Option<u32>,
    },
    Host {
        /// The path of a file or a directory on the host.
        host: String,
        /// Whether it is created on a server's disk, where programs can change it and faults affect it.
        #[serde(default)]
        writable: bool,
    },
    Directory {},
}

/// What an [`Entry`] holds on one node.
#[derive(Clone, Debug)]
pub(crate) enum Contents {
    File {
        bytes: Vec<u8>,
        mode: Option<u32>,
    },
    /// The file or directory at this path on the host.
    Host(String),
    Directory,
}

impl Entry {
    /// Whether the entry is created on the node's disk. Otherwise it is mounted read-only, and faults do not affect it.
    pub(crate) fn is_writable(&self) -> bool {
        match *self {
            Entry::ReadOnlyText(_) => false,
            Entry::Text { writable, .. } | Entry::Included { writable, .. } | Entry::Host { writable, .. } => writable,
            Entry::Directory {} => true,
        }
    }

    fn mode(&self) -> Option<u32> {
        match *self {
            Entry::Text { mode, .. } | Entry::Included { mode, .. } => mode,
            _ => None,
        }
    }

    /// The contents on the node of `scope`, with the placeholders filled in.
    pub(crate) fn contents(&self, scope: Scope<'_>) -> Result<Contents, Diagnostic> {
        Ok(match self {
            Entry::ReadOnlyText(text) | Entry::Text { text, .. } => {
                let text = text.try_fill(scope, str::to_owned)?;
                Contents::File { bytes: text.into_bytes(), mode: self.mode() }
            }
            Entry::Included { include: (_, text), .. } => {
                Contents::File { bytes: text.clone().into_bytes(), mode: self.mode() }
            }
            Entry::Host { host, .. } => Contents::Host(host.clone()),
            Entry::Directory {} => Contents::Directory,
        })
    }

    /// Checks the entry at `path`.
    pub(crate) fn validate(&self, path: &str, scope: Scope<'_>) -> Result<(), Diagnostic> {
        if !path.starts_with('/') {
            return Err(Diagnostic::error(format!("expected an absolute path, found `{path}`")));
        }
        if path == "/" && !self.is_writable() {
            let help = "to take the whole file system from a directory of the host, use `image`";
            return Err(Diagnostic::error("expected a path below `/` for a read-only entry, found `/`").help(help));
        }
        if let Some(mode) = self.mode()
            && mode > 0o777
        {
            let error = Diagnostic::error(format!("expected a `mode` up to 0o777, found {mode:#o}"));
            return Err(error.help("write it as an octal number, such as 0o600"));
        }
        if self.mode().is_some() && !self.is_writable() {
            return Err(Diagnostic::error("`mode` needs a file on the disk").help("add `writable = true`"));
        }
        self.contents(scope).map(drop)
    }
}
