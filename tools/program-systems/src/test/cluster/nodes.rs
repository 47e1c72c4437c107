//! Adds and boots the nodes of a cluster test, and keeps their last output for the report of a failure.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::time::Duration;

use seedbed::control::{self, Control, between_steps};
use seedbed::existing_tests::NAME;
use seedbed::existing_tests::output::labelled;
use seedbed::fs::FileSystem;
use seedbed::system::TARGET_KEYWORDS;
use seedbed::{NodeId, history, time};
use seedbed_linux::program::Program;

use super::calls::Mailbox;
use super::faults::Draws;
use super::protocol::Code;
use super::{SERVER, TestCluster};
use crate::test::{ENV, equip};

/// The name of the node on which the test itself runs.
pub(super) const TEST_NODE: &str = "test-0";

/// How many lines of each node the report of a failure shows.
const LAST_LINES: usize = 5;

/// What libtest prints before it reaches the function of a node.
const BANNER: &str = "running 1 test";

/// How long a request waits for the nodes that it has booted to open a port. Not every node has one.
const START_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a test can wait for one particular port.
pub(super) const PORT_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The longest label of a DNS name.
const MAX_NAME_BYTES: usize = 63;

/// A node that the test has added.
pub(super) struct Server {
    pub id: NodeId,
    pub name: String,
    /// [`SERVER`], or for a client node the role of the test itself.
    role: &'static str,
    /// It is false for a node that has only been declared.
    has_code: Cell<bool>,
    /// The main task of the incarnation owns it.
    mailbox: RefCell<Weak<Mailbox>>,
    last_lines: RefCell<VecDeque<String>>,
}

impl Server {
    pub(super) fn is_up(&self) -> bool {
        control::incarnation(self.id).is_some()
    }

    /// The calls of the running incarnation, or `None` if the node is down.
    pub(super) async fn mailbox(&self) -> Option<Rc<Mailbox>> {
        // A node that has just booted may not have had its first poll.
        await_condition(PORT_TIMEOUT, || !self.is_up() || self.mailbox.borrow().strong_count() > 0).await;
        self.mailbox.borrow().upgrade()
    }

    pub(super) async fn await_port(&self, port: u16) -> Result<(), String> {
        if await_condition(PORT_TIMEOUT, || control::open_ports(self.id).contains(&port)).await {
            return Ok(());
        }
        let open = control::open_ports(self.id);
        Err(format!("expected `{}` to open port {port} within {PORT_TIMEOUT:?}, found the ports {open:?}", self.name))
    }

    fn keep_line(&self, line: &str) {
        let mut lines = self.last_lines.borrow_mut();
        if !line.is_empty() && line != BANNER {
            lines.push_back(labelled(history::now_ns(), &self.name, line));
        }
        if lines.len() > LAST_LINES {
            lines.pop_front();
        }
    }
}

/// Polls a condition until it holds or the time is up. Returns whether it holds.
pub(super) async fn await_condition(timeout: Duration, holds: impl Fn() -> bool) -> bool {
    let deadline = time::now() + timeout;
    while !holds() && time::now() < deadline {
        time::sleep(POLL_INTERVAL).await;
    }
    holds()
}

fn is_down_or_listening(node: NodeId) -> bool {
    control::incarnation(node).is_none() || !control::open_ports(node).is_empty()
}

/// Checks that the name of a new node is a valid host name, and has no other meaning as the target of a fault.
fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !name.starts_with(|c: char| c.is_ascii_lowercase())
        || !name.chars().all(is_allowed)
        || name.len() > MAX_NAME_BYTES
    {
        return Err(format!("expected a host name of lowercase letters, digits and hyphens, found `{name}`"));
    }
    if TARGET_KEYWORDS.contains(&name) || [NAME, TEST_NODE, "localhost"].contains(&name) {
        return Err(format!("the name `{name}` is reserved; choose another"));
    }
    Ok(())
}

impl TestCluster {
    pub(super) fn server(&self, name: &str) -> Result<Rc<Server>, String> {
        let found = self.servers.borrow().iter().find(|server| server.name == name).cloned();
        found.ok_or(format!("expected a node that the test has added, found `{name}`"))
    }

    /// The nodes that may open ports, which are all but the clients.
    pub(super) fn server_ids(&self) -> Vec<NodeId> {
        self.servers.borrow().iter().filter(|server| server.role == SERVER).map(|server| server.id).collect()
    }

    pub(super) fn client_ids(&self) -> Vec<NodeId> {
        self.servers.borrow().iter().filter(|server| server.role != SERVER).map(|server| server.id).collect()
    }

    /// Adds nodes and then boots them together, so that all their names resolve before the first one starts.
    pub(super) async fn add_nodes(self: &Rc<Self>, nodes: Vec<(String, Code)>) -> Result<(), String> {
        let mut added: Vec<(Rc<Server>, Code)> = Vec::new();
        for (name, code) in nodes {
            let is_repeated = added.iter().any(|(server, _)| server.name == name);
            let server = match self.server(&name) {
                Ok(declared) if !declared.has_code.get() && !is_repeated => declared,
                _ => self.add_node(name, SERVER).await?,
            };
            added.push((server, code));
        }
        self.start(added).await;
        Ok(())
    }

