//! The scenarios of the system `programs` that `dst new scenario` writes: a preset, or a swarm for a command line.

use std::env;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use clap::Args;
use include_dir::{Dir, include_dir};
use toml::Value;

use crate::base::exit::BadInput;

/// The name of the system that needs a command.
pub(super) const SYSTEM: &str = "programs";

/// Complete scenarios for well-known servers.
static PRESETS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/template/presets");

/// The keys of the role `client` for well-known protocols.
static CLIENTS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/template/clients");

/// The arguments for the system `programs`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Options for the system `programs`")]
pub(crate) struct ServerArgs {
    /// The TCP port on which the server listens
    #[arg(long, requires = "command", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// How to exercise the server: `redis` or `http` sends requests in that protocol, and `connect` checks only that
    /// the server recovers. Any other value is a client program, which receives HOST:PORT and its own name as arguments
    /// and prints a history [default: connect]
    #[arg(long, requires = "command")]
    client: Option<String>,
    /// The command that starts the server, with its arguments
    #[arg(last = true, value_name = "COMMAND", requires = "port")]
    pub command: Vec<String>,
}

/// The text of the embedded file that has this name, apart from its extension.
fn embedded_text(directory: &Dir<'static>, name: &str) -> Option<&'static str> {
    directory.files().find(|file| file.path().file_stem().is_some_and(|stem| stem == name))?.contents_utf8()
}

/// The names of the presets.
pub(super) fn presets() -> impl Iterator<Item = &'static str> {
    PRESETS.files().filter_map(|file| file.path().file_stem()?.to_str())
}

/// The text of a preset, if there is one of this name.
pub(super) fn preset(name: &str) -> Option<String> {
    let directories: Vec<PathBuf> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    embedded_text(&PRESETS, name).map(|preset| with_date(&relocate(preset, &directories)))
}

/// Adapts a preset, which has the paths of Debian, to an installation elsewhere in `PATH`, such as one of conda.
///
/// A preset that needs this begins with a line such as `# Debian: /usr/lib/postgresql/*/bin/postgres`. That line has
/// the path of the server's executable, optionally followed by the names of compatible servers. If one of these servers
/// is found in `PATH`, and does not belong to the distribution, the text changes as follows:
///
/// - The path of the server that was found replaces Debian's, and its directory replaces that of the other commands.
/// - The prefix `# For NAME: ` is removed from comments if the server has that name, so that these lines take effect.
/// - The parent of the server's directory replaces the directory before the `*`. A preset mounts that directory,
///   because only a shell can expand the `*` to find the server.
fn relocate(preset: &str, search_path: &[PathBuf]) -> String {
    let Some((line, text)) = preset.strip_prefix("# Debian: ").and_then(|rest| rest.split_once('\n')) else {
        return preset.to_owned();
    };
    let mut words = line.split(' ');
    let packaged = words.next().unwrap_or_default();
    let (directory, name) = packaged.rsplit_once('/').expect("the line begins with a path");
    let names = Vec::from_iter([name].into_iter().chain(words));

    let mut candidates = search_path.iter().flat_map(|directory| names.iter().map(|name| directory.join(name)));
    let found = candidates.find_map(|path| path.canonicalize().ok());
    let found = found.filter(|path| !path.starts_with("/usr") || path.starts_with("/usr/local"));
    let Some((server, bin)) = found.as_deref().and_then(|path| Some((path, path.parent()?))) else {
        return text.to_owned();
    };

    let text = text.replace(packaged, &server.to_string_lossy()).replace(directory, &bin.to_string_lossy());
    let text = text.replace(&format!("# For {}: ", server.file_name().unwrap_or_default().display()), "");
    match (directory.split_once("/*"), bin.parent()) {
        (Some((releases, _)), Some(installation)) => text.replace(releases, &installation.to_string_lossy()),
        _ => text,
    }
}

/// Sets the date of the runs to tomorrow, so that a TLS certificate that is created today is already valid in them.
fn with_date(scenario: &str) -> String {
    let tomorrow = humantime::format_rfc3339(SystemTime::now() + Duration::from_secs(24 * 3600)).to_string();
    let (day, _) = tomorrow.split_once('T').expect("RFC 3339 has a time");
    let table = format!("\n[run]\ndate = \"{day}\" # TLS certificates must be valid on this day.\n");
    if scenario.contains("\n[run]\n") {
        scenario.replacen("\n[run]\n", &table, 1)
    } else {
        scenario.to_owned() + &table
    }
}

/// The text of the scenario for a command line.
///
/// # Errors
///
/// Without a command.
pub(super) fn text(server: &ServerArgs) -> Result<String> {
    let (Some((command, args)), Some(port)) = (server.command.split_first(), server.port) else {
        let help =
            "specify the server's port and command line: cargo dst new scenario programs NAME --port 8080 -- my-server";
        return Err(BadInput::error("expected the command of a server, found none", help));
    };
    let quoted = |text: &str| Value::from(text).to_string();
    let args: Vec<String> = args.iter().map(|arg| quoted(arg)).collect();
    let client = server.client.as_deref().unwrap_or("connect");
    let program =
        || format!("command = {}\nargs = [\"server-0:{port}\", \"{{name}}\"]\nhistory.model = \"kv\"", quoted(client));
    let client = embedded_text(&CLIENTS, client).map_or_else(program, |keys| keys.trim_end().to_owned());
    let text = with_date(include_str!("../../../template/programs.toml.in"))
        .replace("$CLIENT", &client)
        .replace("$PORT", &port.to_string());
    Ok(text.replace("$COMMAND", &format!("command = {}\nargs = [{}]", quoted(command), args.join(", "))))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_preset_follows_the_installation_in_the_search_path() {
        let preset =
            "# Debian: /usr/lib/db/*/bin/db fork\n/usr/lib/db/*/bin/db and /usr/lib/db/*/bin/admin in /usr/lib/db";
        let directory = tempfile::tempdir().unwrap();
        let bin = directory.path().canonicalize().unwrap().join("bin");
        let search_path = [directory.path().join("empty"), bin.clone()];
        assert_eq!(relocate(preset, &search_path), "/usr/lib/db/*/bin/db and /usr/lib/db/*/bin/admin in /usr/lib/db");
        fs::create_dir(&bin).unwrap();
        fs::write(bin.join("fork"), "").unwrap();
        let special = "# Debian: /usr/bin/db fork\n# For fork: a\n# For other: b";
        assert_eq!(relocate(special, &search_path), "a\n# For other: b");
        for name in ["fork", "db"] {
            fs::write(bin.join(name), "").unwrap();
            let expected = format!("{0}/bin/{name} and {0}/bin/admin in {0}", bin.parent().unwrap().display());
            assert_eq!(relocate(preset, &search_path), expected);
        }
    }
}
