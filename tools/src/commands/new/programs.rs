//! The swarm that `dst new scenario programs` writes for the command line of a server.

use anyhow::Result;
use clap::Args;
use toml::Value;

use crate::base::exit::BadInput;

/// The name of the system that needs a command.
pub(super) const SYSTEM: &str = "programs";

/// The arguments for the system `programs`.
#[derive(Debug, Args)]
#[command(next_help_heading = "For the system `programs`")]
pub(crate) struct ServerArgs {
    /// The TCP port on which the server listens
    #[arg(long, requires = "command", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// `redis` for a server that speaks Redis' protocol, `connect` to check only that it comes back, or a program that
    /// prints a history, which gets HOST:PORT and its name [default: connect]
    #[arg(long, requires = "command")]
    client: Option<String>,
    /// The server with its arguments
    #[arg(last = true, value_name = "COMMAND", requires = "port")]
    pub command: Vec<String>,
}

/// The text of the scenario.
///
/// # Errors
///
/// Without a command.
pub(super) fn text(server: &ServerArgs) -> Result<String> {
    let (Some((command, args)), Some(port)) = (server.command.split_first(), server.port) else {
        let help = "give its port and its command line: cargo dst new scenario programs NAME --port 8080 -- my-server";
        return Err(BadInput::error("expected the command of a server, found none", help));
    };
    let quoted = |text: &str| Value::from(text).to_string();
    let args: Vec<String> = args.iter().map(|arg| quoted(arg)).collect();
    let client = match server.client.as_deref().unwrap_or("connect") {
        built_in @ ("redis" | "connect") => format!("{built_in}.port = {port}"),
        program => {
            format!("command = {}\nargs = [\"server-0:{port}\", \"{{name}}\"]\nhistory.model = \"kv\"", quoted(program))
        }
    };
    let text = include_str!("../../../template/programs.toml.in")
        .replace("$PORT", &port.to_string())
        .replace("$CLIENT", &client);
    Ok(text.replace("$COMMAND", &format!("command = {}\nargs = [{}]", quoted(command), args.join(", "))))
}
