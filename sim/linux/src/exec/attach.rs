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
use crate::process::{Awaited, ExitStatus, Process, Spawn};

/// The bounds of the virtual time between two checks of what the command waits for.
const MIN_INTERVAL: Duration = Duration::from_micros(10);
const MAX_INTERVAL: Duration = Duration::from_millis(10);

/// The time for which a command that waits for input and for something else runs on after a line, since it may expect a
/// reply.
const REPLY_TIME: Duration = Duration::from_millis(100);

/// The time after which a command that neither ends nor waits for input is given up.
const TIME_LIMIT: Duration = Duration::from_secs(300);

seedbed_core::node_local! {
    /// The settings that a command inherits: those of the node's server, or else of its latest program.
    static INHERITED: RefCell<Option<Spawn>> = RefCell::default();
}

/// Notes a program that the running node starts.
pub(super) fn note_start(program: &Spawn) {
    INHERITED.with(|inherited| {
        if program.is_server || inherited.borrow().as_ref().is_none_or(|earlier| !earlier.is_server) {
            inherited.replace(Some(program.clone()));
        }
    });
}

/// Runs a command on the running node, and returns its exit status as a shell reports it.
pub(crate) async fn run(command: Vec<String>, user: Rc<dyn UserStreams>) -> Result<i32, String> {
    let attachment = Attachment::new(user);
    let main = start(command, &attachment)?;
    let mut waited = Duration::ZERO;
    let mut reply_time = REPLY_TIME;
    while waited < TIME_LIMIT {
        if attachment.with_user(|user| user.take_interrupt()) {
            main.tree.processes().iter().for_each(|process| process.send(SigInfo::from_init(libc::SIGINT)));
        }
        let interval = waited.clamp(MIN_INTERVAL, MAX_INTERVAL);
        match time::timeout(interval, main.ended()).await {
            Ok(ExitStatus::Exited(code)) => return Ok(code.into()),
            Ok(ExitStatus::Signaled(signal)) => return Ok(128 + signal),
            Err(_) => waited += interval,
        }

        if needs_input(&main, &attachment, waited < reply_time) {
            waited = Duration::ZERO;
            if let Some(input) = attachment.with_user(|user| user.read()) {
                let is_within_line = input.last().is_some_and(|byte| !b"\r\n".contains(byte));
                reply_time = if is_within_line { REPLY_TIME / 100 } else { REPLY_TIME };
                attachment.provide(input);
            }
        }
    }
    let limit = Time::new(TIME_LIMIT);
    Err(format!("the command did not end within {limit:#} of virtual time; it may be waiting for a fault or a client"))
}

fn start(command: Vec<String>, attachment: &Rc<Attachment>) -> Result<Rc<Process>, String> {
    let inherited = INHERITED.with(RefCell::take);
    let mut program = Spawn {
        command,
        is_server: false,
        is_test: false,
        livelock: None,
        allows_panics: true,
        allows_crashes: true,
        ..inherited.ok_or("the node has not started a program; choose another node, or a moment after its start")?
    };
    if attachment.with_user(|user| user.terminal_size(0).is_some()) {
        // Few images have a pager, and psql would lose its output to the missing one.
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
        let stream = Attached { attachment: attachment.clone(), number, is_terminal: size.is_some() };
        main.close(Fd(number as i32))?;
        main.install(Object::stream(stream), if size.is_some() { libc::O_RDWR } else { access })?;
    }
    Ok(())
}

/// Whether the command waits for input. While it `may_get_reply`, it must also wait for nothing else but its children.
fn needs_input(main: &Process, attachment: &Attachment, may_get_reply: bool) -> bool {
    let is_input = |awaited: &Awaited| match awaited {
        Awaited::File(file, _) => file.upgrade().is_some_and(|file| file.downcast::<Attached>().is_some()),
        _ => false,
    };
    let mut has_reader = attachment.readers.is_watched();
    let mut has_other_work = false;
    for thread in main.tree.processes().iter().flat_map(|process| process.threads()) {
        let Some(awaited) = thread.awaited() else {
            has_other_work = true;
            continue;
        };
        has_reader |= awaited.iter().any(is_input);
        has_other_work |= awaited.iter().any(|awaited| !is_input(awaited) && !matches!(awaited, Awaited::Exit(_)));
    }
    let must_run_on = may_get_reply && has_other_work;
    has_reader && !attachment.has_input() && !must_run_on
}
