//! The completion time of jobs: until all of the output has its final names.

use seedbed::metric::{Consistency, Watch};

/// A client begins a job.
struct Begun(u64);

/// A client knows that a job is finished.
struct Done(u64);

/// Says that a client begins a job, which it knows by this number.
pub(crate) fn begun(number: u64) {
    seedbed::event::note(Begun(number));
}

/// Says that a job is finished.
pub(crate) fn done(number: u64) {
    seedbed::event::note(Done(number));
}

/// See the module.
#[derive(Default)]
pub struct Completion;

impl Consistency for Completion {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, note.0));
        on.note::<Done>(|_, spans, moment, note| spans.end(moment, note.0));
    }
}
