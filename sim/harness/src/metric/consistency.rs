//! Consistency latency: the time until the effect of an operation is durable and visible on all required nodes.
//!
//! Only the system knows the required nodes. It declares a fold over events ([`Consistency`]), which begins a span for
//! each write and ends the span when the write is visible everywhere. [`OnEach`](super::OnEach) covers the usual case.
//!
//! A span begins at the invocation of the node's pending operation, so it includes the time to open a session or find a
//! leader. A span that is still open at the end of the run counts with its age, unless its write may never have taken
//! effect anywhere.

use std::collections::BTreeMap;
use std::rc::Rc;

use seedbed_core::api::event::{Event, Folds, Moment, On, Scope};
use seedbed_core::api::history::{self, Ended, History};
use seedbed_core::check::Finished;

use super::{Durations, Histogram};

/// Defines when an operation is visible on all required nodes. It is a fold: a state that events and notes update.
///
/// The fold must not affect the run. It must therefore not use `seedbed::rand` or `HashMap` (each new map changes the
/// hash keys of later maps on the thread).
pub trait Consistency: Default + 'static {
    /// Subscribes to the events that update the fold.
    fn subscribe(on: &mut Watch<Self>);
}

/// A fold, and the operations that it follows.
#[derive(Default)]
struct Measured<T> {
    state: T,
    spans: Spans,
}

/// The subscriptions of a [`Consistency`] whose state has the type `T`.
pub struct Watch<T>(On<Measured<T>>);

impl<T: Default + 'static> Watch<T> {
    /// Calls `step` at each event of type `E`.
    pub fn event<E: Event>(&mut self, step: impl Fn(&mut T, &mut Spans, &Moment, &E) + 'static) -> &mut Self {
        self.0.fold(move |of, moment, event| step(&mut of.state, &mut of.spans, moment, event));
        self
    }

    /// Calls `step` at each event with this name. See [`On::named`].
    pub fn named(
        &mut self,
        name: &str,
        step: impl Fn(&mut T, &mut Spans, &Moment, &toml::Table) + 'static,
    ) -> &mut Self {
        self.0.named(name, move |of, moment, fields| {
            step(&mut of.state, &mut of.spans, moment, fields);
            Ok(())
        });
        self
    }

    /// Calls `step` at each [`note`](seedbed_core::api::event::note) of type `N`.
    pub fn note<N: 'static>(&mut self, step: impl Fn(&mut T, &mut Spans, &Moment, &N) + 'static) -> &mut Self {
        self.0.note(move |of, moment, note| {
            step(&mut of.state, &mut of.spans, moment, note);
            Ok(())
        });
        self
    }
}

/// The owner that a panic of a fold is attributed to.
const OWNER: &str = "consistency";

/// Returns the measurements of a fold after the run, for all groups together.
pub(crate) type Outcomes = Rc<dyn Fn(&Finished) -> Durations>;

/// Subscribes a fold to the run that is about to begin.
pub(crate) fn install<T: Default + 'static>(scope: Scope, subscribe: impl Fn(&mut Watch<T>)) -> Outcomes {
    let folds = Folds::<Measured<T>>::new(scope);
    subscribe(&mut Watch(On::new(folds.clone(), OWNER)));
    Rc::new(move |run| {
        let mut all = Durations::default();
        folds.each(|of| all.add(&of.spans.outcome(&run.history, run.end_ns)));
        all
    })
}

/// The latencies that a [`Consistency`] measures. Each span is identified by a key that the system chooses, and its
/// latency is recorded when it ends.
#[derive(Default)]
pub struct Spans {
    open: BTreeMap<u64, Span>,
    latency_ns: Histogram,
}

struct Span {
    began_ns: u64,
    effect: Effect,
}

/// Whether the write of a span has taken effect on some node, and therefore must reach the others.
#[derive(Clone, Copy)]
enum Effect {
    Certain,
    /// The outcome of the operation with this index in the history says so.
    OfOperation(usize),
    Unconfirmed,
}

impl Spans {
    /// Begins the span `key`. The span starts with the node's pending operation or, if there is none, at `moment`. Does
    /// nothing if the span is already open.
    ///
    /// If the span never ends, it counts with its age at the end of the run. It does not if that operation has ended
    /// without success, unless it is [confirmed](Spans::confirm).
    pub fn begin(&mut self, moment: &Moment, key: u64) {
        self.open.entry(key).or_insert_with(|| match history::peek(|history| history.pending(moment.node)) {
            Some((index, began_ns)) => Span { began_ns, effect: Effect::OfOperation(index) },
            None => Span { began_ns: moment.at_ns, effect: Effect::Certain },
        });
    }

    /// Like [`Spans::begin`], for a request that may be given up without a trace in the history. If the span never
    /// ends, it counts only if it is confirmed.
    pub fn begin_unconfirmed(&mut self, moment: &Moment, key: u64) {
        if !self.is_open(key) {
            self.begin(moment, key);
            self.set_effect(key, Effect::Unconfirmed);
        }
    }

    /// Records that the write of an open span has taken effect on some node, whatever its client has learnt.
    pub fn confirm(&mut self, key: u64) {
        self.set_effect(key, Effect::Certain);
    }

    fn set_effect(&mut self, key: u64, effect: Effect) {
        if let Some(span) = self.open.get_mut(&key) {
            span.effect = effect;
        }
    }

    /// Ends the span `key`, because the operation is now visible everywhere. Does nothing if the span is not open.
    pub fn end(&mut self, moment: &Moment, key: u64) {
        if let Some(span) = self.open.remove(&key) {
            self.latency_ns.record(moment.at_ns.saturating_sub(span.began_ns));
        }
    }

    /// Whether an operation has begun and is not visible yet.
    pub fn is_open(&self, key: u64) -> bool {
        self.open.contains_key(&key)
    }

    /// The measurements at the end of the run.
    pub(super) fn outcome(&self, history: &History, end_ns: u64) -> Durations {
        let counts = |span: &&Span| match span.effect {
            Effect::Certain => true,
            Effect::OfOperation(index) => matches!(history.entries()[index].ended, None | Some((_, Ended::Ok))),
            Effect::Unconfirmed => false,
        };
        let mut durations = Durations { time_ns: self.latency_ns.clone(), ..Durations::default() };
        for span in self.open.values().filter(counts) {
            durations.record_open(end_ns.saturating_sub(span.began_ns));
        }
        durations
    }
}
