//! The table `disk` of a role: the files with which a server begins.

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use crate::programs::base::template::{Scope, Template};

/// An entry of a disk: the text of a file, `{}` for a directory, or a table with `copy` or `base64`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a string, `{}` for a directory, `{ copy = \"PATH\" }` or `{ base64 = \"..\" }`")]
pub(crate) enum Entry {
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
pub(crate) enum Contents {
    File(Vec<u8>),
    Copy(String),
    Directory,
}

impl Entry {
    pub(crate) fn contents(&self, scope: Scope<'_>) -> Result<Contents, Diagnostic> {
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

    pub(crate) fn validate(&self, scope: Scope<'_>) -> Result<(), Diagnostic> {
        self.contents(scope).map(drop)
    }
}
