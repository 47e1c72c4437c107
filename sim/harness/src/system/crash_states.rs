//! Type-erased [`CrashStateCheck`]s.

use std::pin::Pin;
use std::rc::Rc;

use seedbed_core::api::event::{Folds, On, Scope};
use seedbed_core::base::Violation;
use seedbed_core::check::CrashStateCheck;

/// Opens a crash state, with the fold and the parameters as they were when it was taken.
pub(crate) type Opener = Rc<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), Violation>>>>>;

/// Captures the current state as an [`Opener`], for a node with these parameters.
pub(crate) type MakeOpener<P> = Box<dyn Fn(P) -> Opener>;

/// Subscribes a check to the events of the run.
pub(super) type InstallCrashStateCheck<P> = fn() -> MakeOpener<Rc<P>>;

pub(super) fn install<P: 'static, C: CrashStateCheck<P>>() -> MakeOpener<Rc<P>> {
    let folds = Folds::<C>::new(Scope::System);
    C::subscribe(&mut On::new(folds.clone(), C::NAME));
    Box::new(move |params| {
        let fold = folds.each(C::clone).remove(0);
        Rc::new(move || Box::pin(fold.clone().open(params.clone())))
    })
}
