//! Demands that every key, client and kind of operation succeeds again after the heal.
//!
//! The [rule](super::streaks) is the same for scenarios and for cluster tests. They differ only in who keeps the
//! clients working: a scenario's main workloads go on while a part is suspect, whereas a test decides that itself.

use seedbed_core::api::history::{self, Entry, History};
use seedbed_core::base::{FailureKind, NodeId, Time};
use seedbed_core::world;

use super::streaks::{Faults, MIN_ATTEMPTS, Part, Streak, Streaks};
use super::{fail, names};
use crate::run::clients::Running;
use crate::run::control::Control;
use crate::run::prepare::Prepared;
use crate::system::{Excuse, Witness, has_failed_permanently, has_had_disk_fault, note_excuse, with_evidence};

/// The history is examined after intervals that double, between these fractions of `quiet`.
const SHORTEST_INTERVAL: u64 = 1024;
const LONGEST_INTERVAL: u64 = 16;

/// Keeps the main workloads running for as long as a part that was failing at the heal has not succeeded again. The run
/// fails if such a part turns out to be stuck.
pub(in crate::run) fn await_parts(run: &Prepared<'_>, healed: u64, main: &Running) {
    let failures = history::peek(|history| history.after_setup().filter(|(_, entry)| has_no_result(entry)).count());
    if world::has_failed() || failures < MIN_ATTEMPTS || run.injector.has_destroyed_data() {
        return;
    }
    let quiet = run.run.plan.run.quiet.nanos();
    // The first attempt after the heal may come late, and the streak must span `quiet` from then on.
    let deadline = healed.saturating_add(quiet.saturating_mul(2));

    let mut suspects = with_streaks(run, None, |_, streaks| streaks.suspects());
    let mut interval = quiet / SHORTEST_INTERVAL + 1;
    let mut is_undecided = false;
    while !suspects.is_empty() && main.left.get() > 0 && world::now() < deadline {
        let is_live = run.run_until((world::now() + interval).min(deadline), &|| main.left.get() == 0);
        if !is_live || world::has_failed() {
            return;
        }
        interval = (interval * 2).min(quiet / LONGEST_INTERVAL + 1);

        with_streaks(run, None, |history, streaks| {
            let stuck = streaks.stuck(healed, quiet).into_iter().find(|streak| suspects.contains(&streak.part));
            if let Some(streak) = stuck {
                let text = describe(history, streaks, &streak);
                return fail(FailureKind::NoProgress { clients: names(&clients_of(streaks, &streak)) }, text);
            }

            // A part that has succeeded since the heal may fail again by chance, which must not prolong the run.
            let is_open = |streak: &&Streak| suspects.contains(&streak.part) && streak.answered < Some(healed);
            let (tried, abandoned): (Vec<_>, Vec<_>) =
                streaks.all.iter().filter(is_open).partition(|streak| streaks.is_still_tried(streak));
            is_undecided |= !abandoned.is_empty();
            suspects = Vec::from_iter(tried.into_iter().map(|streak| streak.part.clone()));
        });
        if world::has_failed() {
            return;
        }
    }
    if is_undecided || !suspects.is_empty() {
        note_excuse(Excuse::UnconfirmedRecovery);
    }
}

impl Control<'_> {
    /// Describes the part that is stuck at the end of a cluster test, if there is one. Only operations of these `kinds`
    /// count, and `timeout` is the time that the system may take to recover.
    ///
    /// No part is stuck while a temporary fault is active. If the test has ended too early to tell, that is counted as
    /// [`Excuse::UnconfirmedRecovery`].
    pub fn find_stuck_part(&self, kinds: &[&str], timeout: Time) -> Option<String> {
        let injector = &self.prepared.injector;
        let is_selected = |entry: &&Entry| kinds.contains(&entry.kind);
        let last = history::peek(|history| history.entries().iter().rfind(is_selected).map(|entry| entry.invoked))?;
        if injector.has_destroyed_data() {
            return None;
        }
        let Some(healed) = injector.healthy_since(last) else {
            note_excuse(Excuse::UnconfirmedRecovery);
            return None;
        };

        with_streaks(self.prepared, Some(kinds), |history, streaks| {
            let stuck = streaks.stuck(healed, timeout.nanos());
            let is_unconfirmed = |streak: &Streak| streak.answered < Some(healed) && is_doubtful(streaks, streak);
            if stuck.is_empty() && streaks.all.iter().any(is_unconfirmed) {
                note_excuse(Excuse::UnconfirmedRecovery);
            }
            stuck.first().map(|streak| describe(history, streaks, streak))
        })
    }
}

/// Whether a streak is worth a note. One failure on a key that is not used again is usual after faults.
fn is_doubtful(streaks: &Streaks<'_>, streak: &Streak) -> bool {
    !matches!(streak.part, Part::Key(..)) || streaks.entries(streak).count() >= MIN_ATTEMPTS
}

fn has_no_result(entry: &Entry) -> bool {
    entry.ended.is_some() && !entry.is_ok()
}

/// Calls `examine` with the history so far and its streaks. If `kinds` is given, only those operations count.
fn with_streaks<T>(run: &Prepared<'_>, kinds: Option<&[&str]>, examine: impl FnOnce(&History, &Streaks<'_>) -> T) -> T {
    let history = world::with(|world| world.history.clone());
    let mut samples = run.samples(&history, &[]);
    samples.retain(|sample| kinds.is_none_or(|kinds| sample.kind().is_some_and(|kind| kinds.contains(&kind))));

    let began = run.injector.injections().first().map_or(0, |fault| fault.active.start);
    let nodes = world::with(|world| world.nodes.len() as u16);
    let has_lost_server = (0..nodes).map(NodeId::new).any(stays_down);
    examine(&history, &Streaks::of(&samples, Faults { began, has_lost_server }))
}

/// Whether a node has failed forever, or has refused to start after a fault of its disk.
fn stays_down(node: NodeId) -> bool {
    let is_serving = || {
        let is_native = world::programs(node).is_empty();
        world::with(|world| world.kernel.is_up(node) && (is_native || !world.open_ports(node).is_empty()))
    };
    has_failed_permanently(node) || (has_had_disk_fault(node) && !is_serving())
}

fn clients_of(streaks: &Streaks<'_>, streak: &Streak) -> Vec<NodeId> {
    let mut clients = Vec::from_iter(streaks.entries(streak).map(|entry| entry.node));
    check::sort::ascending(&mut clients);
    clients.dedup();
    clients
}

/// Explains why a part counts as stuck, and notes the evidence that a fix must give.
fn describe(history: &History, streaks: &Streaks<'_>, streak: &Streak) -> String {
    let entries = Vec::from_iter(streaks.entries(streak));
    let first = entries[0];
    let last = entries[entries.len() - 1];
    with_evidence(|evidence| evidence.of_failure.insert(Witness::OperationAfterFaults(last.kind.to_owned())));

    let indexes = entries.iter().map(|entry| history.entries().element_offset(entry).expect("it is of this history"));
    let refusals = match entries.iter().filter(|entry| entry.is_refused).count() {
        0 => String::new(),
        count => format!("\n  {count} of them were refused, which neither the model nor a concurrent write explains"),
    };
    format!(
        "no {} succeeded from {} on, although the faults were healed\n  for {}, {} tried {}{refusals}",
        streak.part,
        Time::from_nanos(first.invoked).rounded(),
        Time::from_nanos(last.invoked - first.invoked).rounded(),
        names(&clients_of(streaks, streak)).join(", "),
        history.summarize(indexes)
    )
}
