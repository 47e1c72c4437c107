//! The command line of a system's real executable.

use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;

use clap::{Arg, CommandFactory, FromArgMatches, Parser, Subcommand};
use seedbed_core::base::{BootRecord, DiskState, NodeId};
use seedbed_core::real::{self, Config};

use super::cluster::{self, Cluster};
use super::directory::{self, Locked};
use super::error::BAD_INPUT;
use super::{Error, Manifest, System, log, up};

/// The exit code that shells give to a command that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;

const TRUST: &str = "\
Peers are trusted: there is no TLS or authentication, so whoever can connect to a server can read and change all data.
Servers listen on loopback unless the cluster file lists other addresses.";

#[derive(Parser)]
struct CommandLine<C: Subcommand> {
    #[command(subcommand)]
    command: Command<C>,
    /// The cluster file. For NAME.toml, the data directories are in NAME.data [default: the system's name, with .toml]
    #[arg(long, global = true, value_name = "FILE")]
    cluster: Option<PathBuf>,
    /// Also log protocol events and failed connections
    #[arg(long, short, global = true)]
    verbose: bool,
}

#[derive(Subcommand)]
enum Command<C: Subcommand> {
    /// Create a new cluster's data directories, and the cluster file if there is none
    ///
    /// Never initialise a server again after it has lost its data. It would act as if it had made no promises.
    Init {
        /// The servers that will run on this machine [default: all]
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Run the whole cluster on this machine, until Ctrl-C
    #[command(after_help = TRUST)]
    Up,
    /// Run one server
    #[command(after_help = TRUST)]
    Node {
        /// The server's name, such as server-0
        #[arg(value_name = "NODE")]
        name: String,
        /// Exit when standard input is closed
        #[arg(long, hide = true)]
        exit_with_stdin: bool,
    },
    #[command(flatten)]
    Client(C),
}

#[derive(Subcommand)]
enum NoCommands {}

/// The real executable of a system, with the commands `init`, `up` and `node`.
///
/// ```text
/// fn main() -> ExitCode {
///     Executable::new(Kv).settings("[system]\nraft.segment = 16_777_216").main()
/// }
/// ```
pub struct Executable<S> {
    system: S,
    settings: &'static str,
}

impl<S: System> Executable<S> {
    /// Creates the executable of a system.
    pub fn new(system: S) -> Executable<S> {
        Executable { system, settings: "[system]\n" }
    }

    /// Replaces defaults that suit only tests, such as tiny files, by the keys of a `[system]` table in TOML. The
    /// command `init` copies this text into a new cluster file.
    #[must_use]
    pub fn settings(self, settings: &'static str) -> Executable<S> {
        Executable { settings, ..self }
    }

    /// Runs the command on the command line, and returns its exit code: 0 for success, 1 if the command has failed,
    /// and 2 for bad input.
    pub fn main(self) -> ExitCode {
        self.main_with_client(async |_, command: NoCommands| match command {})
    }

