//! The real back end: systems as processes of this host, and their executables as programs in the simulator.
//!
//! The README's commands do not compile the back end, so all of these tests are ignored.
//!
//! | module | what |
//! |---|---|
//! | [`damage`] | servers that have lost data or have a full disk, and their replacement |
//! | [`formats`] | stored cluster files and data directories, their versions and their settings |
//! | [`kv`] | the client commands of `kv` |
//! | [`nodes`] | starting and stopping nodes, and what they refuse |
//! | [`programs`] | sweeps of the real executables |
//! | [`systems`] | the other example systems, and their clients |

mod damage;
mod formats;
mod kv;
mod nodes;
mod programs;
mod systems;

use std::collections::BTreeMap;
use std::fs::File;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use e2e::{Ended, Exit, Project, run};

use crate::one_build::target_directory;
use crate::root;

/// No cluster of these tests has more servers.
const PORTS: u16 = 20;

/// Builds the real executable of a system, and returns its path.
fn build(system: &str) -> PathBuf {
    run(Command::new(env!("CARGO")).args(["real", system, "help"]).current_dir(root())).expect_success();
    target_directory().join("real").join(system)
}

/// Returns the first of some ports that no other test uses. They lie below the ports that Linux picks by itself.
fn free_ports() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(21_000);
    let is_free = |first: &u16| (*first..first + PORTS).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    std::iter::repeat_with(|| NEXT.fetch_add(PORTS, Ordering::Relaxed)).find(is_free).unwrap()
}

#[track_caller]
fn wait_until(mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(600);
    while !holds() {
        assert!(Instant::now() < deadline, "it has not happened in ten minutes");
        sleep(Duration::from_millis(10));
    }
}

/// An initialised cluster in a temporary directory.
struct Cluster {
    project: Project,
    system: &'static str,
    first_port: u16,
}

impl Cluster {
    fn new(system: &'static str) -> Cluster {
        let project = Project::new(build(system));
        project.dst("init").expect(Exit::Passed);
        let first_port = free_ports();
        project.edit(format!("{system}.toml"), "first_port = 7100", &format!("first_port = {first_port}"));
        Cluster { project, system, first_port }
    }

    /// A cluster of `kv` with these lines in its `[system]` table.
    fn kv_with(settings: &str) -> Cluster {
        let project = Project::new(build("kv"));
        let first_port = free_ports();
        project.write("kv.toml", format!("name = 'test'\nfirst_port = {first_port}\n[system]\n{settings}\n"));
        project.dst("init").expect(Exit::Passed);
        Cluster { project, system: "kv", first_port }
    }

    /// Runs a command of the system's executable to its end.
    fn run(&self, line: &str) -> Ended {
        self.project.dst(line)
    }

    /// Starts a command, which writes to the files `NAME.out` and `NAME.log`.
    fn spawn(&self, name: &str, line: &str) -> Process {
        let file = |extension| File::create(self.project.path(format!("{name}.{extension}"))).unwrap();
        Process(self.project.command(line).stdout(file("out")).stderr(file("log")).spawn().unwrap())
    }

    fn log(&self, name: &str) -> String {
        self.project.read(format!("{name}.log"))
    }

    /// Starts a server, and waits until it listens.
    fn start(&self, node: &str) -> Process {
        let mut process = self.spawn(node, &format!("node {node}"));
        wait_until(|| {
            assert!(process.is_running(), "{}", self.log(node));
            self.log(node).contains("listening on")
        });
        process
    }

    /// The names of the servers, in alphabetical order.
    fn servers(&self) -> Vec<String> {
        let directories = self.project.path(format!("{}.data", self.system)).read_dir().unwrap();
        let mut names = Vec::from_iter(directories.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
        names.retain(|name| !name.starts_with("client-") && !name.contains(".replaced-"));
        names.sort();
        names
    }

    fn start_all(&self) -> Vec<Process> {
        self.servers().iter().map(|server| self.start(server)).collect()
    }

    /// The contents of all files in or below a directory of the project, by their paths within it.
    fn contents(&self, directory: &str) -> BTreeMap<String, Vec<u8>> {
        let paths = self.project.shell(&format!("cd {directory} && find . -type f")).out;
        let read = |path| std::fs::read(self.project.path(directory).join(path)).unwrap();
        paths.lines().map(|path| (path.to_owned(), read(path))).collect()
    }

    /// Removes a file or a directory below the data directory of the cluster.
    fn remove(&self, path: &str) {
        self.project.shell(&format!("rm -r {}.data/{path}", self.system));
    }
}

/// A process that is killed when it is dropped.
struct Process(Child);

impl Process {
    fn signal(&self, name: &str) {
        run(Command::new("sh").args(["-c", &format!("kill -{name} {}", self.0.id())])).expect_success();
    }

    fn is_running(&mut self) -> bool {
        self.0.try_wait().unwrap().is_none()
    }

    fn wait(&mut self) -> ExitStatus {
        wait_until(|| !self.is_running());
        self.0.wait().unwrap()
    }

    fn kill(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
