//! The draws of a crash: one mode for the disk, and one draw for each sector, length and directory operation.

use std::cell::RefCell;

use super::model::{Behaviour, FileSystem};
use super::states::Choices;
use crate::base::seed::{Draw, GOLDEN_RATIO, Key, Probability, fold};

/// Derives the n-th independent draw from one draw.
pub(super) fn split(draw: Draw, n: u64) -> Draw {
    Draw(fold(draw.0 ^ n.wrapping_mul(GOLDEN_RATIO), 0xA076_1D64_78BD_642F)).again()
}

/// The part of the unsynced data that survives a crash.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Mode {
    /// Nothing.
    Nothing,
    /// All of it.
    Everything,
    /// A prefix: the writes up to this sequence number.
    Until(u64),
    /// Each sector and each directory operation independently, with this probability.
    Each(Probability),
    /// Names and lengths, and zeros for the data: the journal has committed before the write-back.
    Metadata,
    /// What the [`Choices`] say.
    Chosen,
}

/// The decision for which a draw is made.
#[derive(Clone, Copy)]
pub(super) enum Decision {
    Mode = 1,
    Sector,
    Unwritten,
    Length,
    Name,
    Page,
}

/// The allowed effects of a crash.
#[derive(Clone, Copy, Debug)]
pub(super) struct CrashModel {
    pub file_system: FileSystem,
    /// The atomic write unit, in bytes.
    pub atomic: usize,
}

/// The draws of one crash of one disk.
pub(super) struct CrashDraws {
    /// Without a key nothing is drawn, and unwritten sectors read as zeros.
    key: Option<Key>,
    crash: u64,
    pub mode: Mode,
    pub model: CrashModel,
    pub choices: RefCell<Choices>,
}

impl CrashDraws {
    /// The draws of a disk's n-th crash. `span` is the first and the last unsynced sequence number.
    pub(super) fn drawn(key: Key, crash: u64, span: (u64, u64), model: CrashModel) -> CrashDraws {
        let mut draws = CrashDraws { key: Some(key), crash, ..CrashDraws::fixed(Mode::Nothing, model) };
        let draw = draws.draw(Decision::Mode, 0, 0);
        draws.mode = match draw.below(16) {
            _ if draws.draw(Decision::Mode, 0, 1).below(8) == 0 => Mode::Metadata,
            0..3 => Mode::Nothing,
            3..5 => Mode::Everything,
            5..9 => Mode::Until(draw.again().between(span.0.saturating_sub(1).min(span.1), span.1)),
            // Other modes cover all and nothing.
            _ => Mode::Each(Probability::new(0.1 + 0.8 * draw.again().unit())),
        };
        draws
    }

    /// A crash with a given mode, without randomness.
    pub(super) fn fixed(mode: Mode, model: CrashModel) -> CrashDraws {
        CrashDraws { key: None, crash: 0, mode, model, choices: RefCell::default() }
    }

    /// One of all possible crashes.
    pub(super) fn chosen(choices: Choices, model: CrashModel) -> CrashDraws {
        CrashDraws { choices: RefCell::new(choices), ..CrashDraws::fixed(Mode::Chosen, model) }
    }

    /// The chosen one of some alternatives.
    pub(super) fn choose<T>(&self, mut alternatives: Vec<T>) -> T {
        alternatives.swap_remove(self.choices.borrow_mut().choose(alternatives.len()))
    }

    /// The draw about something, such as a sector of an inode.
    pub(super) fn draw(&self, decision: Decision, which: u64, part: u64) -> Draw {
        match self.key {
            Some(key) => {
                let entity = fold(which ^ 0xD6E8_FEB8_6659_FD93, part ^ 0x8EBC_6AF0_9C88_C6E3);
                key.draw(entity, (decision as u64) << 56 ^ self.crash)
            }
            None => Draw(0),
        }
    }

    /// Whether a sector that was never written may hold something else than zeros.
    pub(super) fn has_garbage(&self) -> bool {
        self.key.is_some() && self.mode != Mode::Metadata && self.model.file_system.allows(Behaviour::Garbage)
    }

    /// Whether the change of a name or a length with this sequence number survives.
    pub(super) fn keeps(&self, seq: u64, draw: Draw) -> bool {
        match self.mode {
            Mode::Nothing => false,
            Mode::Everything | Mode::Metadata => true,
            Mode::Until(last) => seq <= last,
            Mode::Each(p) => draw.chance(p),
            Mode::Chosen => self.choose(vec![false, true]),
        }
    }

    /// Whether the write with this sequence number survives.
    pub(super) fn keeps_data(&self, seq: u64, draw: Draw) -> bool {
        self.mode != Mode::Metadata && self.keeps(seq, draw)
    }
}
