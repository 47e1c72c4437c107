//! The scenario that `dst new scenario` writes for the system `programs`: a swarm for a command line.

use std::time::{Duration, SystemTime};

use anyhow::Result;
use include_dir::{Dir, include_dir};
use seedbed::scenario::{Part, ScenarioFile};
use seedbed_tools::seam::{BadInput, DST, ServerArgs};
use toml::{Table, toml};

/// The name of the system that needs a command.
pub(crate) const SYSTEM: &str = "programs";

/// The keys of the role `client` for well-known protocols, except for the port.
static CLIENTS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/servers/clients");

const ROLES: &str = "\
In the Seedbed book, \"Programs\" describes the [system] table, and \"Scenario files\" describes the rest.
Other nodes can reach the ports in `publish` even if the server binds them to the loopback address.";

const SWARM: &str = "\
Each run injects a different mix of crashes, kills, SIGTERM, pauses, partitions, bad links and slow disks.
Disable any fault that the server does not promise to tolerate, for example with `crashes = false`.
`timeout` is how long the server takes to detect a failure. Fault durations are derived from it.";

const RUN: &str = "\
TLS certificates must be valid on the `date`. `quiet` is how long the server may take to recover after the last fault.";

/// The text of the embedded file that has this name, apart from its extension.
fn embedded_text(directory: &Dir<'static>, name: &str) -> Option<&'static str> {
    directory.files().find(|file| file.path().file_stem().is_some_and(|stem| stem == name))?.contents_utf8()
}

/// The date of the runs. A TLS certificate that is created today is already valid then.
pub(crate) fn tomorrow() -> String {
    let tomorrow = humantime::format_rfc3339(SystemTime::now() + Duration::from_secs(24 * 3600)).to_string();
    let (day, _) = tomorrow.split_once('T').expect("RFC 3339 has a time");
    day.to_owned()
}

/// The scenario for a command line.
///
/// # Errors
///
/// Without a command.
pub(super) fn for_command(server: &ServerArgs) -> Result<ScenarioFile> {
    let (command, args) = server.command.split_first().ok_or_else(missing_server)?;
    let port = server.port.ok_or_else(missing_server)?;

    let client = client_role(server.client.as_deref().unwrap_or("connect"), port);
    let command = command.as_str();
    let args = args.to_vec();
    let date = tomorrow();
    let system = toml! {
        name = SYSTEM
        roles.server = { command = command, args = args, publish = [port], ready.port = port }
        roles.client = client
    };
    Ok(ScenarioFile {
        system,
        swarm: Some(toml! { timeout = "1s" }),
        run: toml! { quiet = "30s" date = date },
        comments: [(Part::System, ROLES.to_owned()), (Part::Swarm, SWARM.to_owned()), (Part::Run, RUN.to_owned())]
            .into(),
        ..ScenarioFile::default()
    })
}

fn missing_server() -> anyhow::Error {
    let help = format!(
        "specify the server's port and command line: `{DST} new scenario programs NAME --port 8080 -- my-server`"
    );
    BadInput::error("expected the command of a server, found none", help)
}

/// The role `client` for a well-known protocol, or else for a client program.
fn client_role(client: &str, port: u16) -> Table {
    let mut role = if let Some(keys) = embedded_text(&CLIENTS, client) {
        let mut role: Table = keys.parse().expect("the keys of a client are valid TOML");
        let connect = role["connect"].as_table_mut().expect("each client has this table");
        connect.insert("port".to_owned(), i64::from(port).into());
        role
    } else {
        let address = format!("server-0:{port}");
        toml! { command = client args = [address, "{name}"] history.model = "kv" }
    };
    role.extend(toml! { count = { limits = [1, 4] } });
    role
}
