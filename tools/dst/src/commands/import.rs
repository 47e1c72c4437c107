//! What `dst new scenario` asks a kind of test to write a scenario for.

use std::path::Path;

use clap::Args;

/// The source of a new scenario for programs.
#[derive(Clone, Copy)]
pub enum Import<'a> {
    /// The preset with this name.
    Preset(&'a str),
    /// A server that the command line describes.
    Server(&'a ServerArgs),
    /// A Compose file, with the command that runs its tests, if the user has given one.
    Compose { file: &'a Path, suite: &'a SuiteArgs, command: &'a [String] },
}

/// The arguments for the system `programs`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Options for the system `programs`")]
pub struct ServerArgs {
    /// The server's TCP port
    #[arg(long, group = "place", requires = "command", value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    /// How to exercise the server: `redis` or `http` sends requests in that protocol, and `connect` checks only that
    /// the server recovers. Any other value is a client program, which receives HOST:PORT and its own name as arguments
    /// and prints a history [default: connect]
    #[arg(long, requires = "port")]
    pub client: Option<String>,
    /// The command line that starts the server or, for a Compose file, runs the tests
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}

/// The arguments for a Compose file.
#[derive(Debug, Args)]
#[command(next_help_heading = "Options for a Compose file")]
pub struct SuiteArgs {
    /// Run COMMAND as the test suite in a new container of this service, as `docker compose run --entrypoint` does
    #[arg(long, group = "place", requires = "command")]
    pub service: Option<String>,
    /// Like --service, for tests that reach this service's ports on 127.0.0.1, as under `docker compose exec`
    #[arg(long, value_name = "SERVICE", group = "place", requires = "command")]
    pub exec: Option<String>,
}

impl SuiteArgs {
    pub fn service(&self) -> Option<&String> {
        self.service.as_ref().or(self.exec.as_ref())
    }
}
