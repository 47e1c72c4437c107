//! Folds over events: one for the whole system, or one for each group of nodes.

use std::any::TypeId;
use std::cell::{Cell, OnceCell, RefCell, RefMut};
use std::rc::Rc;

use crate::base::Violation;
use crate::observation::event::{Event, Moment};
use crate::observation::listeners::Scope;
use crate::world::{subscribe, subscribe_by_name, subscribe_to_notes};

/// The states of a fold: one, or one for each group.
#[doc(hidden)]
pub struct Folds<T> {
    pub scope: Scope,
    /// By group index; a single state for [`Scope::System`].
    states: Rc<RefCell<Vec<Option<T>>>>,
}

impl<T> Clone for Folds<T> {
    fn clone(&self) -> Self {
        Folds { scope: self.scope, states: self.states.clone() }
    }
}

impl<T: Default> Folds<T> {
    pub fn new(scope: Scope) -> Folds<T> {
        let states = if scope == Scope::System { vec![Some(T::default())] } else { Vec::new() };
        Folds { scope, states: Rc::new(RefCell::new(states)) }
    }

    /// Calls `step` on the state that the event belongs to.
    #[inline]
    pub(crate) fn at<R>(&self, moment: &Moment, step: impl FnOnce(&mut T) -> R) -> R {
        step(&mut self.state(moment))
    }

    /// The state that the event belongs to. It is compiled once for each type of state, and not for each step.
    #[inline]
    fn state(&self, moment: &Moment) -> RefMut<'_, T> {
        let index = match self.scope {
            Scope::System => 0,
            Scope::Group => moment.group.index(),
        };
        RefMut::map(self.states.borrow_mut(), |states| match states.get(index) {
            Some(Some(_)) => states[index].as_mut().expect("the state has begun"),
            _ => Self::begin(states, index),
        })
    }

    #[cold]
    fn begin(states: &mut Vec<Option<T>>, index: usize) -> &mut T {
        states.resize_with(states.len().max(index + 1), || None);
        states[index].insert(T::default())
    }

    /// Maps each state, in the order of the groups.
    pub fn each<R>(&self, map: impl FnMut(&T) -> R) -> Vec<R> {
        self.states.borrow().iter().flatten().map(map).collect()
    }
}

/// The subscriptions of an invariant, a selector or another fold over events. `T` is the state of the fold.
pub struct On<T> {
    folds: Folds<T>,
    owner: &'static str,
    evidence: Rc<FoldEvidence>,
}

/// What a fold has examined in a run.
#[doc(hidden)]
#[derive(Default)]
pub struct FoldEvidence {
    expects_silence: Cell<bool>,
    /// Whether a step that can report a violation has run.
    has_checked: Cell<bool>,
    violating_event: OnceCell<&'static str>,
}

impl FoldEvidence {
    /// Whether the fold had something to check.
    pub fn exists(&self) -> bool {
        self.has_checked.get() || self.expects_silence.get()
    }

    /// The name of the event at which the first violation was reported, if a correct system has such events too.
    pub fn violating_event(&self) -> Option<&'static str> {
        self.violating_event.get().copied().filter(|_| !self.expects_silence.get())
    }
}

impl<T: Default + 'static> On<T> {
    #[doc(hidden)]
    pub fn new(folds: Folds<T>, owner: &'static str) -> On<T> {
        On { folds, owner, evidence: Rc::default() }
    }

    #[doc(hidden)]
    pub fn evidence(&self) -> Rc<FoldEvidence> {
        self.evidence.clone()
    }

    /// Declares that the invariant listens to events that a correct system never has. It then counts as checked in a
    /// run without any of them. Any other invariant counts only in the runs in which it has examined an event.
    pub fn expect_silence(&mut self) -> &mut Self {
        self.evidence.expects_silence.set(true);
        self
    }

    /// Wraps a step that can report a violation, so that each of its calls is evidence.
    fn checking<V, F>(&self, step: F) -> impl Fn(&mut T, &Moment, &V) -> Result<(), Violation> + use<T, V, F>
    where
        F: Fn(&mut T, &Moment, &V) -> Result<(), Violation>,
    {
        let evidence = self.evidence();
        move |state, moment, value| {
            evidence.has_checked.set(true);
            step(state, moment, value)
        }
    }

    /// Calls `step` for each event of type `E`. If `step` returns an error, the error is reported as a violation.
    pub fn event<E: Event>(
        &mut self,
        step: impl Fn(&mut T, &Moment, &E) -> Result<(), Violation> + 'static,
    ) -> &mut Self {
        let evidence = self.evidence();
        self.listen(self.checking(move |state, moment, event| {
            step(state, moment, event).inspect_err(|_| _ = evidence.violating_event.set(E::kind().name))
        }))
    }

    fn listen<E: Event>(&mut self, step: impl Fn(&mut T, &Moment, &E) -> Result<(), Violation> + 'static) -> &mut Self {
        let folds = self.folds.clone();
        subscribe(
            E::kind(),
            self.owner,
            folds.scope,
            Rc::new(move |moment, event| match event.downcast::<E>() {
                Some(event) => folds.at(moment, |state| step(state, moment, event)),
                None => Ok(()),
            }),
        );
        self
    }

    /// Like [`On::event`], but selects events by name. Use it for events that are reported with
    /// [`observe_named`](super::observe_named).
    pub fn named(
        &mut self,
        name: &str,
        step: impl Fn(&mut T, &Moment, &toml::Table) -> Result<(), Violation> + 'static,
    ) -> &mut Self {
        let folds = self.folds.clone();
        let step = self.checking(step);
        subscribe_by_name(
            name,
            self.owner,
            folds.scope,
            Rc::new(move |moment, event| folds.at(moment, |state| step(state, moment, &event.fields()))),
        );
        self
    }

    /// Calls `step` for each [`note`](super::note) of type `N`. If `step` returns an error, the error is reported as a
    /// violation.
    pub fn note<N: 'static>(
        &mut self,
        step: impl Fn(&mut T, &Moment, &N) -> Result<(), Violation> + 'static,
    ) -> &mut Self {
        let folds = self.folds.clone();
        let step = self.checking(step);
        subscribe_to_notes(
            TypeId::of::<N>(),
            self.owner,
            folds.scope,
            Rc::new(move |moment, note| {
                let note = note.downcast_ref().expect("listeners are kept by type");
                folds.at(moment, |state| step(state, moment, note))
            }),
        );
        self
    }

    /// Like [`On::event`], for a `step` that only updates the state and never reports a violation.
    pub fn fold<E: Event>(&mut self, step: impl Fn(&mut T, &Moment, &E) + 'static) -> &mut Self {
        self.listen(move |state, moment, event| {
            step(state, moment, event);
            Ok(())
        })
    }
}
