//! Crash consistency: the database opens after every crash, and has each acknowledged transaction, in order and
//! atomically.

use std::collections::BTreeMap;
use std::mem::replace;

use schemars::JsonSchema;
use seedbed::check::{Invariant, Violation};
use seedbed::event::{Crashed, On};
use seedbed::{NodeId, event, fs, node};
use serde::{Deserialize, Serialize};
use shell::transaction::STRIDE;

/// What an acknowledged commit without a sync survives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Survives {
    /// It may be gone after any open.
    #[default]
    Nothing,
    /// A clean close, unless a disk operation has failed.
    Close,
    /// Also the end of the process.
    Kill,
}

event! {
    /// The database is about to be opened.
    "engine.opening" => pub struct Opening {
        /// What the engine promises.
        pub unsynced_survive: Survives,
    }
    /// A read begins.
    "engine.reading" => pub struct Reading {
        /// The writer that reads.
        pub by: u64,
    }
    /// The database was read.
    "engine.read" => pub struct Read {
        /// The writer that has read.
        pub by: u64,
        /// Whether it has read the keys of all writers, or only its own.
        pub all: bool,
        /// The transactions that are present, ascending.
        pub numbers: Vec<u64>,
        /// A disagreement between their commit records and the values.
        pub mismatch: Option<String>,
        /// A disagreement between two reads of one snapshot, or a lost increment.
        pub anomaly: Option<String>,
    }
    /// The database was read, closed, opened and read again, and no disk operation has failed since the open before.
    "engine.reopened" => pub struct Reopened {
        /// The transactions that were present before the close, ascending.
        pub before: Vec<u64>,
        /// Those that are present now.
        pub after: Vec<u64>,
    }
    /// A transaction begins.
    "engine.attempt" => pub struct Attempt {
        /// The transaction.
        pub number: u64,
        /// Whether it may survive without the earlier transactions of other writers.
        pub independent: bool,
    }
    /// The engine has acknowledged a transaction.
    "engine.committed" => pub struct Committed {
        /// The transaction.
        pub number: u64,
        /// Whether the transaction must be durable now.
        pub sync: bool,
    }
    /// The engine has returned an error.
    "engine.failed" => pub struct Failed {
        /// `open`, `commit`, `read`, `maintain` or `close`.
        pub call: String,
        /// The engine's message.
        pub text: String,
        /// Whether a disk operation has failed since the open began.
        pub injected: bool,
    }
    /// A sync has failed in the engine's last call, with or without an error from the engine.
    "engine.sync_failed" => pub struct SyncFailed {}
}

/// A transaction of each writer. It implies the earlier ones, through the predecessors.
#[derive(Clone, Default)]
struct Newest(BTreeMap<u64, u64>);

impl Newest {
    fn add(&mut self, number: u64) {
        let newest = self.0.entry(number / STRIDE).or_default();
        *newest = number.max(*newest);
    }

    fn numbers(&self) -> impl Iterator<Item = u64> {
        self.0.values().copied()
    }
}

/// The invariant, and the check of crash states: see the table in the crate's documentation.
#[derive(Clone, Default)]
pub struct Durability {
    /// Each attempted transaction, with the transactions that were visible when it began.
    predecessors: BTreeMap<u64, Vec<u64>>,
    /// What must survive a crash.
    durable: Newest,
    /// What the open database has shown or acknowledged.
    visible: Newest,
    /// What was durable or visible when the latest read of each writer began.
    required: BTreeMap<u64, Vec<u64>>,
    /// Whether the process was killed since the last open.
    was_killed: bool,
    /// The number of failed disk operations at the last open.
    failed_operations: u64,
    /// Whether a violation was reported. A run continues after a tolerated failure, whose consequences are not
    /// reported.
    broken: bool,
}

impl Durability {
    fn judge(&self, required: &[u64], read: &Read) -> Result<(), Violation> {
        let is_missing =
            |number: &&u64| (read.all || *number / STRIDE == read.by) && read.numbers.binary_search(number).is_err();
        if let Some(number) = required.iter().find(is_missing) {
            let text = format!("transaction {number} was acknowledged and is lost; {:?} are present", read.numbers);
            return Err(Violation::about("lost", text));
        }
        for number in &read.numbers {
            let Some(predecessors) = self.predecessors.get(number) else {
                return Err(Violation::about("phantom", format!("transaction {number} is present and never began")));
            };
            if let Some(before) = predecessors.iter().find(is_missing) {
                return Err(Violation::about("order", format!("transaction {number} is present without {before}")));
            }
        }
        match (&read.mismatch, &read.anomaly) {
            (Some(mismatch), _) => Err(Violation::about("atomicity", mismatch)),
            (_, Some(anomaly)) => Err(Violation::about("isolation", anomaly)),
            _ => Ok(()),
        }
    }

    /// Judges what an engine has recovered from a crash state.
    pub fn judge_crash_state(mut self, recovered: Result<Read, Violation>) -> Result<(), Violation> {
        let verdict = recovered.and_then(|read| self.judge(&Vec::from_iter(self.durable.numbers()), &read));
        self.blame(node::this(), verdict)
    }

    /// Takes the state of the disk into account.
    fn blame(&mut self, node: NodeId, verdict: Result<(), Violation>) -> Result<(), Violation> {
        match verdict {
            Err(_) if fs::damaged_disk(node) || replace(&mut self.broken, true) => Ok(()),
            Err(mut found) if fs::failed_syncs() > 0 => {
                found.about = format!("after-failed-sync:{}", found.about);
                Err(found)
            }
            verdict => verdict,
        }
    }
}