    /// As [`Executable::main`], with the further commands `C`. `client` runs such a command on a node of the client
    /// role, so it can use the system's client library, and the process exits when it returns.
    pub fn main_with_client<C, Fut>(self, client: impl FnOnce(Rc<S::Params>, C) -> Fut + 'static) -> ExitCode
    where
        C: Subcommand + 'static,
        Fut: Future<Output = Result<(), Error>>,
    {
        let manifest = Manifest::<S>::new();
        let (CommandLine { command, cluster, verbose }, client_name) = parse_command_line::<C>(&manifest.doc);
        let path = cluster.unwrap_or_else(|| format!("{}.toml", manifest.name).into());
        let load = || Cluster::parse(&self.system, &path, &Cluster::<()>::read_text(&path)?, self.settings);
        let result = match command {
            Command::Init { nodes } => self.init(&manifest.name, &path, &nodes).map(|()| 0),
            Command::Up => {
                log::init(&manifest.name, verbose);
                load().and_then(|cluster| up::run(&cluster, verbose))
            }
            Command::Node { name, exit_with_stdin } => {
                log::init(&name, verbose);
                if exit_with_stdin {
                    std::thread::spawn(exit_at_end_of_input);
                }
                load().and_then(|cluster| run_server(&cluster, manifest, &name))
            }
            Command::Client(command) => load().and_then(|cluster| {
                let (node, directory) = lock_client(&cluster, client_name.as_deref())?;
                log::init(cluster.name_of(node), verbose);
                let params = cluster.params.clone();
                let main = run_client(async { client(params, command).await });
                Err(run_node(&cluster, node, None, &directory, directory.count_boot()?, main))
            }),
        };
        result.unwrap_or_else(Error::report).into()
    }

    fn init(&self, system: &str, path: &Path, names: &[String]) -> Result<(), Error> {
        let is_new = !path.exists();
        let text = if is_new { cluster::new_file(system, self.settings) } else { Cluster::<()>::read_text(path)? };
        let cluster = Cluster::parse(&self.system, path, &text, self.settings)?;
        let mut servers = cluster.servers();
        if !names.is_empty() {
            let named = names.iter().map(|name| cluster.find(name, &servers)).collect::<Result<Vec<_>, _>>()?;
            servers.retain(|server| named.contains(server));
        }
        // Once any server has run, a missing directory may have been lost, and its server must not pass for a new one.
        cluster.servers().into_iter().try_for_each(|server| cluster.directory(server).check_never_booted())?;
        cluster.clients().into_iter().try_for_each(|client| cluster.directory(client).read().map(drop))?;

        if is_new {
            directory::replace_file(path, &text).map_err(|error| {
                Error::bad_input(
                    format!("cannot write `{}`: {error}", path.display()),
                    "name another file with --cluster",
                )
            })?;
            println!("wrote {}", path.display());
        }
        for server in servers {
            let directory = cluster.directory(server).lock()?;
            directory.initialise()?;
            println!("initialised {}", directory.path().display());
        }
        Ok(())
    }
}

/// Returns the command line, and the client that it names. Exits if it is invalid.
fn parse_command_line<C: Subcommand>(about: &str) -> (CommandLine<C>, Option<String>) {
    let client = Arg::new("client").long("client").value_name("NODE").help(
        "The client to run as, such as client-3. Each machine must use other clients [default: the first one that is \
         not running on this machine]",
    );
    let definition = CommandLine::<C>::command().about(about.to_owned()).long_about(None).after_help(TRUST);
    let matches = definition
        .mut_subcommands(|command| if C::has_subcommand(command.get_name()) { command.arg(&client) } else { command })
        .get_matches();
    let client = matches.subcommand().and_then(|(_, options)| options.try_get_one::<String>("client").ok()?);
    (CommandLine::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()), client.cloned())
}

fn exit_at_end_of_input() {
    _ = io::copy(&mut io::stdin(), &mut io::sink());
    std::process::exit(0);
}

fn run_server<S: System>(cluster: &Cluster<S::Params>, manifest: Manifest<S>, name: &str) -> Result<u8, Error> {
    let node = cluster.find(name, &cluster.servers())?;
    let role = &cluster.members[node.index()].spec.role;
    let (_, boot) = manifest.roles.into_iter().find(|(known, _)| known == role).expect("`describe` declares each role");

    let directory = cluster.directory(node).lock()?;
    let listener = cluster.listen(node)?;
    let boot_record = directory.count_boot()?;
    if boot_record.disk_state() == DiskState::Lost {
        tracing::warn!(
            "`{}` has been empty without `init`, so this node has lost its disk",
            directory.path().display()
        );
    }
    let params = cluster.params.clone();
    let main = async move {
        boot(params).await;
        // As in the simulator, the tasks that the function has spawned go on.
        std::future::pending().await
    };
    Err(run_node(cluster, node, Some(listener), &directory, boot_record, main))
}

/// Locks the directory of the named client, or else of the first client that is not running.
fn lock_client<P>(cluster: &Cluster<P>, name: Option<&str>) -> Result<(NodeId, Locked), Error> {
    let clients = cluster.clients();
    if let Some(name) = name {
        let client = cluster.find(name, &clients)?;
        return Ok((client, cluster.directory(client).lock()?));
    }
    for &client in &clients {
        if let Some(directory) = cluster.directory(client).try_lock()? {
            return Ok((client, directory));
        }
    }
    let problem = format!("all {} clients of `{}` are running", clients.len(), cluster.path.display());
    Err(Error::bad_input(problem, "wait for one to end"))
}

/// Runs a client command, and returns its exit code. Ctrl-C drops the command, so that it can remove temporary files.
async fn run_client(command: impl Future<Output = Result<(), Error>>) -> u8 {
    seedbed_core::select! {
        _ = tokio::signal::ctrl_c() => INTERRUPTED,
        // The log line is the error message.
        () = real::foreign_cluster() => BAD_INPUT,
        result = command => result.map_or_else(Error::report, |()| 0),
    }
}

/// Runs a node until the process exits. Returns only if the node cannot start.
fn run_node<P>(
    cluster: &Cluster<P>,
    this: NodeId,
    listener: Option<TcpListener>,
    directory: &Locked,
    boot_record: BootRecord,
    main: impl Future<Output = u8> + 'static,
) -> Error {
    let members = cluster.members.clone();
    let files = std::path::absolute(directory.path()).expect("the directory has been opened");
    real::run(Config { fingerprint: cluster.fingerprint, members, this, listener, files, boot_record }, main).into()
}
