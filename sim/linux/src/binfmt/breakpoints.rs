//! Chooses the breakpoints that the loader sets in a new program, from the run's plan of preemptions and its triggers.

use std::cell::OnceCell;
use std::rc::Rc;

use loader::{AccessFilter, Functions, Selection, SiteFilter};
use seedbed_core::observation::occurrence::Watch;
use seedbed_core::world;

/// Returns the breakpoints that the plan of the run asks for.
pub(super) fn select() -> Selection {
    let functions = watched_functions();
    world::with(|world| {
        let preemptions = &world.preemptions;

        // A listed preemption may be at a plain load or store, which then needs a breakpoint.
        let listed = preemptions.plan.preemptions.iter().flatten();
        let named = Vec::from_iter(listed.map(|preemption| preemption.at.clone()));
        let mut accesses = None;
        if preemptions.plan.memory_breakpoints > 0.0 || !named.is_empty() {
            accesses = Some(AccessFilter { is_chosen: Box::new(preemptions.choice_of_accesses()), named });
        }

        // These are the atomic instructions, of which the seed chooses a share.
        let mut synchronization = None;
        if preemptions.are_at_sites() {
            synchronization = Some(Box::new(preemptions.choice_of_breakpoints()) as SiteFilter);
        }

        Selection { accesses, synchronization, spin_loops: preemptions.plan.spin_loops.clone(), functions }
    })
}

/// The functions that the triggers of this run wait for. The value is computed at the first call, and all programs of
/// the run share it.
pub(crate) fn watched_functions() -> Option<Rc<Functions>> {
    // Each run has a thread of its own.
    thread_local!(static WATCHED: OnceCell<Option<Rc<Functions>>> = const { OnceCell::new() });
    let create = || {
        let Watch { functions, first_calls, .. } = world::with(|world| world.listeners.watch.clone());
        if functions.is_empty() && first_calls.is_empty() {
            return None;
        }
        Some(Rc::new(Functions::new(functions, first_calls)))
    };
    WATCHED.with(|watched| watched.get_or_init(create).clone())
}