    /// Adds and boots a client node. It opens no port, so there is nothing to wait for.
    pub(super) async fn add_client(self: &Rc<Self>, name: String, code: Code) -> Result<(), String> {
        let client = self.add_node(name, NAME).await?;
        let cluster = self.clone();
        between_steps(move |control| cluster.start_node(control, client, code)).await;
        Ok(())
    }

    pub(super) async fn add_node(self: &Rc<Self>, name: String, role: &'static str) -> Result<Rc<Server>, String> {
        check_name(&name)?;
        if self.active_draws.borrow().values().any(|draws| *draws == Draws::OnListedNodes) {
            let problem = "a swarm that lists its nodes is active, and could not exempt a new one";
            return Err(format!("{problem}; add or `declare` `{name}` before the swarm"));
        }

        let cluster = self.clone();
        between_steps(move |control| {
            if cluster.server(&name).is_ok() {
                return Err(format!("a node named `{name}` already exists; choose another name"));
            }
            let id = control.add_node(&name, role);
            let server = Rc::new(Server {
                id,
                name,
                role,
                has_code: Cell::new(false),
                mailbox: RefCell::default(),
                last_lines: RefCell::default(),
            });
            cluster.servers.borrow_mut().push(server.clone());
            Ok(server)
        })
        .await
    }

    /// Boots nodes with their code, now and after each fault.
    pub(super) async fn start(self: &Rc<Self>, nodes: Vec<(Rc<Server>, Code)>) {
        let cluster = self.clone();
        self.apply_and_wait(move |control| {
            for (server, code) in nodes {
                cluster.clone().start_node(control, server, code);
            }
        })
        .await;
    }

    fn start_node(self: Rc<Self>, control: &Control<'_>, server: Rc<Server>, code: Code) {
        let id = server.id;
        let is_first_boot = !server.has_code.replace(true);
        // A real server relies on a real file system, and is not the code under test.
        let default_model = code.command.as_ref().map(|_| FileSystem::Ext4);
        if is_first_boot && let Some(model) = self.file_system.get().or(default_model) {
            control.format(id, model);
        }
        let program = self.program(code);
        // The closure is called at each boot, and returns the main task of that incarnation.
        control.start(id, Rc::new(move || Box::pin(self.clone().run_node(server.clone(), program.clone()))));
    }

    /// The main task of one incarnation of a node.
    async fn run_node(self: Rc<Self>, server: Rc<Server>, program: Program) {
        // A node can emit events and record operations, so its requests must be answered too.
        let mailbox = Rc::<Mailbox>::default();
        server.mailbox.replace(Rc::downgrade(&mailbox));
        self.serve_node(Rc::downgrade(&mailbox));
        program.serve_watched(move |line, _| server.keep_line(line)).await;
    }

    /// The program that a node runs. A command is started through `env`, which searches the `PATH` of the test.
    pub(super) fn program(&self, Code { command, args, env, directory }: Code) -> Program {
        let bare = match command {
            Some(command) => Program::new(ENV).arg(command),
            None => Program::new(&self.params.target),
        };
        let mut program = equip(bare.args(args), &self.params);
        for (name, value) in env {
            program = program.env(&name, value);
        }
        match directory {
            Some(directory) => program.current_dir(&directory),
            None => program,
        }
    }

    pub(super) async fn boot(&self, name: &str) -> Result<(), String> {
        let server = self.server(name)?;
        if !server.has_code.get() {
            return Err(format!(
                "expected `{name}` to have code, but it is only declared; add it with `Cluster::node`"
            ));
        }
        let node = server.id;
        let was_down = self.apply_and_wait(move |control| control.boot(node)).await;
        if was_down {
            return Ok(());
        }
        Err(format!("expected `{name}` to be down, but it is running; crash or kill it first"))
    }

    /// Performs `work` between two steps of the simulation. Then it waits for the nodes that the work has booted to
    /// open a port, so that the test can use them in its next statement.
    pub(super) async fn apply_and_wait<T: 'static>(&self, work: impl FnOnce(&Control<'_>) -> T + 'static) -> T {
        let nodes = self.server_ids();
        let incarnations: BTreeMap<_, _> = nodes.iter().map(|&node| (node, control::incarnation(node))).collect();
        let result = between_steps(work).await;

        // A node whose incarnation has changed has either booted or gone down.
        let changed: Vec<NodeId> =
            nodes.into_iter().filter(|node| control::incarnation(*node) != incarnations[node]).collect();
        await_condition(START_TIMEOUT, || changed.iter().copied().all(is_down_or_listening)).await;
        result
    }

    /// The last lines of each node that has printed any, to be appended to an explanation.
    pub(in crate::test) fn last_output(&self) -> String {
        let mut text = String::new();
        for server in self.servers.borrow().iter().filter(|server| !server.last_lines.borrow().is_empty()) {
            text += &format!("\nthe last output of {}:", server.name);
            text.extend(server.last_lines.borrow().iter().map(|line| format!("\n  {line}")));
        }
        text
    }
}
