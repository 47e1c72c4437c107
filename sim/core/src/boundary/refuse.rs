//! The refusal of calls that a run must not make.

use crate::base::failure::ProcessEnd;
use crate::base::{Failure, NodeId};
use crate::trace::record::Kind as Line;
use crate::world::caller::caller;
use crate::world::{Passthrough, World, context, fatal, with_if_released};

/// The category of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Files,
    Sockets,
    Threads,
    Processes,
    Sleeps,
    Clocks,
    Host,
    Unknown,
}

impl Kind {
    /// The reason for the refusal, and the replacement.
    fn help(self) -> &'static str {
        match self {
            Kind::Files => "real files are not part of a run: use `seedbed::fs`, or run the code as a program",
            Kind::Sockets => {
                "real sockets and pipes are not part of a run: use `seedbed::net`, `seedbed::rpc` or a program"
            }
            Kind::Threads => "a run has only one thread: use `seedbed::task::spawn`, or run the code as a program",
            Kind::Processes => "a run has only one process: add a node with its own role instead",
            Kind::Sleeps => {
                "it blocks the simulator in real time, and no virtual time passes: use `seedbed::time::sleep`"
            }
            Kind::Clocks => fatal::CLOCK_HELP,
            Kind::Host => {
                "a run must not depend on the host, its users or its load: make the value a parameter of the system"
            }
            Kind::Unknown => "this call is not simulated and would reach the host: look for a setting that avoids it",
        }
    }
}

/// Whether this thread is in a run, and its calls are intercepted.
pub(super) fn is_inside() -> bool {
    context(|context| context.entered.get() && !context.passthrough.get())
}

/// Whether a call is refused, which fails the run. Calls that print a backtrace pass. So do calls of the test driver,
/// except for threads.
#[cold]
pub(super) fn is_refused(kind: Kind, call: &str, about: Option<&str>) -> bool {
    let _passthrough = Passthrough::begin();
    let ask = |world: &mut World| {
        if world.kernel.current.node == NodeId::HOST && kind != Kind::Threads {
            return false;
        }
        // A crashed node runs no destructors, so a call in one is not a failure.
        if world.kernel.current.node != NodeId::HOST && !world.kernel.current.alive {
            return true;
        }
        // Only the first refusal is reported.
        if world.kernel.halted {
            world.failures.later_refusals += 1;
            return true;
        }
        let caller = caller();
        if caller.is_reporting {
            return false;
        }
        let whose = world.describe_running();
        let about = about.map(|about| format!("{about:?}")).unwrap_or_default();
        let text = format!("{whose} called {call}({about}) {caller}: {}", kind.help());
        world.record(world.kernel.current.node, Line::Failure, |_| text.clone());
        world.fail(Failure::new(caller.refused(call), world.kernel.now, text).refined(caller.line()));
        true
    };
    // A call while the world is borrowed comes from the simulator or its recorder, and passes.
    let is_refused = with_if_released(ask).unwrap_or(false);
    if let Some(failure) = with_if_released(|world| {
        (world.failures.later_refusals > MAX_REFUSALS).then(|| world.failures.found[0].clone())
    })
    .flatten()
    {
        let text = format!("{}; the call was retried endlessly", failure.explanation);
        let fatal = fatal::failure(ProcessEnd::After(Box::new(failure.kind)), text);
        fatal::exit(fatal.refined(failure.identity));
    }
    // A child process would inherit the trap, and crash as soon as its dynamic linker reads the counter.
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    if !is_refused && kind == Kind::Processes {
        platform::counter::release();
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

/// Reports a call that ends the process. An exit always has code 1, since such a run has not passed.
#[cold]
pub(super) fn report_end(how: End) {
    context(|context| context.passthrough.set(true));
    let caller = caller();
    // A double panic and a failed allocation abort the process too, and report themselves.
    if caller.is_reporting || caller.is_unknown() && matches!(how, End::Abort) {
        return;
    }
    let (end, call) = match how {
        End::Exit(code) => (ProcessEnd::Exit(code), format!("exit({code})")),
        End::Abort => (ProcessEnd::Abort, "abort()".to_owned()),
    };
    let help = "this terminates the whole run: a role should return when it is done, or panic if it cannot continue";
    let text = format!("{} called {call} {caller}: {help}", fatal::running());
    let failure = fatal::failure(end, text).reported_at(caller.file(), caller.line());
    match how {
        End::Exit(_) => fatal::exit(failure),
        End::Abort => fatal::report(failure),
    }
}
