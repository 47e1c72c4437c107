//! Segments, and the two rules for beginning one.
//!
//! The whole log rests on two rules:
//!
//! - **A segment begins only when all earlier records are settled**: each is durable, or was declared lost. So the
//!   existence of a segment is proof: a corrupt record before it is damaged, not torn.
//! - **A later segment supersedes earlier ones** from its first record on. To truncate the log is to begin a segment at
//!   that record: one name, which exists after a crash or does not. From that moment the bytes after the truncation do
//!   not count, even if a crash restores a truncated length or a removed file.
//!
//! Each opening of a log begins a segment. So the bytes of a segment are written once: each place has the bytes that
//! were first written there, or is damaged. A writer never appends to an end that is uncertain.

use std::rc::Rc;

use seedbed::fs::{self, File, OpenOptions};
use seedbed::planted;

use super::format::{HEADER, Kind, Name};
use super::{Location, format};
use crate::directory::{TEMP_SUFFIX, join};
use crate::error::Context;
use crate::{StorageError, directory};

/// The place of a record in its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// The offset of its header.
    pub offset: u64,
    /// The length of its payload.
    pub len: u32,
}

/// The place of a lost record.
pub(super) const LOST: Place = Place { offset: u64::MAX, len: 0 };

/// A segment with the places of its records, which take sixteen bytes of memory each.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    /// The name of the segment.
    pub name: Name,
    /// The path of its file.
    pub path: Rc<str>,
    /// The open file.
    pub file: File,
    /// The places of its records, from the first on; [`LOST`] for lost records.
    pub places: Vec<Place>,
    /// The ranges of earlier records that were declared lost as ambiguous, as noted in this segment.
    pub notes: Vec<(u64, u64)>,
    /// The offset at which the last record ends.
    pub end: u64,
}

impl Segment {
    /// The last record; one less than the first if there is none.
    pub(super) fn last(&self) -> u64 {
        self.name.first + self.places.len() as u64 - 1
    }

    /// The place of a record, or [`LOST`].
    pub(super) fn place(&self, index: u64) -> Place {
        let at = index.checked_sub(self.name.first).and_then(|at| self.places.get(at as usize));
        at.copied().unwrap_or(LOST)
    }

    /// The place of a record's payload.
    pub(super) fn location(&self, place: Place) -> Location {
        Location { path: self.path.clone(), offset: place.offset + HEADER as u64, len: u64::from(place.len) }
    }

    /// Opens the file of a segment without reading it.
    pub(super) async fn open(dir: &str, name: Name) -> Result<Segment, StorageError> {
        let path = join(dir, &name.file_name());
        let file = OpenOptions::new().read(true).write(true).open(&path).await.context("open", &path)?;
        Ok(Segment { name, path: path.into(), file, places: Vec::new(), notes: Vec::new(), end: 0 })
    }

    /// Begins an empty segment. Its name is durable after a sync of the directory. Until then no record in it may be
    /// acknowledged.
    ///
    /// `ambiguous` are ranges of records that were declared lost. They are noted at the beginning of the segment, and
    /// are durable before the segment has its name. Otherwise the name would prove that those records had been durable.
    pub(super) async fn begin(dir: &str, name: Name, ambiguous: &[(u64, u64)]) -> Result<Segment, StorageError> {
        let path = join(dir, &name.file_name());
        let temp = format!("{path}{TEMP_SUFFIX}");
        let begun = if ambiguous.is_empty() { &path } else { &temp };
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(begun).await;
        let file = file.context("create", begun)?;
        let mut notes = Vec::new();
        for &(first, last) in ambiguous {
            format::put(&mut notes, &name, 0, Kind::Lost, name.first, name.first - 1, &format::note(first, last));
        }
        if !notes.is_empty() {
            file.write_all_at(&notes, 0).await.context("write", &temp)?;
            file.sync_data().await.context("sync", &temp)?;
            fs::rename(&temp, &path).await.context("rename", &temp)?;
        }
        Ok(Segment {
            name,
            path: path.into(),
            file,
            places: Vec::new(),
            notes: ambiguous.to_vec(),
            end: notes.len() as u64,
        })
    }

    /// Begins a segment that truncates the log at its first record. The truncation is durable when this returns.
    pub(super) async fn cut(dir: &str, name: Name, ambiguous: &[(u64, u64)]) -> Result<Segment, StorageError> {
        let segment = Segment::begin(dir, name, ambiguous).await?;
        if planted!("wal.cut-without-sync") {
            return Ok(segment);
        }
        directory::sync(dir).await?;
        Ok(segment)
    }

    /// Frees the space after the last record, if possible. No rule depends on it, since those bytes are superseded.
    pub(super) async fn shrink(&mut self) {
        let end = match self.places.last() {
            // The bytes after it may be fragments of the record.
            Some(&LOST) => return,
            Some(place) => place.offset + format::size(place.len as usize),
            None => 0,
        };
        if self.file.set_len(end).await.is_ok() {
            self.end = end;
        }
    }
}
