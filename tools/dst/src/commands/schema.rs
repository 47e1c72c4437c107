//! `dst schema`: the scenario format as a JSON schema, for editors.
//!
//! The schema is too large for Git, and changes with each parameter of a system. So a project only names a file below
//! `target` in the configuration of its language server, and the commands that are run after an edit keep that current.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{env, fs, io};

use anyhow::{Context, Result};
use seedbed::DynSystem;
use serde_json::Value;

use crate::base::command_line::DST;
use crate::base::exit::Exit;
use crate::base::files;
use crate::catalog::registry::Registry;
use crate::catalog::{omitted, programs};
use crate::commands::console::Console;

/// The end of the help.
pub(crate) const EXAMPLES: &str = "\
Examples:
  cargo dst schema > scenarios/schema.json

An editor that uses the Taplo language server, such as VS Code with Even Better TOML, can then complete and validate \
any scenario that begins with `#:schema ../schema.json`. To apply the schema to all scenarios and keep it current, see \
\"Validation\" in the Seedbed book.";

/// The configuration files of the language servers Taplo and Tombi.
const CONFIGURATIONS: [&str; 4] = [".taplo.toml", "taplo.toml", ".tombi.toml", "tombi.toml"];

/// The file that a configuration must name to have it kept current.
const FILE: &str = "target/scenario-schema.json";

/// Prints the schema.
///
/// # Errors
///
/// If the output cannot be written.
pub(crate) fn run(registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    programs::prefer("the schema")?;
    omitted::prefer_all("the schema")?;
    console.data(&text(registry)?)?;
    Ok(Exit::Passed)
}

/// Brings the schema up to date, if a language server is configured to read it in the working directory.
pub(crate) fn refresh(registry: &Registry<'_>, console: &Console) {
    let is_configured =
        CONFIGURATIONS.iter().any(|file| fs::read_to_string(file).is_ok_and(|text| text.contains(FILE)));
    // An installed or a delegating `dst` lacks systems of the project, and would remove them from the schema.
    let lacks_systems = !DST.is_alias() || omitted::are_delegated();
    if !is_configured || lacks_systems || is_newer_than_executable(FILE).unwrap_or(false) {
        return;
    }

    // The command itself does not need the file, so it also works in a read-only project.
    if let Err(error) = text(registry).and_then(|text| write(Path::new(FILE), &text)) {
        console.say(format!("note: cannot write `{FILE}` for editors: {error:#}\n"));
    }
}

/// Generating a schema takes longer than a small sweep, and it changes only with the executable.
fn is_newer_than_executable(file: &str) -> io::Result<bool> {
    let schema = fs::metadata(file)?;
    // Unlike the time of modification, this is also recent for an executable that was unpacked from an archive.
    let executable = fs::metadata(env::current_exe()?)?;
    Ok((schema.mtime(), schema.mtime_nsec()) > (executable.ctime(), executable.ctime_nsec()))
}

fn text(registry: &Registry<'_>) -> Result<String> {
    let entries = registry.entries().iter().chain(registry.built_in());
    let systems: Vec<&dyn DynSystem> = entries.map(|entry| entry.system).collect();
    let mut schema = seedbed::scenario::schema(&systems);
    let types = schema.clone();
    refer_through_any_of(&mut schema, &types);
    Ok(serde_json::to_string_pretty(&schema).context("cannot write the schema")? + "\n")
}

/// Refers to plain values through `anyOf`, from which language servers complete best. Tables keep their `allOf`, with
/// which an error is marked at its own key. The meaning is the same.
fn refer_through_any_of(schema: &mut Value, root: &Value) {
    match schema {
        Value::Object(object) => {
            let only = object.get("allOf").and_then(Value::as_array).filter(|all| all.len() == 1);
            let named = only.and_then(|all| root.pointer(all[0]["$ref"].as_str()?.strip_prefix('#')?));
            if named.is_some_and(|named| named["type"] != "object")
                && !object.contains_key("anyOf")
                && let Some(reference) = object.remove("allOf")
            {
                object.insert("anyOf".to_owned(), reference);
            }
            object.values_mut().for_each(|part| refer_through_any_of(part, root));
        }
        Value::Array(array) => array.iter_mut().for_each(|part| refer_through_any_of(part, root)),
        _ => {}
    }
}

fn write(file: &Path, text: &str) -> Result<()> {
    fs::create_dir_all(files::directory(file))?;
    Ok(files::replace(file, text)?)
}
