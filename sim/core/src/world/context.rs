//! The thread-local that holds the world of a run.
//!
//! Besides the world it holds the cells that are read while the world is borrowed: by the panic hook, by intercepted
//! calls, and by wakers. A [`Context`] has no destructor, so that reaching it costs only an address; [`Entered`] clears
//! it.
//!
//! A run has other thread-locals where a module cannot keep its state in the world, such as the codec, which is a lower
//! layer. Each run has a fresh thread, so none of them carries anything from one run to the next.

use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;

use super::panics::Panic;
use super::progress::Work;
use super::{Config, World};
use crate::base::content;

pub(crate) struct Context {
    world: RefCell<Option<Box<World>>>,
    /// Whether this thread is in a run.
    pub entered: Cell<bool>,
    /// Whether calls pass through to the operating system although the thread is in a run.
    pub passthrough: Cell<bool>,
    /// Whether any planted bug is on. Every `planted!` asks, and most runs have none.
    pub any_planted: Cell<bool>,
    /// The last panic, until it is reported.
    pub(super) last_panic: Cell<Option<Panic>>,
    /// The source line at which a spinning task awaits.
    pub(super) awaiting: Cell<Option<String>>,
    /// Whose code is running, for the report of a hang.
    pub(super) work: Cell<Work>,
}

thread_local! {
    static CONTEXT: ManuallyDrop<Context> = const {
        ManuallyDrop::new(Context {
            world: RefCell::new(None),
            entered: Cell::new(false),
            passthrough: Cell::new(false),
            any_planted: Cell::new(false),
            last_panic: Cell::new(None),
            awaiting: Cell::new(None),
            work: Cell::new(Work::Simulator),
        })
    };
}

/// Calls `f` with the context of this thread, which is empty outside of a run.
#[inline(always)]
pub(crate) fn context<R>(f: impl FnOnce(&Context) -> R) -> R {
    CONTEXT.with(|context| f(context))
}

/// Calls `f` with this thread's world. `f` must not poll, drop or wake anything of the code under test.
#[inline(always)]
pub fn with<R>(f: impl FnOnce(&mut World) -> R) -> R {
    CONTEXT.with(|context| match &mut *context.world.borrow_mut() {
        Some(world) => f(world),
        None => outside(),
    })
}

/// As [`with`], for code that may run without a world: wakers, destructors and probes.
#[inline(always)]
pub fn try_with<R>(f: impl FnOnce(&mut World) -> R) -> Option<R> {
    CONTEXT.with(|context| context.world.borrow_mut().as_deref_mut().map(f))
}

/// As [`try_with`], for code that may interrupt the simulator itself: signal handlers and intercepted calls.
pub(crate) fn with_if_released<R>(f: impl FnOnce(&mut World) -> R) -> Option<R> {
    CONTEXT.with(|context| context.world.try_borrow_mut().ok()?.as_deref_mut().map(f))
}

#[cold]
#[track_caller]
fn outside() -> ! {
    panic!("seedbed: called outside of a simulation; enter one with `seedbed::simulate` or `seedbed::run`")
}

/// Disables interception on this thread until it is dropped.
pub struct Passthrough(bool);

impl Passthrough {
    /// Lets the calls of this thread reach the operating system.
    pub fn begin() -> Passthrough {
        Passthrough(context(|context| context.passthrough.replace(true)))
    }
}

impl Drop for Passthrough {
    fn drop(&mut self) {
        context(|context| context.passthrough.set(self.0));
    }
}

/// A run on this thread. Dropping the guard empties the context.
pub(crate) struct Entered(());

/// Begins a run in a new world. The caller is inside madsim's runtime.
pub(crate) fn enter(config: Config) -> Entered {
    context(|context| {
        assert!(!context.entered.get(), "a thread can execute only one run at a time");
        context.any_planted.set(!config.planted.is_empty());
        context.world.replace(Some(World::new(config)));
        context.entered.set(true);
    });
    Entered(())
}

impl Drop for Entered {
    fn drop(&mut self) {
        // The pattern names all fields, so that none is forgotten.
        context(|Context { world, entered, passthrough, any_planted, last_panic, awaiting, work }| {
            drop(world.take());
            content::end();
            any_planted.set(false);
            last_panic.set(None);
            awaiting.set(None);
            work.set(Work::Simulator);
            entered.set(false);
            passthrough.set(false);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::observation::event::{Booted, Event};
    use crate::observation::listeners::Scope;
    use crate::world::{end, hook, subscribe};

    /// Whether each field is set.
    fn fields() -> [bool; 7] {
        fn is_set<T>(cell: &Cell<Option<T>>) -> bool {
            cell.take().map(|value| cell.set(Some(value))).is_some()
        }
        context(|Context { world, entered, passthrough, any_planted, last_panic, awaiting, work }| {
            [
                world.borrow().is_some(),
                entered.get(),
                passthrough.get(),
                any_planted.get(),
                is_set(last_panic),
                is_set(awaiting),
                work.get() != Work::Simulator,
            ]
        })
    }

    /// Counts the nodes in its destructor.
    struct CallsBack(Rc<Cell<Option<usize>>>);

    impl Drop for CallsBack {
        fn drop(&mut self) {
            self.0.set(try_with(|world| world.nodes.len()));
        }
    }

    #[test]
    fn nothing_of_a_run_is_left_for_the_next() {
        hook::install();
        let nodes = Rc::new(Cell::new(None));
        let filled = madsim::runtime::Runtime::new().block_on(async {
            let _entered = enter(Config { planted: vec!["bug".to_owned()], ..Config::default() });
            with(|world| world.add_node("a", "a", "a"));
            let listener = CallsBack(nodes.clone());
            subscribe(
                Booted::kind(),
                "test",
                Scope::System,
                Rc::new(move |_, _| {
                    let _owned = &listener;
                    Ok(())
                }),
            );
            context(|context| context.passthrough.set(true));
            context(|context| context.awaiting.set(Some("x.rs:1".to_owned())));
            context(|context| context.work.set(Work::UnderTest));
            assert!(std::panic::catch_unwind(|| panic!("captured, and never reported")).is_err());
            end();
            fields()
        });
        assert_eq!((filled, fields()), ([true; 7], [false; 7]));
        assert_eq!(nodes.get(), Some(1), "the destructor of a listener finds the world released");
    }
}
