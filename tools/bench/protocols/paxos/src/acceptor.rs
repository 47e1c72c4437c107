//! The acceptor of section 2.2. One promise covers all slots, as in section 3.

use std::io;
use std::path::Path;

use crate::journal::{Journal, Record};
use crate::wire::{Ballot, Slot, Value, Votes};

pub struct Acceptor {
    pub promised: Ballot,
    pub votes: Votes,
    pub journal: Journal,
}

impl Acceptor {
    pub fn recover(directory: &Path) -> io::Result<Acceptor> {
        let (journal, records) = Journal::open(directory)?;
        let mut promised = Ballot::default();
        let mut votes = Votes::new();
        for record in records {
            match record {
                Record::Promised(ballot) => promised = ballot,
                Record::Accepted(slot, ballot, value) => drop(votes.insert(slot, (ballot, value))),
            }
        }
        Ok(Acceptor { promised, votes, journal })
    }

    /// Promises to accept nothing below this ballot.
    pub fn promise(&mut self, ballot: Ballot) {
        if ballot > self.promised {
            self.promised = ballot;
            self.journal.append(&Record::Promised(ballot));
        }
    }

    /// Accepts a proposal, whose ballot the caller has compared with the promise.
    pub fn accept(&mut self, slot: Slot, ballot: Ballot, value: Value) {
        // A ballot has one value for each slot, so a repeated request needs no new record.
        if self.votes.get(&slot).is_none_or(|(old, _)| *old != ballot) {
            self.journal.append(&Record::Accepted(slot, ballot, value.clone()));
            self.votes.insert(slot, (ballot, value));
        }
    }
}
