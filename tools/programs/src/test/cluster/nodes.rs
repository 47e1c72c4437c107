//! The nodes of a cluster test.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use seedbed::control::{self, Control, between_steps};
use seedbed::system::TARGET_KEYWORDS;
use seedbed::{NodeId, time};
use seedbed_linux::program::Program;
use toolchains::test::NAME;

use super::protocol::Code;
use super::{SERVER, TestCluster};
use crate::test::{ENV, equip};

/// How many lines of each node the report of a failure shows.
const LAST_LINES: usize = 5;

/// What libtest prints before it reaches the function of a node.
const BANNER: &str = "running 1 test";

/// How long a request waits for the nodes that it has booted to open a port. Not every node has one.
const START_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a test can wait for one particular port.
const PORT_TIMEOUT: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(1);

/// A node that the test has added.
pub(super) struct Server {
    pub id: NodeId,
    name: String,
    last_lines: RefCell<VecDeque<String>>,
}

impl Server {
    pub(super) fn is_up(&self) -> bool {
        control::incarnation(self.id).is_some()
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
            lines.push_back(line.to_owned());
        }
        if lines.len() > LAST_LINES {
            lines.pop_front();
        }
    }
}

/// Returns whether a condition has come to hold in time.
async fn await_condition(timeout: Duration, holds: impl Fn() -> bool) -> bool {
    let deadline = time::now() + timeout;
    while !holds() && time::now() < deadline {
        time::sleep(POLL).await;
    }
    holds()
}

impl TestCluster {
    pub(super) fn server(&self, name: &str) -> Result<Rc<Server>, String> {
        let found = self.servers.borrow().iter().find(|server| server.name == name).cloned();
        found.ok_or(format!("expected a node that the test has added, found `{name}`"))
    }

    /// All names resolve before the first of these nodes boots.
    pub(super) async fn add_nodes(self: &Rc<Self>, nodes: Vec<(String, Code)>) -> Result<(), String> {
        let mut added = Vec::new();
        for (name, code) in nodes {
            added.push((self.add_node(name).await?, code));
        }
        self.start(added).await;
        Ok(())
    }

    async fn add_node(self: &Rc<Self>, name: String) -> Result<Rc<Server>, String> {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !name.starts_with(|c: char| c.is_ascii_lowercase()) || !name.chars().all(is_allowed) || name.len() > 63 {
            return Err(format!("expected a host name of lowercase letters, digits and hyphens, found `{name}`"));
        }
        if TARGET_KEYWORDS.contains(&name.as_str()) || [NAME, "test-0", "localhost"].contains(&name.as_str()) {
            return Err(format!("the name `{name}` is reserved; choose another"));
        }

        let cluster = self.clone();
        let server = between_steps(move |control| {
            if cluster.server(&name).is_ok() {
                return Err(format!("a node named `{name}` already exists; choose another name"));
            }
            let server = Rc::new(Server { id: control.add_node(&name, SERVER), name, last_lines: RefCell::default() });
            cluster.servers.borrow_mut().push(server.clone());
            Ok(server)
        });
        server.await
    }

    /// Boots nodes with their code, now and after each fault.
    pub(super) async fn start(self: &Rc<Self>, nodes: Vec<(Rc<Server>, Code)>) {
        let cluster = self.clone();
        self.change(move |control| {
            for (server, code) in nodes {
                let program = cluster.program(code);
                let cluster = cluster.clone();
                control.start(
                    server.id,
                    Rc::new(move || Box::pin(cluster.clone().run_node(server.clone(), program.clone()))),
                );
            }
        })
        .await;
    }

    async fn run_node(self: Rc<Self>, server: Rc<Server>, program: Program) {
        self.serve();
        program.serve_watched(move |line, _| server.keep_line(line)).await
    }

    fn program(&self, Code { command, args, env, directory }: Code) -> Program {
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
        let node = self.server(name)?.id;
        if self.change(move |control| control.boot(node)).await {
            return Ok(());
        }
        Err(format!("expected `{name}` to be down, but it is running; crash or kill it first"))
    }

    /// Does some work between two steps, and then waits for the nodes that it has booted to open a port. The test can
    /// thus use them in its next statement.
    pub(super) async fn change<T: 'static>(&self, work: impl FnOnce(&Control<'_>) -> T + 'static) -> T {
        let mut nodes = Vec::from_iter(self.servers.borrow().iter().map(|it| (it.id, control::incarnation(it.id))));
        let result = between_steps(work).await;
        nodes.retain(|(node, before)| control::incarnation(*node) != *before);
        let is_settled = |node| control::incarnation(node).is_none() || !control::open_ports(node).is_empty();
        await_condition(START_TIMEOUT, || nodes.iter().all(|(node, _)| is_settled(*node))).await;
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
