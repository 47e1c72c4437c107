//! Tests that run `dst` as a real process with worker processes, and their shared helpers.
//!
//! Most use the system of the example `misbehaving`, which hangs, aborts or leaks with chosen seeds. Whatever one seed
//! does, the sweep must name it, report the results of all other seeds, and leave no process behind.

#![cfg(target_os = "linux")]

mod analysis;
mod clusters;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod code_coverage;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod compose;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod concurrency;
mod deaths;
mod determinism;
mod endings;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod explain;
mod forks;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod grpc;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod host;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod images;
mod interruption;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod isolation;
mod kept;
mod limits;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod moments;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod outputs;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod pairs;
mod panics;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod payments;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod points;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod programs;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod races;
mod resumption;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod retest;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod saved;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod secrets;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod shipping;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod spin_loops;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod start;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod test;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod test_go;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod test_host;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod test_profiles;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod test_rows;
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod test_search;
mod throughput;
mod trends;

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Once};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use e2e::{Ended, Project, example};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The variable with a mode in which the workers themselves misbehave. `misbehaving.rs` lists the modes.
const WORKER_MODE: &str = "MISBEHAVING_WORKER";

/// The copy of a file with this name in a bundle, a store or the directory of a sweep.
fn copy_in(directory: &Path, name: &str) -> Option<PathBuf> {
    let entries = fs::read_dir(directory.join("files")).unwrap();
    entries.map(|entry| entry.unwrap().path().join(name)).find(|copy| copy.exists())
}

/// The path of the `dst` that has the misbehaving system.
pub(crate) fn program() -> PathBuf {
    example("misbehaving")
}

/// An empty project for that `dst`.
fn misbehaving() -> Project {
    reset_signals_of_children();
    // The empty mode means ordinary workers. Without the variable, no run would stop its worker.
    Project::new(program()).with_env(WORKER_MODE, "")
}

/// A project with a scenario `NAME.toml` for each pair of a name and the parameters of its system.
fn scenarios(all: &[(&str, &str)]) -> Project {
    let project = misbehaving();
    for (name, params) in all {
        let text = format!(
            "[system]\nname = \"misbehaving\"\n{params}\n[run]\nmain = \"2s\"\n[[workload]]\nname = \"mixed\"\n"
        );
        project.write(format!("{name}.toml"), text);
    }
    project
}

/// Sweeps all scenarios of a project, with flags such as `--seeds 7`.
#[track_caller]
fn sweep(project: &Project, flags: &str) -> Ended {
    project.dst(&format!("sweep . {flags}"))
}

/// A command in which a shell script starts `dst`, with `exec "$0" "$@"`.
fn through_shell(project: &Project, script: &str, line: &str) -> Command {
    let mut shell = project.command_of("sh", "-c");
    shell.arg(script).arg(program()).args(line.split_whitespace());
    shell
}

/// A command that is still running.
struct Running {
    /// Its command line, for the message of a failed assertion.
    command: String,
    child: Child,
    /// The thread that collects its standard output.
    out: JoinHandle<String>,
    /// The lines of its standard error, as they arrive.
    err: Receiver<String>,
    /// The lines that have already been taken from `err`.
    received: Vec<String>,
    /// The process ids of its workers, at the end of the last wait.
    workers: BTreeSet<i32>,
}

/// Starts a command of `dst` in the background, such as `replay s.toml 1`.
fn start(project: &Project, line: &str) -> Running {
    Running::start(&mut project.command(line))
}

/// Like [`start`], for a command that a test will stop with `SIGSTOP`. It gets a process group of its own.
///
/// Linux sends `SIGHUP` to a whole group that becomes orphaned while one of its members is stopped; see _exit(2).
/// Without a shell with job control, that happens to the group of the tests whenever a supervised command exits.
fn start_stoppable(project: &Project, line: &str) -> Running {
    Running::start(project.command(line).process_group(0))
}

/// Gives the children of this process the default actions of the signals that the tests send or provoke.
///
/// A child inherits an ignored signal, as from nohup(1) or a shell's `&`, but not a handler. So each signal that this
/// process ignores gets a handler without an effect.
fn reset_signals_of_children() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
        let ignored = u64::from_str_radix(mask.trim(), 16).unwrap();
        for signal in [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM, Signal::SIGXCPU] {
            let bit = 1u64 << (signal as i32 - 1);
            if ignored & bit != 0 {
                signal_hook::flag::register(signal as i32, Arc::default()).unwrap();
            }
        }
    });
}

