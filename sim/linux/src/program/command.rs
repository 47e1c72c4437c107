//! Starting a program on a node.

use std::future::pending;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use libc::{SIGKILL, SIGTERM};
use platform::loader::LoadError;
use seedbed_core::api::{event, node, time};
use seedbed_core::base::Failure;
use seedbed_core::trace::OutputStream;
use seedbed_core::world::{self, Crash};

use super::Executables;
use super::executable::file_name;
use crate::abi::INIT;
use crate::abi::signal::{SigInfo, set_of};
use crate::exec;
use crate::machine::files::Root;
use crate::monitor::{assertions, failures};
use crate::paths::commands;
use crate::process::{ExitStatus, Process, Spawn};

/// The time after which a server that `kill_process` has ended is started again, as with the default of systemd.
const RESTART_DELAY: Duration = Duration::from_millis(100);

/// A [note](seedbed_core::api::event::note) that the fault `kill_process` has ended the server of a node. The node
/// stays up, but the next server begins without what this one had in its memory.
#[derive(Clone, Copy, Debug)]
pub struct MainProcessKilled;

/// A command line with its environment, like [`std::process::Command`]. Nothing is inherited from the simulator.
#[derive(Clone, Debug)]
#[must_use = "nothing runs before `serve` or `spawn`"]
pub struct Program(Spawn);

impl Program {
    /// The executable with this [name](super::Executable::name), or at this absolute path.
    pub fn new(executable: impl AsRef<Path>) -> Program {
        let path = executable.as_ref().to_owned();
        Program(Spawn { name: file_name(&path), path, cpus: 2, is_read: true, ..Spawn::default() })
            .env(assertions::VARIABLE, assertions::PATH)
            .env("PATH", commands::PATH)
    }

    /// Adds an argument.
    pub fn arg(self, arg: impl ToString) -> Program {
        self.args([arg])
    }

    /// Adds arguments.
    pub fn args(mut self, args: impl IntoIterator<Item: ToString>) -> Program {
        self.0.args.extend(args.into_iter().map(|arg| arg.to_string()));
        self
    }

    /// Sets a variable of the environment, which otherwise has only `PATH`, the variable for
    /// [assertions](super#assertions), and those that hide the features of [the processor](super#the-processor).
    pub fn env(mut self, name: &str, value: impl ToString) -> Program {
        self.0.env.retain(|variable| variable.split_once('=').is_none_or(|(known, _)| known != name));
        self.0.env.push(format!("{name}={}", value.to_string()));
        self
    }

    /// As [`env`](Program::env), for a value that must not be saved. From now on the trace and the failures of the run
    /// show `${NAME}` in its place, unless it is shorter than six bytes. An encoded or partial value is not recognized,
    /// and the raw bytes of messages are not masked.
    ///
    /// # Panics
    ///
    /// Outside of a run.
    pub fn secret_env(self, name: &str, value: &str) -> Program {
        world::with(|world| world.kernel.secrets.add(name, value));
        self.env(name, value)
    }

    /// Lets the program read a folder or a file of the real machine, at the absolute path `at`. A write there fails
    /// with `EROFS`. Files have their real modification times, and a symbolic link looks like what it leads to. If the
    /// executable is in a mounted folder, `/proc/self/exe` names it there.
    ///
    /// A relative `folder` begins at the working directory of the command or the test that makes the run.
    pub fn mount(mut self, folder: impl Into<PathBuf>, at: &str) -> Program {
        self.0.mounts.push((folder.into(), at.to_owned()));
        self
    }

    /// Lets the program read and change a folder of the real machine, at the same absolute path. Each file and folder
    /// in it is copied to the node's disk when the program first names it, so the machine's own never change.
    ///
    /// A copy is durable at once. It has the mode 644 or 755 and its real modification time, and a link becomes what it
    /// leads to.
    pub fn overlay(mut self, folder: impl Into<PathBuf>) -> Program {
        self.0.overlays.push(folder.into());
        self
    }

    /// Sets the working directory, which must exist. The default is `/`.
    pub fn current_dir(mut self, path: &str) -> Program {
        self.0.directory = Some(path.to_owned());
        self
    }

    /// Lets the program read this text at the absolute path `at`. The file is not on the disk, so no fault acts on it.
    /// A write fails with `EROFS`. The directories above it exist. A text that begins with `#!` is executable.
    pub fn file(mut self, at: &str, text: impl ToString) -> Program {
        self.0.files.push((at.to_owned(), text.to_string()));
        self
    }

    /// Lets other nodes reach a port that the program binds on loopback: it is bound on `0.0.0.0` or `::` instead.
    pub fn publish(mut self, port: u16) -> Program {
        self.0.published.push(port);
        self
    }

    /// Sets the number of processors that the program sees, and so the size of most thread pools. The default is 2.
    ///
    /// # Panics
    ///
    /// Unless it is from 1 to 64.
    pub fn cpus(mut self, cpus: usize) -> Program {
        assert!((1..=64).contains(&cpus), "a program has 1 to 64 processors, found {cpus}");
        self.0.cpus = cpus;
        self
    }

