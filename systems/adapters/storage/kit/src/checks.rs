//! Crash consistency: the database opens after every crash, and has each acknowledged transaction, in order and
//! atomically.

use std::collections::BTreeMap;
use std::rc::Rc;

use sim::check::{ImageCheck, Invariant, Violation};
use sim::event::On;
use sim::{NodeId, event, fs, node, task};

use crate::Engine;
use crate::transaction::{self, Contents};

event! {
    /// The database is about to be opened.
    "engine.opening" => pub struct Opening {}
    /// All of the database was read.
    "engine.read" => pub struct Read {
        /// The transactions that are present, ascending.
        pub numbers: Vec<u64>,
        /// A disagreement between their commit records and the values.
        pub mismatch: Option<String>,
    }
    /// A transaction begins.
    "engine.attempt" => pub struct Attempt {
        /// The transaction.
        pub number: u64,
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
        /// `open`, `commit`, `read` or `maintain`.
        pub call: String,
        /// The engine's message.
        pub text: String,
        /// Whether a disk operation has failed since the open began.
        pub injected: bool,
    }
    /// A sync has failed in the engine's last call, with or without an error from the engine.
    "engine.sync_failed" => pub struct SyncFailed {}
}

impl Read {
    pub fn of(contents: &Contents) -> Read {
        Read { numbers: transaction::numbers(contents), mismatch: transaction::mismatch(contents) }
    }
}

/// The invariant, and the check of crash images: see the table in the crate's documentation.
#[derive(Clone, Default)]
pub struct Durability {
    /// Each attempted transaction, with the transaction that was visible when it began.
    predecessors: BTreeMap<u64, Option<u64>>,
    /// The newest transaction that must survive a crash.
    durable: Option<u64>,
    /// The newest transaction that the open database has shown or acknowledged.
    visible: Option<u64>,
    /// Whether a violation was reported. A run continues after a tolerated failure, whose consequences are not
    /// reported.
    broken: bool,
}

impl Durability {
    /// The two newest acknowledgements imply all others, through the predecessors.
    fn judge(&self, read: &Read) -> Result<(), Violation> {
        let is_missing = |number: &u64| read.numbers.binary_search(number).is_err();
        if let Some(number) = [self.durable, self.visible].into_iter().flatten().find(is_missing) {
            let text = format!("transaction {number} was acknowledged and is lost; {:?} are present", read.numbers);
            return Err(Violation::about("lost", text));
        }
        for number in &read.numbers {
            let Some(predecessor) = self.predecessors.get(number) else {
                return Err(Violation::about("phantom", format!("transaction {number} is present and never began")));
            };
            if let Some(before) = predecessor.filter(is_missing) {
                return Err(Violation::about("order", format!("transaction {number} is present without {before}")));
            }
        }
        read.mismatch.as_ref().map_or(Ok(()), |mismatch| Err(Violation::about("atomicity", mismatch)))
    }

    /// Takes the state of the disk into account.
    fn blame(&mut self, node: NodeId, verdict: Result<(), Violation>) -> Result<(), Violation> {
        match verdict {
            Err(_) if fs::damaged_disk(node) || std::mem::replace(&mut self.broken, true) => Ok(()),
            Err(found) if fs::failed_syncs() > 0 => {
                Err(Violation { about: format!("after-failed-sync:{}", found.about), ..found })
            }
            verdict => verdict,
        }
    }
}

/// An error that no injected fault explains. The signature has the first words of the message, but none with a digit.
fn unexpected_error(call: &str, text: &str) -> Violation {
    let is_word = |word: &&str| !word.is_empty() && word.chars().all(char::is_alphabetic);
    let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).filter(is_word).take(10).collect();
    Violation::about(format!("{call}:{}", words.join(" ")), format!("`{call}` failed on a working disk: {text}"))
}

impl Durability {
    /// Tracks the acknowledgements.
    fn follow(on: &mut On<Self>) {
        on.fold::<Opening>(|this, _, _| this.visible = None);
        on.fold::<Attempt>(|this, _, event| {
            this.predecessors.insert(event.number, this.visible);
        });
        on.fold::<Committed>(|this, _, event| {
            this.visible = Some(event.number);
            if event.sync {
                this.durable = this.visible;
            }
        });
    }
}

impl Invariant for Durability {
    const NAME: &'static str = "durability";

    fn subscribe(on: &mut On<Self>) {
        Durability::follow(on);
        on.event::<Read>(|this, moment, event| {
            let verdict = this.judge(event);
            this.visible = event.numbers.last().copied();
            this.blame(moment.node, verdict)
        });
        on.event::<Failed>(|this, moment, event| match event.injected {
            true => Ok(()),
            false => this.blame(moment.node, Err(unexpected_error(&event.call, &event.text))),
        });
    }
}

impl<E: Engine> ImageCheck<E> for Durability {
    const NAME: &'static str = "recovery";

    fn subscribe(on: &mut On<Self>) {
        Durability::follow(on);
        on.fold::<Read>(|this, _, event| this.visible = event.numbers.last().copied());
    }

    async fn open(mut self, engine: Rc<E>) -> Result<(), Violation> {
        let contents = task::blocking(move || {
            let mut database = engine.open().map_err(|error| unexpected_error("open", &error.to_string()))?;
            engine.read(&mut database).map_err(|error| unexpected_error("read", &error.to_string()))
        });
        self.visible = None;
        let verdict = contents.await.and_then(|contents| self.judge(&Read::of(&contents)));
        self.blame(node::this(), verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Transaction 2 has failed, 3 is durable, and 4 and 5 were not synced.
    fn judged(visible: Option<u64>, present: &[u64], mismatch: Option<&str>) -> String {
        let predecessors = [(1, None), (2, Some(1)), (3, Some(1)), (4, Some(3)), (5, Some(4))].into();
        let check = Durability { predecessors, durable: Some(3), visible, ..Durability::default() };
        let read = Read { numbers: present.to_vec(), mismatch: mismatch.map(str::to_owned) };
        check.judge(&read).map_or_else(|violation| violation.about, |()| "fine".to_owned())
    }

    #[test]
    fn failed_and_unsynced_transactions_are_optional() {
        assert_eq!(judged(None, &[1, 3], None), "fine");
        assert_eq!(judged(None, &[1, 2, 3, 4], None), "fine");
    }

    #[test]
    fn each_violation_has_its_signature() {
        assert_eq!(judged(None, &[1, 2], None), "lost");
        assert_eq!(judged(Some(5), &[1, 3, 4], None), "lost");
        assert_eq!(judged(None, &[3], None), "order");
        assert_eq!(judged(None, &[1, 3, 5], None), "order");
        assert_eq!(judged(None, &[1, 3, 6], None), "phantom");
        assert_eq!(judged(None, &[1, 3], Some("torn")), "atomicity");
    }

    #[test]
    fn the_signature_of_an_error_has_no_values() {
        assert_eq!(unexpected_error("open", "bad page: 0x1f (of 7)").about, "open:bad page of");
    }
}