/// Calls `attempt` with longer and longer values for `--timeout`, until it returns a value.
///
/// A test of a hang takes as long as its limit, so the limit should be short. But a program must get to its hang within
/// the limit, and how long that takes depends on the host.
#[track_caller]
fn with_enough_time<T>(attempt: impl FnMut(&str) -> Option<T>) -> T {
    ["200ms", "1s", "5s", "25s"].into_iter().find_map(attempt).expect("no limit was long enough")
}

impl Running {
    /// Starts a command that a [`Project`] has made.
    fn start(command: &mut Command) -> Running {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

        // A thread drains each pipe, so that the command never blocks on its output.
        let mut stdout = child.stdout.take().unwrap();
        let stderr = child.stderr.take().unwrap();
        let out = thread::spawn(move || {
            let mut text = String::new();
            stdout.read_to_string(&mut text).unwrap();
            text
        });
        let (lines, err) = mpsc::channel();
        thread::spawn(move || {
            BufReader::new(stderr).lines().map_while(Result::ok).try_for_each(|line| lines.send(line))
        });
        Running { command: format!("{command:?}"), child, out, err, received: Vec::new(), workers: BTreeSet::new() }
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id() as i32)
    }

    /// Waits for a line on stderr, and notes which workers there are then.
    fn wait_for(&mut self, text: &str) {
        self.wait_for_line(text);
        self.workers = children(self.pid().as_raw());
        assert!(!self.workers.is_empty());
    }

    fn wait_for_line(&mut self, text: &str) {
        loop {
            let line = self.err.recv().unwrap_or_else(|_| panic!("expected `{text}` in {:?}", self.received));
            let found = line.contains(text);
            self.received.push(line);
            if found {
                break;
            }
        }
    }

    /// Waits until a worker has made several further runs, each of which has a thread of its own.
    #[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
    fn wait_for_runs(&self) {
        let mut threads = BTreeSet::new();
        loop {
            assert!(is_alive(self.pid().as_raw()), "the command has ended: {:?}", Vec::from_iter(self.err.iter()));
            for worker in children(self.pid().as_raw()) {
                let tasks = fs::read_dir(format!("/proc/{worker}/task")).into_iter().flatten().flatten();
                threads.extend(tasks.map(|task| (worker, task.file_name())));
                if threads.iter().filter(|(process, _)| *process == worker).count() >= 15 {
                    return;
                }
            }
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until a run has stopped its worker, and returns that process.
    fn wait_for_stop(&mut self) -> Pid {
        loop {
            assert!(is_alive(self.pid().as_raw()), "no worker has stopped: {:?}", Vec::from_iter(self.err.iter()));
            self.workers = children(self.pid().as_raw());
            if let Some(worker) = self.workers.iter().find(|worker| state(**worker) == Some('T')) {
                return Pid::from_raw(*worker);
            }
            thread::sleep(Duration::from_millis(5));
        }
    }

    fn signal(&self, signal: Signal) {
        kill(self.pid(), signal).unwrap();
    }

    /// Waits for the command to exit, and asserts that its workers do not outlive it.
    fn end(mut self) -> Ended {
        let status = self.child.wait().unwrap();
        self.received.extend(self.err.iter());

        // Workers end with their parent, but a parent that was killed has not waited for them.
        let deadline = Instant::now() + Duration::from_secs(60);
        while self.workers.iter().any(|worker| is_alive(*worker)) {
            assert!(Instant::now() < deadline, "workers are left over");
            thread::sleep(Duration::from_millis(10));
        }
        let err = self.received.into_iter().map(|line| line + "\n").collect();
        Ended { command: self.command, status, out: self.out.join().unwrap(), err }
    }
}

/// The processes that a process has started, according to proc_tid_children(5).
fn children(parent: i32) -> BTreeSet<i32> {
    // The process or any of its threads may exit meanwhile, so errors are ignored.
    let mut children = BTreeSet::new();
    let Ok(threads) = fs::read_dir(format!("/proc/{parent}/task")) else { return children };
    for thread in threads.flatten() {
        let list = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        children.extend(list.split_whitespace().map(|pid| pid.parse::<i32>().unwrap()));
    }
    children
}

/// Whether a process exists and is not a zombie.
fn is_alive(pid: i32) -> bool {
    state(pid).is_some_and(|state| state != 'Z')
}

/// The state of a process according to proc_pid_stat(5), such as `T` for stopped, or `None` if it is gone.
fn state(pid: i32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, after_name) = stat.rsplit_once(") ")?;
    after_name.chars().next()
}