    /// Fails the run with `livelock:NAME` once a thread has spun for this much virtual time while no thread of the
    /// program has made progress or waited for a timer.
    ///
    /// By default a thread may [poll](super#polling) for ever, and only the checks of liveness judge the system. Use
    /// this for a program that is its own workload, such as a test.
    pub fn livelock_after(mut self, span: Duration) -> Program {
        self.0.livelock = Some(span);
        self
    }

    /// Names a cause for which a server exits. If its last lines of output contain `text`, the signature of the failure
    /// is `program:NAME:exit-CODE:CAUSE`. A scenario can then expect this exit, and no other with the same code.
    ///
    /// ```
    /// let server = seedbed::program::Program::new("server").exit_cause("bad-log", "cannot read the log");
    /// ```
    pub fn exit_cause(mut self, cause: &str, text: &str) -> Program {
        self.0.causes.push((text.to_owned(), cause.to_owned()));
        self
    }

    /// Lets the program panic. By default the [panic](super#panics) of any thread or task fails the node, even if the
    /// program would catch it.
    ///
    /// Use it for a program that judges its panics itself, as an executable of libtest does. A panic is then only
    /// output, and what follows decides: the exit code 101, an abort, or nothing. Likewise, a child process that
    /// aborts or faults is left to its parent.
    pub fn allow_panics(mut self) -> Program {
        self.0.allows_panics = true;
        self
    }

    /// Leaves every end of the program to the caller of [`Child::wait`], also an abort or a fault of its main process.
    /// It implies [`allow_panics`](Program::allow_panics). Use it for a tool that is not under test.
    pub fn allow_crashes(mut self) -> Program {
        self.0.allows_crashes = true;
        self.allow_panics()
    }

    /// Lets a supervisor start the server again 100 ms after it has exited, with any code, as systemd's
    /// `Restart=always` does. The node keeps its page cache, as after a kill. A panic, an abort or a fatal signal still
    /// fails the run.
    ///
    /// Use it for a server that is designed to exit on an error, such as a failed sync. The counter `exit.restarted`
    /// has the number of such restarts.
    pub fn restart_on_exit(mut self) -> Program {
        self.0.restarts_on_exit = true;
        self
    }

    /// Chooses whether standard output is a terminal or a pipe. Standard error is always a pipe.
    ///
    /// The C library, Python and Perl write each line to a terminal at once, and collect kilobytes for a pipe. A
    /// [watcher](Child::watch) would see a line from such a buffer late or never. So the default is a terminal for
    /// [`serve`](Program::serve) and [`serve_watched`](Program::serve_watched), and otherwise a pipe.
    pub fn terminal(mut self, is_terminal: bool) -> Program {
        self.0.has_terminal = Some(is_terminal);
        self
    }

    /// Runs the program as the server of the calling node, with an empty standard input. It never returns.
    ///
    /// The fault `terminate` sends it `SIGTERM`. If it then exits with code 0 or 143, or dies of that signal, the
    /// node is down as after a kill. Any other end fails the node as a panic does, with the signature
    /// `program:NAME:exit-CODE` or `program:NAME:SIGNAL`, and with the last lines of its output. See also
    /// [`restart_on_exit`](Program::restart_on_exit).
    ///
    /// The server must stay in the foreground, as in a container. If it leaves other processes after `terminate`, those
    /// get `SIGTERM` too. If it ends because of the fault `kill_process`, it is started again after 100 ms, beside the
    /// orphans that it has left.
    pub async fn serve(self) {
        self.serve_watched(|_, _| {}).await;
    }

    /// As [`serve`](Program::serve), with a function that [watches](Child::watch) the output.
    pub async fn serve_watched(mut self, watcher: impl Fn(&str, OutputStream) + 'static) {
        self.0.is_read = false;
        let talk = async |child: &mut Child| {
            child.watch(watcher);
            child.close_stdin();
        };
        self.serve_piped(talk).await;
    }

    /// As [`serve`](Program::serve), for a server that speaks over standard input and output. `talk` must return when
    /// [`Child::next_line`] has no more lines. Those lines are messages, and not output in the trace.
    pub async fn serve_piped(mut self, talk: impl AsyncFnOnce(&mut Child)) {
        self.0.is_server = true;
        let mut child = self.spawn();
        talk(&mut child).await;
        child.supervise().await;
        pending().await
    }

