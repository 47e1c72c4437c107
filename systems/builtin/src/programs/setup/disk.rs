//! The files with which the disk of a server begins.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use schemars::JsonSchema;
use seedbed::fs;
use seedbed::program::Program;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use crate::programs::requests::{SHELL, execute};
use crate::programs::template::{Scope, Template};

/// An entry of a disk: the text of a file, `{}` for a directory, or a table with `copy` or `base64`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a string, `{}` for a directory, `{ copy = \"PATH\" }` or `{ base64 = \"..\" }`")]
pub(in crate::programs) enum Entry {
    Text(Template),
    Copy {
        /// The path of a file or a directory on the host to copy.
        copy: String,
    },
    Binary {
        /// The contents of a binary file, in Base64.
        base64: String,
    },
    Directory {},
}

/// An [`Entry`] for one node.
#[derive(Clone, Debug)]
pub(super) enum Contents {
    File(Vec<u8>),
    Copy(String),
    Directory,
}

impl Entry {
    pub(super) fn contents(&self, scope: Scope<'_>) -> Result<Contents, Diagnostic> {
        Ok(match self {
            Entry::Text(text) => Contents::File(text.try_fill(scope, str::to_owned)?.into_bytes()),
            Entry::Copy { copy } => Contents::Copy(copy.clone()),
            Entry::Binary { base64 } => {
                let bytes = BASE64.decode(base64.split_whitespace().collect::<String>());
                Contents::File(bytes.map_err(|error| Diagnostic::error("expected Base64").label(error.to_string()))?)
            }
            Entry::Directory {} => Contents::Directory,
        })
    }

    pub(in crate::programs) fn validate(&self, scope: Scope<'_>) -> Result<(), Diagnostic> {
        self.contents(scope).map(drop)
    }
}

/// Creates the entries on the disk of the running node, each with the directories above it.
pub(super) async fn write(entries: &BTreeMap<String, Contents>) -> Result<(), String> {
    for (path, contents) in entries {
        let cannot = |why: &dyn ToString| format!("cannot create `{path}`: {}", why.to_string());
        let parent = Path::new(path).parent().unwrap_or(Path::new("/"));
        fs::create_dir_all(parent).await.map_err(|error| cannot(&error))?;
        match contents {
            Contents::File(bytes) => fs::write(path, bytes).await.map_err(|error| cannot(&error))?,
            Contents::Directory => fs::create_dir_all(path).await.map_err(|error| cannot(&error))?,
            Contents::Copy(original) => {
                // A program reads the host, so that a bundle keeps these files like all others.
                let line = r#"cp -RT /.original "$0" && chmod -R u+w "$0""#;
                let copy = Program::new(SHELL).args(["-c", line, path]).mount(original, "/.original");
                execute(copy, Duration::from_secs(3600)).await.judge().map_err(|problem| cannot(&problem))?;
            }
        }
    }
    Ok(())
}

/// Removes everything from the disk of the running node.
pub(super) async fn clear() -> std::io::Result<()> {
    let mut directories = vec![String::new()];
    for index in 0.. {
        let Some(directory) = directories.get(index).cloned() else { break };
        for name in fs::read_dir(format!("{directory}/")).await? {
            let path = format!("{directory}/{name}");
            if fs::symlink_metadata(&path).await?.is_dir() {
                directories.push(path);
            } else {
                fs::remove_file(path).await?;
            }
        }
    }
    for directory in directories[1..].iter().rev() {
        fs::remove_dir(directory).await?;
    }
    Ok(())
}
