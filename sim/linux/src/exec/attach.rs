//! Runs a command of the user beside the program of a node, like `docker exec`.
//!
//! Input is fetched only when the command waits for it. That blocks the whole simulation, so virtual time stands still
//! while the user types.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::time;
use seedbed_core::base::Time;
use seedbed_core::programs::UserStreams;

use crate::abi::signal::SigInfo;
use crate::abi::{Fd, Result as CallResult};
use crate::fd::Object;
use crate::fd::attached::{Attached, Attachment};
use crate::process::{Awaited, Process, Spawn};

/// The bounds of the virtual time between two checks of what the command waits for.
const MIN_INTERVAL: Duration = Duration::from_micros(10);
const MAX_INTERVAL: Duration = Duration::from_millis(10);

/// How long the simulation continues after a line of input before it asks the user for more. A client that watches
/// both its input and a socket needs this time to receive the reply to that line.
const REPLY_TIME: Duration = Duration::from_millis(100);

/// As [`REPLY_TIME`], after input that does not end a line, such as a single key.
const KEYSTROKE_TIME: Duration = Duration::from_millis(1);

/// The time after which a command that neither ends nor waits for input is given up.
const TIME_LIMIT: Duration = Duration::from_secs(300);

seedbed_core::node_local! {
    /// The settings that a command inherits: those of the node's server, or else of its latest program.
    static INHERITED: RefCell<Option<Spawn>> = RefCell::default();
}

/// Notes a program that the running node starts.
pub(super) fn note_start(program: &Spawn) {
    INHERITED.with(|inherited| {
        let has_server = inherited.borrow().as_ref().is_some_and(|earlier| earlier.is_server);
        if program.is_server || !has_server {
            inherited.replace(Some(program.clone()));
        }
    });
}

/// Runs a command on the running node, and returns its exit status as a shell reports it.
///
/// Nothing tells this task when the command begins to wait for input. So it lets the simulation run for short
/// intervals, and examines the threads of the command after each.
pub(crate) async fn run(command: Vec<String>, user: Rc<dyn UserStreams>) -> Result<i32, String> {
    let attachment = Attachment::new(user);
    let main = start(command, &attachment)?;

    // The virtual time since the command last asked for input.
    let mut waited = Duration::ZERO;
    let mut reply_time = REPLY_TIME;
    while waited < TIME_LIMIT {
        let has_pressed_ctrl_c = attachment.with_user(|user| user.take_interrupt());
        if has_pressed_ctrl_c {
            for process in main.tree.processes() {
                process.send(SigInfo::from_init(libc::SIGINT));
            }
        }

        // The intervals double, so that a quick command is noticed soon, and a slow one needs few timers.
        let interval = waited.clamp(MIN_INTERVAL, MAX_INTERVAL);
        if let Ok(status) = time::timeout(interval, main.ended()).await {
            return Ok(status.shell_code());
        }
        waited += interval;

        let may_get_reply = waited < reply_time;
        if needs_input(&main, &attachment, may_get_reply) {
            waited = Duration::ZERO;
            // There is no input if Ctrl-C has interrupted the read. The next round then sends the signal.
            if let Some(input) = attachment.with_user(|user| user.read()) {
                let is_within_line = input.last().is_some_and(|byte| !b"\r\n".contains(byte));
                reply_time = if is_within_line { KEYSTROKE_TIME } else { REPLY_TIME };
                attachment.provide(input);
            }
        }
    }

    let limit = Time::new(TIME_LIMIT);
    Err(format!("the command did not end within {limit:#} of virtual time; it may be waiting for a fault or a client"))
}

/// Starts the command with the [inherited](INHERITED) settings, and with the user's standard streams.
fn start(command: Vec<String>, attachment: &Rc<Attachment>) -> Result<Rc<Process>, String> {
    let Some(inherited) = INHERITED.with(RefCell::take) else {
        return Err("the node has not started a program; choose another node, or a moment after its start".to_owned());
    };
    let mut program = Spawn {
        command,
        is_server: false,
        is_test: false,
        livelock: None,
        allows_panics: true,
        allows_crashes: true,
        ..inherited
    };
    if attachment.with_user(|user| user.terminal_size(0).is_some()) {
        // Few container images have a pager, and psql would lose its output to the missing one.
        program.env.extend(["TERM=xterm", "PAGER="].map(str::to_owned));
    }

    let main = super::spawn(program).map_err(|error| error.to_string())?;
    attach(&main, attachment).expect("a new process has its standard streams");
    Ok(main)
}

/// Replaces the standard streams of a process that has not run yet.
fn attach(main: &Process, attachment: &Rc<Attachment>) -> CallResult<()> {
    for (number, access) in [libc::O_RDONLY, libc::O_WRONLY, libc::O_WRONLY].into_iter().enumerate() {
        let size = attachment.with_user(|user| user.terminal_size(number));
        if let Some(size) = size {
            main.tree.console.terminal.make_interactive(size);
        }

        let is_terminal = size.is_some();
        let access = if is_terminal { libc::O_RDWR } else { access };
        let stream = Attached { attachment: attachment.clone(), number, is_terminal };
        // The new stream gets the lowest free descriptor, which is the one that has just been closed.
        main.close(Fd(number as i32))?;
        main.install(Object::stream(stream), access)?;
    }
    Ok(())
}

/// Whether the user must be asked for input, because a thread of the command waits for it.
///
/// While the command `may_get_reply`, the question is put off if any thread is running, or waits for something other
/// than input or a child process.
fn needs_input(main: &Process, attachment: &Attachment, may_get_reply: bool) -> bool {
    // A thread that waits through epoll does not name the input itself, but its epoll instance watches that queue.
    let mut has_reader = attachment.readers.is_watched();
    let mut has_other_work = false;
    for thread in main.tree.processes().iter().flat_map(|process| process.threads()) {
        let Some(awaited) = thread.awaited() else {
            has_other_work = true;
            continue;
        };
        for event in awaited.iter() {
            if is_user_input(event) {
                has_reader = true;
            } else if !matches!(event, Awaited::Exit(_)) {
                has_other_work = true;
            }
        }
    }

    if may_get_reply && has_other_work {
        return false;
    }
    has_reader && !attachment.has_input()
}

fn is_user_input(awaited: &Awaited) -> bool {
    let Awaited::File(file, _) = awaited else { return false };
    file.upgrade().is_some_and(|file| file.downcast::<Attached>().is_some())
}