    /// Starts the program on the calling node. If it cannot be loaded, the run fails with `program:NAME:cannot-load`.
    ///
    /// # Panics
    ///
    /// Outside of a node's task.
    pub fn spawn(mut self) -> Child {
        if !world::with(|world| world.kernel.current.alive) {
            return Child(None);
        }
        let Executables { mut paths, directory, root, unread, modified, links, runnable } = Executables::provided();
        let name = self.0.name.clone();
        let declared = paths.remove(&*self.0.path.to_string_lossy());
        let path = declared.or_else(|| Some(self.0.path.clone()).filter(|path| path.is_absolute()));
        let undeclared = || format!("no executable is named `{name}`: declare it with `executable` in `describe`");
        let process = path.ok_or_else(|| LoadError::Program(undeclared())).and_then(|path| {
            (self.0.path, self.0.root) = (path, Root { folder: root, directory, unread, modified, links, runnable });
            exec::spawn(self.0)
        });
        Child(process.map_err(|why| fail_to_load(&name, why)).ok())
    }
}

fn fail_to_load(name: &str, why: LoadError) {
    if let LoadError::Machine(why) = why {
        return world::fail_machine(why);
    }
    let text = format!("{} cannot start {name}: {why}", node::this().name());
    world::with(|world| world.fail(Failure::new(format!("program:{name}:cannot-load"), world.kernel.now, text)));
}

/// A running program. Dropping it kills the process and all its descendants, as does a crash of its node.
///
/// A panic, a fault or an abort of the program fails its node, as for a server. Its exit code is left to the caller.
#[must_use = "dropping it kills the process"]
pub struct Child(Option<Rc<Process>>);

impl Child {
    /// Writes a line to standard input, and adds the line break. It never blocks.
    pub fn write_line(&mut self, line: &str) {
        if let Some(process) = &self.0
            && let Some(input) = &*process.tree.input.borrow()
        {
            input.push(&[line.as_bytes(), b"\n"].concat());
        }
    }

    /// Calls a function with each further line of output, without its colours, and with the stream that has it.
    /// The call happens inside of the program's `write`. So a fault that it triggers comes before the thread's
    /// next step, and an operation that it records begins before its request is sent.
    ///
    /// The JSON lines of `setup_complete` and `send_event` of [Antithesis' SDK](super#assertions) come too, as if they
    /// were of standard error.
    pub fn watch(&mut self, watcher: impl Fn(&str, OutputStream) + 'static) {
        if let Some(process) = &self.0 {
            process.tree.console.watcher.replace(Some(Rc::new(watcher)));
        }
    }

    /// Closes standard input.
    pub fn close_stdin(&mut self) {
        if let Some(process) = &self.0 {
            process.tree.input.take();
        }
    }

    /// The next line of standard output, without its line break; `None` once the program has ended, and no
    /// descendant has its standard output open. Cancel-safe. A line that has no end after 16 MiB is cut.
    pub async fn next_line(&mut self) -> Option<String> {
        self.process().await.next_line().await
    }

    /// Waits for the end, and returns the exit code, or 128 plus the number of the signal. Cancel-safe.
    pub async fn wait(&mut self) -> i32 {
        match self.process().await.ended().await {
            ExitStatus::Exited(code) => code.into(),
            ExitStatus::Signaled(signal) => 128 + signal,
        }
    }

    /// Sends a signal.
    ///
    /// # Panics
    ///
    /// Unless its number is from 1 to 64.
    pub fn signal(&self, signal: i32) {
        assert!((1..=64).contains(&signal), "a signal has a number from 1 to 64, found {signal}");
        if let Some(process) = &self.0 {
            process.send(SigInfo::from_process(signal, libc::SI_USER, INIT));
        }
    }

    /// Acts as the service manager of a server, until its node is down.
    async fn supervise(&mut self) {
        while let Some(main) = self.0.clone() {
            let (status, tree) = (main.ended().await, &main.tree);
            let sent = tree.sent_by_faults.take();
            // A shell passes on the signal that has ended its child as an exit code.
            let is_due_to = |signal: i32| {
                sent & set_of(signal) != 0
                    && [ExitStatus::Signaled(signal), ExitStatus::Exited(128 + signal as u8)].contains(&status)
            };
            if sent & set_of(SIGTERM) != 0
                && (status == ExitStatus::Exited(0) || is_due_to(SIGTERM) || is_due_to(SIGKILL))
            {
                tree.terminate().await;
                return world::crash(&[node::this()], Crash::Process);
            } else if !is_due_to(SIGKILL) {
                return failures::fail_ended(&main, status);
            } else if tree.program.is_read {
                // Whoever talks to it must begin again too.
                let why = format!("{} was killed", main.name());
                return world::with(|world| world.restart_later(world.kernel.here(), why));
            }
            event::note(MainProcessKilled);
            time::sleep(RESTART_DELAY).await;
            self.0 = exec::start_main(tree).map_err(|why| fail_to_load(&tree.program.name, why)).ok();
            self.close_stdin();
        }
    }

    /// Without a process the run has failed, or the node has crashed.
    async fn process(&self) -> &Process {
        if let Some(process) = &self.0 { process } else { pending().await }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if let Some(process) = &self.0 {
            // The watcher must not get half a line.
            process.tree.console.watcher.take();
            process.tree.kill();
        }
    }
}

impl std::fmt::Debug for Child {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Child").finish_non_exhaustive()
    }
}
