//! The invariant that the journal is as available as its disk.

use std::time::Duration;

use kit::session::Session;
use seedbed::check::{Invariant, Violation};
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::time::{self, Instant};
use seedbed::{NodeId, ensure, fs};
use storage::StorageError;

use crate::Params;
use crate::events::{Poisoned, Recovered, Recovering};
use crate::messages::Answer;
use crate::notes::{Failed, Received, Replied, Served};

/// The promised first and longest backoff. The check does not share them with the server.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(320));

/// The journal closes only for an error of its disk, and reopens with exponential backoff. It answers each request, and
/// refuses none without a reason.
#[derive(Default)]
pub struct Availability {
    max_record: usize,
    is_open: bool,
    /// Whether the next recovery may begin.
    has_backed_off: bool,
    /// The last backoff; zero after the log has worked for longer than the longest one.
    backoff: Duration,
    /// When the last recovery ended, until the next backoff.
    recovered: Option<Instant>,
    /// The value of [`fs::evictions`] when the last recovery began.
    evictions: u64,
    /// The copies without an answer.
    waiting: Vec<Received>,
    /// The highest request of each session that has arrived, in any incarnation.
    latest: Map<Session, u64>,
}

impl Availability {
    fn replied(&mut self, node: NodeId, Replied { copy, answer }: &Replied) -> Result<(), Violation> {
        self.waiting.retain(|other| other != copy);
        let has_reason = match answer {
            None => self.latest.get(&copy.request.session) > Some(&copy.request.number),
            Some(Answer::Appended(_)) => copy.len <= self.max_record,
            Some(Answer::TooLarge) => copy.len > self.max_record,
            // A copy that has waited for the disk may have had an effect.
            Some(Answer::Refused) => !self.is_open && copy.at == time::now_on(node),
            Some(Answer::Uncertain) => !self.is_open,
            Some(Answer::Contents(..)) => false,
        };
        ensure!(
            has_reason,
            about = "reason",
            request = copy.request,
            "has no reason to give {} to a record of {} bytes (limit: {}, log open: {})",
            answer.as_ref().map_or("no answer".to_owned(), |answer| format!("the answer {answer:?}")),
            copy.len,
            self.max_record,
            self.is_open
        );
        Ok(())
    }

    fn backs_off(&mut self, node: NodeId, backoff: Duration) -> Result<(), Violation> {
        ensure!(!self.is_open, about = "backoff", "gives up a log that has not failed");
        if self.recovered.take().is_some_and(|since| time::now_on(node) - since > BACKOFF.1) {
            self.backoff = Duration::ZERO;
        }
        self.backoff = (self.backoff * 2).clamp(BACKOFF.0, BACKOFF.1);
        self.has_backed_off = true;
        ensure!(
            backoff == self.backoff,
            about = "backoff",
            expected = format!("{:?}", self.backoff),
            actual = format!("{backoff:?}"),
            "backs off for the wrong time"
        );
        Ok(())
    }
}

impl Invariant for Availability {
    const NAME: &'static str = "availability";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Params>(|this, _, &Params { max_record, .. }| {
            let latest = std::mem::take(&mut this.latest);
            *this = Availability { max_record, has_backed_off: true, latest, ..Availability::default() };
            Ok(())
        });
        on.event::<Recovering>(|this, _, _| {
            ensure!(std::mem::take(&mut this.has_backed_off), about = "backoff", "recovers again without a backoff");
            this.evictions = fs::evictions();
            Ok(())
        });
        on.event::<Recovered>(|this, moment, _| {
            this.is_open = true;
            this.recovered = Some(time::now_on(moment.node));
            ensure!(
                this.waiting.is_empty(),
                about = "silent",
                request = this.waiting[0].request,
                "{} requests still wait for the log that failed",
                this.waiting.len()
            );
            Ok(())
        });
        on.fold::<Poisoned>(|this, _, _| this.is_open = false);
        on.event::<storage::BackingOff>(|this, moment, event| {
            this.backs_off(moment.node, Duration::from_millis(event.ms))
        });
        on.note::<Received>(|this, _, copy| {
            let latest = this.latest.entry(copy.request.session).or_default();
            *latest = copy.request.number.max(*latest);
            this.waiting.push(*copy);
            Ok(())
        });
        on.note::<Replied>(|this, moment, replied| this.replied(moment.node, replied));
        on.note::<Served>(|this, _, Served(contents)| {
            ensure!(contents.is_some() || !this.is_open, about = "read", "refuses a read, although the log is open");
            ensure!(contents.is_none() || this.is_open, about = "read", "serves a read, although the log is closed");
            Ok(())
        });
        on.note::<Failed>(|this, moment, Failed(error)| {
            let is_fault = match error {
                StorageError::Io { .. } if fs::aborted(moment.node) => true,
                // Reads are repeated, and a sector that stays unreadable is a loss.
                StorageError::Io { what, error: io, .. } => {
                    error.is_full() || io.raw_os_error() == Some(libc::EIO) && *what != "read"
                }
                // A record that a failed sync has left in the page cache only can vanish while a recovery reads it.
                StorageError::Corrupt { .. } if !this.is_open && fs::evictions() > this.evictions => true,
                StorageError::Corrupt { path, .. } => fs::damaged_file(moment.node, path),
                StorageError::Poisoned => this.is_open,
                _ => false,
            };
            let path = match error {
                StorageError::Io { path, .. } | StorageError::Corrupt { path, .. } => Some(path),
                _ => None,
            };
            ensure!(is_fault, about = "error", path, "fails without a fault of its disk: {error}");
            Ok(())
        });
    }
}
