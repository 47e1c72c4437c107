//! The refusal of calls that a run must not make.

use crate::api::task;
use crate::base::{Failure, NodeId};
use crate::trace::record::Kind as Line;
use crate::world::caller::caller;
use crate::world::{Passing, World, context, fatal, with_if_released};

/// The category of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Files,
    Sockets,
    Threads,
    Processes,
    Sleeps,
    Clocks,
    Machine,
}

impl Kind {
    /// The reason for the refusal, and the replacement.
    fn help(self) -> &'static str {
        match self {
            Kind::Files if task::is_blocking() => {
                "the simulated disk does not have this call: look for a setting of the crate that uses plain reads and writes"
            }
            Kind::Files => {
                "the machine's own files are no part of a run: use `sim::fs`, or call the code that blocks in \
                 `sim::task::blocking`, where files are on the node's disk"
            }
            Kind::Sockets => "the machine's own sockets and pipes are no part of a run: use `sim::net` or `sim::rpc`",
            Kind::Threads => "a run is one thread: use `sim::task::spawn`",
            Kind::Processes => "a run has no other processes: add a node, whose code is a role of the system",
            Kind::Sleeps => "it blocks the simulator in real time, and no virtual time passes: use `sim::time::sleep`",
            Kind::Clocks => fatal::CLOCK_HELP,
            Kind::Machine => {
                "a run must not depend on the machine, its users and its load: make the value a parameter of the system"
            }
        }
    }
}

/// Whether this thread is in a run, and its calls are the run's own.
pub(super) fn is_inside() -> bool {
    context(|context| context.entered.get() && !context.passing.get())
}

/// Whether a call is refused, which fails the run. Calls that print a backtrace pass. So do calls of the host program,
/// except for threads.
#[cold]
pub(super) fn is_refused(kind: Kind, call: &str, about: Option<&str>) -> bool {
    let _passing = Passing::begin();
    let ask = |world: &mut World| {
        if world.kernel.current.node == NodeId::HOST && kind != Kind::Threads {
            return false;
        }
        // The first says it all.
        if world.kernel.halted {
            world.refused += 1;
            return true;
        }
        let caller = caller();
        if caller.reports {
            return false;
        }
        let whose = world.describe_running();
        let about = about.map(|about| format!("{about:?}")).unwrap_or_default();
        let text = format!("{whose} called {call}({about}) {caller}: {}", kind.help());
        world.record(world.kernel.current.node, Line::Failure, |_| text.clone());
        world.fail(Failure::new(caller.signature(call), world.kernel.now, text));
        true
    };
    // A call while the world is borrowed comes from the simulator or its recorder, and passes.
    let is_refused = with_if_released(ask).unwrap_or(false);
    if let Some(failure) =
        with_if_released(|world| (world.refused > MAX_REFUSALS).then(|| world.failures[0].clone())).flatten()
    {
        fatal::exit(&failure.signature, &format!("{}; it was tried again and again", failure.explanation));
    }
    is_refused
}

/// The process ends after this many further refusals: the code retries for ever.
const MAX_REFUSALS: u32 = 10_000;

/// How a run ends its process.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    Exit(i32),
    Abort,
}

/// The run ends its process, by a call that does not return. An exit ends it with code 1, whatever was asked for: no
/// run that ended so has passed.
#[cold]
pub(super) fn ends(how: End) {
    context(|context| context.passing.set(true));
    let caller = caller();
    // Two panics at once and exhausted memory end the process, too, and say so themselves.
    if caller.reports || caller.is_unknown() && matches!(how, End::Abort) {
        return;
    }
    let (name, call) = match how {
        End::Exit(code) => (format!("exit-{code}"), format!("exit({code})")),
        End::Abort => ("abort".to_owned(), "abort()".to_owned()),
    };
    let help = "this ends the process of the run: a role that is done returns, one that cannot go on panics";
    let text = format!("{} called {call} {caller}: {help}", fatal::running());
    match how {
        End::Exit(_) => fatal::exit(&name, &text),
        End::Abort => fatal::report(&name, &text),
    }
}
