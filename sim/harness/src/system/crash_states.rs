//! Lets the harness use a [`CrashStateCheck`] without knowing its type.
//!
//! A *crash state* is what a disk could contain after a power loss. A check of such states is used in three stages:
//!
//! 1. Before the run, [`install`] subscribes it to events, from which it learns what the system has acknowledged.
//! 2. Whenever a crash state is taken, [`InstalledCheck::capture`] copies the check with what it knows at that moment.
//! 3. After the run, [`Opener::open`] lets that copy recover from the crash state, and look for the acknowledged data.

use std::pin::Pin;
use std::rc::Rc;

use seedbed_core::api::event::{Folds, On, Scope};
use seedbed_core::base::Violation;
use seedbed_core::check::CrashStateCheck;

/// Subscribes the check `C` to the events of the run. `P` is the type of the system's parameters.
pub(super) fn install<P: 'static, C: CrashStateCheck<P>>() -> Box<dyn InstalledCheck<P>> {
    // `Folds` owns the value of the check, which each event updates.
    let folds = Folds::<C>::new(Scope::System);
    C::subscribe(&mut On::new(folds.clone(), C::NAME));
    Box::new(folds)
}

/// A check that is following the events of a run.
pub(super) trait InstalledCheck<P> {
    /// Copies the check as it is now, for the crash states of a node that has these parameters.
    fn capture(&self, params: Rc<P>) -> Rc<dyn Opener>;
}

impl<P: 'static, C: CrashStateCheck<P>> InstalledCheck<P> for Folds<C> {
    fn capture(&self, params: Rc<P>) -> Rc<dyn Opener> {
        // With `Scope::System` there is exactly one value, rather than one for each group of nodes.
        let check = self.each(C::clone).remove(0);
        Rc::new(CapturedCheck { check, params })
    }
}

/// A check as it was when a crash state was taken.
pub trait Opener {
    /// Returns the task that recovers and verifies the data. It must run on a node whose disk is the crash state.
    fn open(&self) -> Pin<Box<dyn Future<Output = Result<(), Violation>>>>;
}

struct CapturedCheck<P, C> {
    check: C,
    params: Rc<P>,
}

impl<P: 'static, C: CrashStateCheck<P>> Opener for CapturedCheck<P, C> {
    fn open(&self) -> Pin<Box<dyn Future<Output = Result<(), Violation>>>> {
        Box::pin(self.check.clone().open(self.params.clone()))
    }
}
