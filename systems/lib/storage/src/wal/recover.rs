//! Recovery: opening a log after a crash.
//!
//! Readable bytes are not durable bytes. After a crash of the process alone, or after a failed sync, the page cache has
//! bytes that are not on the disk, and a failed sync marks some of them as *clean*, so that no later sync writes them
//! (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020). So recovery writes everything that is
//! not known to be durable once more, the same bytes to the same place, and syncs it, before it returns the log.
//!
//! A crash may interrupt recovery at any point, and recovery then starts from the beginning. Each step leaves a log
//! with the same meaning, so the order of the steps matters:
//!
//! 1. Write and sync the tail again, and sync the names. All remaining records are then durable.
//! 2. Begin a new segment at the first torn record, or after the last record. Its name is durable before the next
//!    step, and says that all earlier records are settled, which is true since step 1.
//! 3. Write the marks. Until then the old marks are valid.
//! 4. Remove superseded files, and files before the first record. If a crash brings them back, they are still
//!    superseded, or before the first record. This step comes last because the mark with the first record may have been
//!    in the page cache only; without the mark, removed files would leave a hole.

use seedbed::{event, planted, reachable, sometimes};

use super::classify::{Facts, classify};
use super::format::Name;
use super::log::{Log, unlink};
use super::mark::{Mark, MarkFile};
use super::scan::{Scan, fetch, scan};
use super::segment::{LOST, Segment};
use super::{Options, Recovery};
use crate::directory::join;
use crate::error::Context;
use crate::window::Window;
use crate::{StorageError, directory};

/// The segments of a directory.
struct Listed {
    /// The segments that count, each with the first record of the segment that supersedes it.
    live: Vec<(Name, u64)>,
    /// The segments that were superseded or truncated.
    dead: Vec<Name>,
}

/// Opens the log in a directory, and repairs it.
pub(super) async fn open(options: Options) -> Result<(Log, Recovery), StorageError> {
    let dir = &options.dir;
    directory::create_dir(dir).await?;
    let files = directory::list_and_clean(dir).await?;
    let mut names: Vec<Name> = files.iter().filter_map(|file| Name::parse(file)).collect();
    names.sort_by_key(|name| (name.sequence, name.salt));
    let (marks, found, mut window) = MarkFile::open(dir, &files, names.is_empty()).await?;
    // If all marks are lost, the segments alone describe the log.
    let mut mark = found.newest.unwrap_or(Mark { first: names.first().map_or(1, |name| name.first), ..Mark::START });
    let newest = names.last().map_or(0, |name| name.sequence);
    let sequence = newest.max(mark.segment) + 1;
    // A mark does not know of later truncations.
    for name in names.iter().filter(|name| name.sequence > mark.segment) {
        mark.written = mark.written.min(name.first - 1);
        mark.synced = mark.synced.min(name.first - 1);
    }
    let Listed { live, dead } = list(names, mark.first);

    let mut segments = Vec::new();
    let mut scans: Vec<Scan> = Vec::new();
    for &(name, bound) in &live {
        let mut segment = Segment::open(dir, name).await?;
        scans.push(scan(&mut window, &mut segment, bound).await?);
        if bound < u64::MAX {
            segment.places.resize((bound - name.first) as usize, LOST);
        }
        segments.push(segment);
    }
    let noted = merge(segments.iter().flat_map(|segment| segment.notes.clone()), mark.first);
    for segment in &mut segments {
        mark_lost(segment, &noted);
    }

    let facts = facts(&segments, &scans, &mark, newest, found.sound, &noted);
    let classification = classify(&facts);
    let first = segments.first().map_or(mark.first, |segment| segment.name.first.max(mark.first));
    let mut recovery = classification.report(first, &noted);
    recovery.read = scans.iter().map(|scan| scan.read).sum();
    recovery.buffer = scans.iter().map(|scan| scan.buffer).max().unwrap_or(0);
    event::note(recovery.clone());
    sometimes!(classification.torn.is_some(), "wal: a torn tail is truncated");
    sometimes!(!classification.corrupt.is_empty(), "wal: records are corrupt");
    sometimes!(!classification.ambiguous.is_empty(), "wal: records are ambiguous");

    // Step 1.
    let last = classification.last;
    if let Some(segment) = segments.last() {
        rewrite(&mut window, segment, facts.synced, last).await?;
        directory::sync(dir).await?;
    }

    // Step 2.
    let mut log = Log { options, first, last, segments, unnamed: false, marks, mark };
    let dir = log.options.dir.clone();
    let mut notes = log.to_note(last + 1);
    sometimes!(!notes.is_empty(), "wal: a note of ambiguous records moves to a new segment");
    notes.extend(classification.ambiguous);
    let begun = Segment::cut(&dir, Name::new(sequence, last + 1), &notes).await?;

    let overruled = log.forget_from(last + 1).into_iter().map(|segment| segment.name);
    let dead = dead.into_iter().chain(overruled).map(|name| join(&dir, &name.file_name()));
    if let Some(segment) = log.segments.last_mut() {
        segment.places.resize((last + 1 - segment.name.first) as usize, LOST);
        if classification.torn.is_some() {
            segment.shrink().await;
        }
    }
    log.segments.push(begun);
    log.first = first.max(log.segments[0].name.first);

    // Step 3.
    log.mark = log.marks.settle(log.settled()).await?;

    // Step 4.
    unlink(&dir, dead).await?;
    Ok((log, recovery))
}