/// The disk has nothing that the open database did not serve. The reverse is judged with each read, as a loss.
fn judge_reopening(Reopened { before, after }: &Reopened) -> Result<(), Violation> {
    let Some(number) = after.iter().find(|number| before.binary_search(number).is_err()) else { return Ok(()) };
    Err(Violation::about("reappeared", format!("transaction {number} was absent before a clean close, and is back")))
}

/// An error that no injected fault explains. The signature has the first words of the message, but none with a digit.
pub fn unexpected_error(call: &str, text: &str) -> Violation {
    let is_word = |word: &&str| !word.is_empty() && word.chars().all(char::is_alphabetic);
    let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).filter(is_word).take(10).collect();
    Violation::about(format!("{call}:{}", words.join(" ")), format!("`{call}` failed on a working disk: {text}"))
}

impl Durability {
    /// Tracks the acknowledgements.
    pub fn follow(on: &mut On<Self>) {
        on.fold::<Attempt>(|this, _, event| {
            let counts = |before: &u64| !event.independent || before / STRIDE == event.number / STRIDE;
            this.predecessors.insert(event.number, this.visible.numbers().filter(counts).collect());
        });
        on.fold::<Committed>(|this, _, event| {
            this.visible.add(event.number);
            if event.sync {
                this.durable.add(event.number);
            }
        });
        on.fold::<Read>(|this, _, event| event.numbers.iter().for_each(|number| this.visible.add(*number)));
        on.fold::<Crashed>(|this, moment, event| match event.killed {
            _ if node::lookup("database-0") != Some(moment.node) => {}
            true => this.was_killed = true,
            false => this.visible = Newest::default(),
        });
        on.fold::<Opening>(|this, _, event| {
            let has_failed = replace(&mut this.failed_operations, fs::failed_operations()) < this.failed_operations;
            let was_clean = !replace(&mut this.was_killed, false) && !has_failed;
            if !matches!((event.unsynced_survive, was_clean), (Survives::Kill, _) | (Survives::Close, true)) {
                this.visible = Newest::default();
            }
        });
    }
}

impl Invariant for Durability {
    const NAME: &'static str = "durability";

    fn subscribe(on: &mut On<Self>) {
        Durability::follow(on);
        on.fold::<Reading>(|this, _, event| {
            this.required.insert(event.by, this.durable.numbers().chain(this.visible.numbers()).collect());
        });
        on.event::<Read>(|this, moment, event| {
            let verdict = this.judge(&this.required[&event.by], event);
            this.blame(moment.node, verdict)
        });
        on.event::<Reopened>(|this, moment, event| this.blame(moment.node, judge_reopening(event)));
        on.event::<Failed>(|this, moment, event| match event.injected {
            true => Ok(()),
            false => this.blame(moment.node, Err(unexpected_error(&event.call, &event.text))),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: u64 = STRIDE + 1;

    fn read(present: &[u64]) -> Read {
        Read { by: 0, all: true, numbers: present.to_vec(), mismatch: None, anomaly: None }
    }

    /// Transaction 2 has failed. Another writer has begun one after 4.
    fn judged(required: &[u64], read: Read) -> String {
        let predecessors = [(1, vec![]), (2, vec![1]), (3, vec![1]), (4, vec![3]), (5, vec![4]), (OTHER, vec![4])];
        let check = Durability { predecessors: predecessors.into(), ..Durability::default() };
        check.judge(required, &read).map_or_else(|violation| violation.about, |()| "fine".to_owned())
    }

    #[test]
    fn failed_and_unsynced_transactions_are_optional() {
        assert_eq!(judged(&[3], read(&[1, 3])), "fine");
        assert_eq!(judged(&[3], read(&[1, 2, 3, 4])), "fine");
    }

    #[test]
    fn a_read_of_one_writer_need_not_have_the_others() {
        assert_eq!(judged(&[4, OTHER], Read { by: 1, all: false, ..read(&[OTHER]) }), "fine");
        assert_eq!(judged(&[4, OTHER], Read { by: 1, all: false, ..read(&[]) }), "lost");
    }

    #[test]
    fn each_violation_has_its_signature() {
        assert_eq!(judged(&[3], read(&[1, 2])), "lost");
        assert_eq!(judged(&[3, 5], read(&[1, 3, 4])), "lost");
        assert_eq!(judged(&[3], read(&[3])), "order");
        assert_eq!(judged(&[3], read(&[1, 3, 5])), "order");
        assert_eq!(judged(&[3], read(&[1, 3, OTHER])), "order");
        assert_eq!(judged(&[3], read(&[1, 3, 6])), "phantom");
        assert_eq!(judged(&[3], Read { mismatch: Some("torn".into()), ..read(&[1, 3]) }), "atomicity");
        assert_eq!(judged(&[3], Read { anomaly: Some("moved".into()), ..read(&[1, 3]) }), "isolation");
    }

    #[test]
    fn a_reopening_brings_no_transaction_back() {
        let judged = |after: &[u64]| judge_reopening(&Reopened { before: vec![1, 3], after: after.to_vec() });
        assert!(judged(&[1, 3]).is_ok() && judged(&[1]).is_ok());
        assert_eq!(judged(&[1, 2, 3]).unwrap_err().about, "reappeared");
    }

    #[test]
    fn the_signature_of_an_error_has_no_values() {
        assert_eq!(unexpected_error("open", "bad page: 0x1f (of 7)").about, "open:bad page of");
    }
}
