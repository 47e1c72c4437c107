//! Makes sure that no process which `dst test` has started outlives it.
//!
//! Cargo and build scripts may start daemons, which leave their process group and their session. And `dst` may be
//! killed, and then cannot clean up. So the command runs below a *supervisor*: another copy of this program, which
//! adopts all orphans of the command. When the command ends, or the supervisor's parent does, the supervisor kills
//! every process that is left.
//!
//! ```text
//! dst test ── supervisor ── dst test ─┬─ cargo
//!                                     └─ workers
//! ```
//!
//! A signal may reach any of the three, or all at once. Each passes it down as SIGTERM, which only asks for the
//! results.

use std::ffi::OsString;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{self, Child, Command, ExitStatus};
use std::{env, fs};

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{Pid, getpid, getppid, setpgid};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;

use super::build;
use super::stop::{self, CtrlC};

/// The hidden command of a supervisor. Its arguments are the id of its parent, a program, and the program's arguments.
const COMMAND: &str = "supervise";

/// Marks the copy of `dst test` that does the work. Its value is the name by which the user has started the program.
const SUPERVISED: &str = "DST_SUPERVISED";

/// The signal after which a supervisor kills its command.
const GIVE_UP: Signal = Signal::SIGUSR1;

/// Checks whether this process is a supervisor, or the outermost process of `dst test`. If so, it runs the supervised
/// command and exits with that command's exit code. In any other process the function just returns.
///
/// # Errors
///
/// If the host denies a call that supervision needs, or the command cannot be started.
pub(crate) fn intercept() -> Result<()> {
    let args: Vec<OsString> = env::args_os().collect();
    let status = match &args[..] {
        [_, command, parent, program, args @ ..] if command == COMMAND => {
            let parent = parent.to_str().and_then(|id| id.parse().ok()).context("expected a process ID")?;
            let mut command = Command::new(program);
            if let Some(name) = env::var_os(SUPERVISED) {
                command.arg0(name);
            }
            supervise(Pid::from_raw(parent), command.args(args))?
        }
        [name, command, ..] if command == "test" && env::var_os(SUPERVISED).is_none() => {
            let program = build::running()?;
            let mut supervisor = Command::new(&program);
            supervisor.arg(COMMAND).arg(getpid().to_string()).arg(program).args(&args[1..]).env(SUPERVISED, name);
            wait_for_supervisor(&mut supervisor)?
        }
        _ => return Ok(()),
    };
    // Death by a signal is reported as a shell reports it.
    process::exit(status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1))
}

fn id_of(child: &Child) -> Pid {
    Pid::from_raw(child.id() as i32)
}

/// Catches SIGCHLD and the signals that ask a process to end. A terminal signal that is ignored, as under nohup(1),
/// stays ignored.
fn signals() -> Result<Signals> {
    let from_terminal = [SIGINT, SIGHUP, SIGQUIT].into_iter().filter(|signal| !stop::is_ignored(*signal));
    Signals::new(from_terminal.chain([SIGTERM, SIGCHLD, GIVE_UP as i32])).context("cannot install signal handlers")
}

/// How the wait for a child has ended.
enum Waited {
    Ended(ExitStatus),
    Interrupted(i32),
}

/// Waits for a child, and asks it for its results at each signal. The wait ends early if `is_final` accepts a signal.
fn wait(child: &mut Child, signals: &mut Signals, mut is_final: impl FnMut(i32) -> bool) -> Result<Waited> {
    loop {
        for signal in signals.wait().filter(|signal| *signal != SIGCHLD) {
            if is_final(signal) {
                return Ok(Waited::Interrupted(signal));
            }
            kill(id_of(child), Signal::SIGTERM)?;
        }
        if let Some(status) = child.try_wait()? {
            return Ok(Waited::Ended(status));
        }
    }
}

/// Starts the supervisor and waits for it. After SIGQUIT or a second Ctrl-C, this process lets the supervisor clean up,
/// and then dies of that signal as usual.
fn wait_for_supervisor(supervisor: &mut Command) -> Result<ExitStatus> {
    let mut signals = signals()?;
    let mut child = supervisor.spawn().context("cannot start a copy of this program")?;
    let mut ctrl_c = CtrlC::default();
    match wait(&mut child, &mut signals, |signal| signal == SIGQUIT || (signal == SIGINT && ctrl_c.is_repeated()))? {
        Waited::Ended(status) => Ok(status),
        Waited::Interrupted(signal) => {
            kill(id_of(&child), GIVE_UP)?;
            let status = child.wait()?;
            signal_hook::low_level::emulate_default_handler(signal)?;
            Ok(status)
        }
    }
}

/// The body of a supervisor: runs the command until it ends or [`GIVE_UP`] arrives, and then kills all descendants.
fn supervise(parent: Pid, command: &mut Command) -> Result<ExitStatus> {
    let mut signals = signals()?;
    // Only Linux runs programs, so no other host gets here.
    #[cfg(target_os = "linux")]
    {
        use nix::sys::prctl;
        prctl::set_child_subreaper(true).context("the host denies prctl(PR_SET_CHILD_SUBREAPER)")?;
        prctl::set_pdeathsig(GIVE_UP).context("the host denies prctl(PR_SET_PDEATHSIG)")?;
    }
    // The parent-death signal is not sent if the parent had already exited when it was set; see prctl(2).
    anyhow::ensure!(getppid() == parent, "the process that requested this command has exited");
    let mut child = command.spawn().with_context(|| format!("cannot start `{}`", command.get_program().display()))?;
    // The command stays in the process group that has the terminal. The supervisor must survive a kill of that group.
    let waited = setpgid(getpid(), getpid())
        .context("the host denies setpgid")
        .and_then(|()| wait(&mut child, &mut signals, |signal| signal == GIVE_UP as i32));
    let _ = child.kill();
    kill_descendants();
    Ok(match waited? {
        Waited::Ended(status) => status,
        Waited::Interrupted(signal) => ExitStatus::from_raw(signal),
    })
}

/// Kills and reaps all descendants. This process is a subreaper and adopts the children of each killed process, so
/// every round kills one generation.
fn kill_descendants() {
    loop {
        let killed: Vec<Pid> = children().filter(|child| kill(*child, Signal::SIGKILL).is_ok()).collect();
        if killed.is_empty() {
            return;
        }
        for child in killed {
            let _ = waitpid(child, None);
        }
    }
}

/// The children of this process, according to proc_pid_stat(5).
fn children() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten();
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    ids.filter(|id| parent_of(*id) == Some(getpid())).map(Pid::from_raw)
}

/// The parent of a process, unless the process has disappeared.
fn parent_of(id: i32) -> Option<Pid> {
    let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    // The line is `PID (NAME) STATE PPID ...`, and NAME may contain any character.
    let (_, after_name) = stat.rsplit_once(") ")?;
    let parent = after_name.split(' ').nth(1)?;
    parent.parse().ok().map(Pid::from_raw)
}