/// Separates the segments that count from those that a later segment supersedes from their first record on, and from
/// those before the first record.
fn list(names: Vec<Name>, first: u64) -> Listed {
    let mut listed = Listed { live: Vec::new(), dead: Vec::new() };
    let mut bound = u64::MAX;
    for name in names.into_iter().rev() {
        if name.first >= bound || bound <= first {
            listed.dead.push(name);
        } else {
            listed.live.push((name, bound));
        }
        bound = bound.min(name.first);
    }
    sometimes!(!listed.dead.is_empty(), "wal: a recovery finds a dead segment");
    listed.live.reverse();
    listed
}

/// Sorts ranges, merges adjacent ones, and removes what lies before `first`.
fn merge(ranges: impl IntoIterator<Item = (u64, u64)>, first: u64) -> Vec<(u64, u64)> {
    let mut ranges: Vec<(u64, u64)> = ranges.into_iter().filter(|range| range.1 >= first).collect();
    ranges.sort_unstable();
    let mut merged: Vec<(u64, u64)> = Vec::new();
    for (a, b) in ranges {
        match merged.last_mut() {
            Some((_, end)) if a <= *end + 1 => *end = b.max(*end),
            _ => merged.push((a.max(first), b)),
        }
    }
    merged
}

/// A record that was declared lost stays lost, even if it is readable this time.
fn mark_lost(segment: &mut Segment, noted: &[(u64, u64)]) {
    let first = segment.name.first;
    for &(a, b) in noted {
        for index in a.max(first)..=b.min(segment.last()) {
            segment.places[(index - first) as usize] = LOST;
        }
    }
}

fn facts(segments: &[Segment], scans: &[Scan], mark: &Mark, newest: u64, sound: bool, noted: &[(u64, u64)]) -> Facts {
    let mut missing = Vec::new();
    // Names do not rot, so a hole at the beginning means that a file was removed.
    let begin = segments.first().map_or(mark.first, |segment| segment.name.first);
    if begin > mark.first {
        missing.push((mark.first, begin - 1));
    }
    for segment in segments {
        let places = segment.places.iter().enumerate().filter(|(_, place)| **place == LOST);
        let lost = places.map(|(at, _)| segment.name.first + at as u64).filter(|&index| index >= mark.first);
        missing.extend(lost.filter(|&index| !within(noted, index)).map(|index| (index, index)));
    }
    let proved = scans.iter().map(|scan| scan.proved).max().unwrap_or(0);
    let before = segments.last().map_or(mark.first - 1, |segment| segment.name.first - 1);
    let last = scans.last();
    Facts {
        missing: merge(missing, mark.first),
        seen: last.map_or(before, |scan| scan.seen),
        junk: last.map_or(0, |scan| scan.junk),
        synced: mark.synced.max(proved).max(before),
        written: mark.written,
        unfinished: mark.segment > newest || mark.segment == newest && last.is_some_and(|scan| scan.length < mark.end),
        sound,
    }
}

fn within(ranges: &[(u64, u64)], index: u64) -> bool {
    let after = ranges.partition_point(|range| range.0 <= index);
    after > 0 && ranges[after - 1].1 >= index
}

/// Writes and syncs the records after `synced` again, since they may be in the page cache only. They are all in the
/// last segment, which began when all earlier records were durable.
async fn rewrite(window: &mut Window, segment: &Segment, synced: u64, last: u64) -> Result<(), StorageError> {
    if planted!("wal.trust-cache") {
        return Ok(());
    }
    window.switch_to(&segment.file, &segment.path);
    for index in synced + 1..=last {
        let place = segment.place(index);
        if place == LOST {
            continue;
        }
        let Some((header, payload)) = fetch(window, segment, place.offset).await? else {
            // The record was valid a moment ago. The next attempt will classify it.
            let why = "a record changed while the log was being opened";
            return Err(StorageError::Corrupt { path: segment.path.to_string(), offset: place.offset, why });
        };
        reachable!("wal: a recovery writes a record again");
        let mut record = header.encode(&segment.name, place.offset).to_vec();
        record.extend_from_slice(&payload);
        record.resize(header.size() as usize, 0);
        segment.file.write_all_at(&record, place.offset).await.context("write", &segment.path)?;
    }
    let synced = segment.file.sync_data().await.context("sync", &segment.path);
    if planted!("wal.ignore-sync-error") {
        return Ok(());
    }
    synced
}
