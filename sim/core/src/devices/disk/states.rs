//! Every outcome of a power loss, in place of a drawn one.
//!
//! The code that draws an outcome also makes these. It asks for a choice wherever it would draw: for each change of
//! names, for each length, and for each block of 4 KiB. [`Choices`] answers as an odometer does, so a choice that an
//! earlier one made impossible is never asked for.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::crash::survived;
use super::draws::{CrashDraws, split};
use super::{Disk, Inode, stale_block};
use crate::base::seed::Draw;
use crate::trace::digest::ValueHasher;

/// The answers to a sequence of choices.
#[derive(Clone, Debug, Default)]
pub(super) struct Choices {
    digits: Vec<Digit>,
    /// The number of choices that were asked for so far.
    asked: usize,
    /// Draws the answer to a new choice. Without it, that is the first alternative.
    draw: Option<Draw>,
}

/// The answer to one choice.
#[derive(Clone, Debug)]
struct Digit {
    answer: usize,
    alternatives: usize,
}

impl Choices {
    /// The answer to the next choice among so many alternatives.
    pub(super) fn choose(&mut self, alternatives: usize) -> usize {
        if self.asked == self.digits.len() {
            let answer = self.draw.map_or(0, |draw| split(draw, self.asked as u64).below(alternatives as u64));
            self.digits.push(Digit { answer: answer as usize, alternatives });
        }
        self.asked += 1;
        self.digits[self.asked - 1].answer
    }

    /// The next sequence of answers; `None` after the last.
    fn next(mut self) -> Option<Choices> {
        let last = self.digits.iter().rposition(|digit| digit.answer + 1 < digit.alternatives)?;
        self.digits.truncate(last + 1);
        self.digits[last].answer += 1;
        Some(self)
    }
}

/// One outcome of a power loss. It is valid until its disk changes.
#[derive(Clone, Debug)]
pub struct ChosenState {
    /// A hash of all names and bytes that are left.
    pub hash: u64,
    pub(super) choices: Choices,
}

/// The outcomes of a power loss of a disk as it is now.
pub struct CrashStates<'a> {
    disk: &'a Disk,
    inodes: BTreeMap<u64, Rc<Inode>>,
    /// The directories of the latest state. Their choices come first, so most states have those of the one before.
    directories: RefCell<Option<Directories>>,
}

/// The names that some directory operations leave. The hash of a state is a sum over its names, so those whose files
/// have only one outcome are added up once.
struct Directories {
    changes: BTreeSet<u64>,
    /// The sum for directories and for files without unsynced changes.
    settled: u64,
    /// For each other file, by its number, the hashes of its names.
    unsettled: BTreeMap<u64, Vec<u64>>,
}

impl Disk {
    /// The outcomes of a power loss.
    pub fn crash_states(&self) -> CrashStates<'_> {
        CrashStates { disk: self, inodes: self.namespace.inodes(), directories: RefCell::default() }
    }
}

impl CrashStates<'_> {
    /// Each combination of the blocks' versions, the lengths and the directory operations that the model allows. Equal
    /// states may come more than once.
    pub fn all(&self) -> impl Iterator<Item = ChosenState> {
        std::iter::successors(Some(self.state(Choices::default())), |state| {
            state.choices.clone().next().map(|choices| self.state(choices))
        })
    }

    /// Whether [`CrashStates::all`] lacks some, since too many changes of names, of a length or of a sector were
    /// unsynced.
    pub fn is_incomplete(&self) -> bool {
        self.disk.namespace.has_merged() || self.inodes.values().any(|inode| inode.content.borrow().has_forgotten())
    }

    /// One of the states, for a disk that has too many.
    pub fn drawn(&self, draw: Draw) -> ChosenState {
        self.state(Choices { draw: Some(draw), ..Choices::default() })
    }

    /// Asks for the same choices, in the same order, as a crash does.
    fn state(&self, choices: Choices) -> ChosenState {
        let draws = CrashDraws::chosen(choices, self.disk.model);
        let changes = self.disk.surviving_changes(&draws);
        let mut latest = self.directories.borrow_mut();
        if latest.as_ref().is_some_and(|cached| cached.changes != changes) {
            *latest = None;
        }
        let Directories { settled, unsettled, .. } = latest.get_or_insert_with(|| self.directories(changes));
        let mut hash = *settled;
        for (number, names) in unsettled {
            let content = self.inodes[number].content.borrow();
            let survival =
                content.survival(*number, self.disk.committed, &draws, &|draw| stale_block(&self.inodes, draw));
            let bytes = survived(content.bytes.clone(), &survival).hash();
            for &name in names.iter() {
                hash = add_entry(hash, name, bytes);
            }
        }
        ChosenState { hash, choices: Choices { asked: 0, ..draws.choices.take() } }
    }

    fn directories(&self, changes: BTreeSet<u64>) -> Directories {
        let mut settled = 0u64;
        let mut unsettled = BTreeMap::<u64, Vec<u64>>::new();
        for entry @ (_, _, number) in &self.disk.namespace.reachable_after(&changes) {
            let name = ValueHasher::hash(entry);
            match self.inodes.get(number).map(|inode| inode.content.borrow()) {
                // A directory has no bytes.
                None => settled = add_entry(settled, name, 0),
                Some(content) if content.is_settled() => settled = add_entry(settled, name, content.bytes.hash()),
                Some(_) => unsettled.entry(*number).or_default().push(name),
            }
        }
        Directories { changes, settled, unsettled }
    }
}

/// Adds an entry to the hash of a state, given the hashes of its name and of its bytes.
fn add_entry(sum: u64, name: u64, bytes: u64) -> u64 {
    sum.wrapping_add(ValueHasher::hash(&(name, bytes)))
}
