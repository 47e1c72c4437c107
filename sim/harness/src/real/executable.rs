//! The command line of a system's real executable.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;

use clap::{Arg, ArgMatches, Args, FromArgMatches, Subcommand};
use seedbed_core::base::NodeId;

use super::cluster::{self, Cluster, Defaults};
use super::log::Repeats;
use super::node::{Node, ServerCommand, run_client};
use super::{Error, Manifest, Replace, System, directory, log, replace, up};

const TRUST: &str = "\
Peers are trusted: there is no TLS or authentication, so whoever can connect to a server can read and change all data.
Servers listen on loopback unless the cluster file lists other addresses.";

#[derive(Args)]
struct Options {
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

/// Only some systems have this command. The others may give its name to a client command.
#[derive(Subcommand)]
enum ReplaceCommand {
    /// Replace a server whose data directory is damaged or lost
    ///
    /// Run this on the server's machine, while the other servers are running. It moves the old directory aside, copies
    /// the data of the others, and exits once the cluster has accepted the new server. It is safe to interrupt and to
    /// repeat.
    Replace {
        /// The server's name, such as server-0
        #[arg(value_name = "NODE")]
        name: String,
    },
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
pub struct Executable<S: System> {
    system: S,
    settings: &'static str,
    replacement: Option<replace::Commands<S::Params>>,
}

impl<S: System> Executable<S> {
    /// Creates the executable of a system.
    pub fn new(system: S) -> Executable<S> {
        Executable { system, settings: "[system]\n", replacement: None }
    }

    /// Replaces defaults that suit only tests, such as tiny files, by the keys of a `[system]` table in TOML. The
    /// command `init` copies this text into a new cluster file.
    #[must_use]
    pub fn settings(self, settings: &'static str) -> Executable<S> {
        Executable { settings, ..self }
    }

    /// Adds the command `replace`. A server that has lost data then exits, with an error that names this command.
    #[must_use]
    pub fn replaceable(self) -> Executable<S>
    where
        S: Replace,
    {
        Executable { replacement: Some(replace::Commands::of::<S>()), ..self }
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
        let matches = command_line::<C>(&manifest.doc, self.replacement.is_some()).get_matches();
        let Options { cluster, verbose } = parse(&matches);
        let path = cluster.unwrap_or_else(|| format!("{}.toml", manifest.name).into());
        let load = || self.parse(&path, &Cluster::<()>::read_text(&path)?);
        let on_server = |name: &str, command: ServerCommand<S::Params>| {
            log::init(name, verbose, Repeats::Limited);
            let cluster = load()?;
            command(&cluster, cluster.find(name, &cluster.servers())?)
        };

        if let Some(commands) = &self.replacement
            && let Ok(ReplaceCommand::Replace { name }) = ReplaceCommand::from_arg_matches(&matches)
        {
            return on_server(&name, commands.replace).unwrap_or_else(Error::report).into();
        }
        let result = match parse(&matches) {
            Command::Init { nodes } => self.init(&manifest.name, &path, &nodes).map(|()| 0),
            Command::Up => {
                log::init(&manifest.name, verbose, Repeats::Written);
                load().and_then(|cluster| up::run(&cluster, verbose))
            }
            Command::Node { name, exit_with_stdin } => {
                if exit_with_stdin {
                    std::thread::spawn(exit_at_end_of_input);
                }
                match &self.replacement {
                    Some(commands) => on_server(&name, commands.node),
                    None => on_server(&name, run_role::<S>),
                }
            }
            Command::Client(command) => load().and_then(|cluster| {
                let name = matches.subcommand().and_then(|(_, options)| options.get_one::<String>("client"));
                let (node, _locked) = Node::client(&cluster, name.map(String::as_str))?;
                log::init(cluster.name_of(node.id), verbose, Repeats::Limited);
                let params = cluster.params.clone();
                Err(node.run(&cluster, run_client(async { client(params, command).await })))
            }),
        };
        result.unwrap_or_else(Error::report).into()
    }

    fn parse(&self, path: &Path, text: &str) -> Result<Cluster<S::Params>, Error> {
        let defaults = Defaults { settings: self.settings, can_replace: self.replacement.is_some() };
        Cluster::parse(&self.system, path, text, defaults)
    }

    fn init(&self, system: &str, path: &Path, names: &[String]) -> Result<(), Error> {
        let is_new = !path.exists();
        let text = if is_new { cluster::new_file(system, self.settings) } else { Cluster::<()>::read_text(path)? };
        let cluster = self.parse(path, &text)?;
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
            let locked = cluster.directory(server).lock()?;
            locked.initialise()?;
            println!("initialised {}", locked.directory.path.display());
        }
        // A client needs a directory to lock, and could not create one once the disk is full.
        if let Some(&client) = cluster.clients().first() {
            cluster.directory(client).try_lock()?;
        }
        Ok(())
    }
}

fn command_line<C: Subcommand>(about: &str, can_replace: bool) -> clap::Command {
    let client = Arg::new("client").long("client").value_name("NODE").help(
        "The client to run as, such as client-3. Each machine must use other clients [default: the first one that is \
         not running on this machine]",
    );
    let mut definition = Command::<C>::augment_subcommands(Options::augment_args(clap::Command::new("seedbed")))
        .mut_subcommands(|command| if C::has_subcommand(command.get_name()) { command.arg(&client) } else { command });
    if can_replace {
        definition = ReplaceCommand::augment_subcommands(definition);
    }
    let definition = definition.subcommand_required(true).arg_required_else_help(true);
    definition.about(about.to_owned()).long_about(None).after_help(TRUST)
}

/// Takes a part of the command line. Exits if it is invalid.
fn parse<T: FromArgMatches>(matches: &ArgMatches) -> T {
    T::from_arg_matches(matches).unwrap_or_else(|error| error.exit())
}

fn exit_at_end_of_input() {
    _ = io::copy(&mut io::stdin(), &mut io::sink());
    std::process::exit(0);
}

/// Runs the function of a server's role.
fn run_role<S: System>(cluster: &Cluster<S::Params>, server: NodeId) -> Result<u8, Error> {
    let role = &cluster.members[server.index()].spec.role;
    let mut roles = Manifest::<S>::new().roles.into_iter();
    let (_, boot) = roles.find(|(known, _)| known == role).expect("`describe` declares each role");

    let (node, _locked) = Node::server(cluster, server)?;
    let params = cluster.params.clone();
    let main = async move {
        boot(params).await;
        // As in the simulator, the tasks that the function has spawned go on.
        std::future::pending().await
    };
    Err(node.run(cluster, main))
}
