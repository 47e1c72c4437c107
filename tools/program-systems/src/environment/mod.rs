//! The values that a scenario takes from the user's environment and from files of variables, each time it runs.
//!
//! They may be secrets. So a scenario has only their names, and traces and reports mask the values.

pub mod dotenv;
pub mod interpolation;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use seedbed::text_file;
use serde::{Deserialize, Serialize};

use interpolation::{IfUnset, Lookup, expand};
use seedbed::existing_tests::variables;

/// The values of variables, by name.
pub type Variables = BTreeMap<String, String>;

/// Reads a file of the host.
pub type Reader<'a> = &'a dyn Fn(&Path) -> io::Result<Vec<u8>>;

/// A file of variables: its path relative to the working directory, or a table with that path.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a path, or a table with `path`")]
pub enum EnvFile {
    /// A file that must exist.
    Path(String),
    /// A file with options.
    Table {
        /// The path of the file, relative to the working directory.
        path: String,
        /// Whether the file may be missing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        optional: bool,
        /// Whether a value is the whole rest of its line, without quotes, comments or references.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        raw: bool,
    },
}

impl EnvFile {
    fn read(&self, outer: Lookup<'_>, read: Reader<'_>) -> Result<Variables, Diagnostic> {
        let (path, is_optional, is_raw) = match self {
            EnvFile::Path(path) => (path, false, false),
            EnvFile::Table { path, optional, raw } => (path, *optional, *raw),
        };
        let bytes = match read(path.as_ref()) {
            Err(error) if is_optional && error.kind() == io::ErrorKind::NotFound => return Ok(Variables::new()),
            other => other.map_err(|error| {
                let help = "create the file; a relative path starts at the working directory";
                Diagnostic::error(format!("cannot read the variables in `{path}`: {error}")).help(help)
            })?,
        };
        let text = text_file::decode(&bytes).map_err(|error| Diagnostic::error(format!("`{path}`: {error}")))?;
        if is_raw {
            return Ok(dotenv::parse_raw(&text, outer));
        }
        dotenv::parse(&text, outer)
            .map_err(|error| Diagnostic::error(format!("`{path}`, line {}: {}", error.line, error.message)))
    }
}

/// The variables that references can name: those of the environment, and then those of an optional file.
pub struct Outside {
    of_file: Variables,
}

impl Outside {
    /// Reads the file, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if it exists, but is unreadable or malformed.
    pub fn new(file: Option<&str>, read: Reader<'_>) -> Result<Outside, Diagnostic> {
        let Some(path) = file else { return Ok(Outside { of_file: Variables::new() }) };
        let file = EnvFile::Table { path: path.to_owned(), optional: true, raw: false };
        Ok(Outside { of_file: file.read(&variables::get, read)? })
    }

    /// Returns the value of a variable.
    pub fn get(&self, name: &str) -> Option<String> {
        variables::get(name).or_else(|| self.of_file.get(name).cloned())
    }

    /// Returns the variables of some files. A later file overrides an earlier one, and can refer to its variables.
    ///
    /// # Errors
    ///
    /// Fails if a file is missing, unreadable or malformed.
    pub fn read_files(&self, files: &[EnvFile], read: Reader<'_>) -> Result<Variables, Diagnostic> {
        let mut all = Variables::new();
        for file in files {
            let own = file.read(&|name| self.get(name).or_else(|| all.get(name).cloned()), read)?;
            all.extend(own);
        }
        Ok(all)
    }
}

/// The keys of `[system]` that refer to values outside the scenario.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct References {
    /// The variables that a test inherits.
    pub pass_env: Vec<String>,
    /// Texts with references, by the names of their placeholders.
    pub variables: BTreeMap<String, String>,
    /// The file of [`Outside`].
    pub variables_file: Option<String>,
    /// The roles, by name.
    pub roles: BTreeMap<String, RoleReferences>,
}

/// The key of a role that refers to values outside the scenario.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct RoleReferences {
    /// The files with the variables of its programs.
    pub env_file: Vec<EnvFile>,
}

/// What the [`References`] of a scenario stand for.
#[derive(Clone, Default)]
pub struct Resolved {
    /// The value of each entry of `variables`.
    pub variables: Variables,
    /// The variables in the files of each role.
    pub of_roles: BTreeMap<String, Variables>,
    /// The name and the value of each variable that was taken from outside. A name may occur more than once.
    pub secrets: Vec<(String, String)>,
}

impl References {
    /// Looks up all values.
    ///
    /// # Errors
    ///
    /// Fails if a variable or a file is missing, or a text is malformed. The error has its key in `[system]`.
    pub fn resolve(&self, read: Reader<'_>) -> Result<Resolved, Diagnostic> {
        let file = self.variables_file.as_deref();
        let outside = Outside::new(file, read).map_err(|error| error.key("variables_file"))?;
        let mut resolved = Resolved::default();

        let used = RefCell::new(Variables::new());
        let lookup = |name: &str| {
            let value = outside.get(name)?;
            used.borrow_mut().insert(name.to_owned(), value.clone());
            Some(value)
        };
        for name in &self.pass_env {
            lookup(name);
        }
        for (name, text) in &self.variables {
            let value = expand(text, &lookup, IfUnset::Fail);
            let value = value.map_err(|error| describe(&error, file).key(format!("variables.{name}")))?;
            resolved.variables.insert(name.clone(), value);
        }
        resolved.secrets.extend(used.take());

        for (name, role) in &self.roles {
            let variables = outside.read_files(&role.env_file, read);
            let variables = variables.map_err(|error| error.key(format!("roles.{name}.env_file")))?;
            resolved.secrets.extend(variables.clone());
            resolved.of_roles.insert(name.clone(), variables);
        }
        Ok(resolved)
    }
}

fn describe(error: &interpolation::Error, file: Option<&str>) -> Diagnostic {
    let problem = Diagnostic::error(error.to_string());
    let interpolation::Error::Unset(name) = error else { return problem };
    let place = file.map_or(String::new(), |file| format!(" or in `{file}`"));
    problem.help(format!("set it in the environment{place}, or give it a default, as in \"${{{name}:-}}\""))
}
