//! Crash outcomes of `set_len`, and of each atomic write unit.
//!
//! An outcome has one character for each sector of the file: `A.B` is a sector of `A`, one of zeros, and one of `B`.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::fs::{self, File};
use seedbed::{node, time};

use super::crash::{Crash, after_crash, assert_outcomes, durable, read_sectors, read_text, sectors};

const SECTOR: usize = 512;

/// An experiment on a disk that writes `atomic` bytes atomically. Its outcome describes the sectors of the file `f`.
fn crash_with_unit(atomic: u16, write: impl AsyncFn() + Copy + Send + Sync + 'static) -> Crash {
    after_crash(write, async || read_sectors("f").await).with_unit(atomic)
}

// ---- lengths -----------------------------------------------------------------------------------------------------

#[test]
fn a_truncation_leaves_the_old_or_the_new_length_until_either_sync() {
    async fn truncate() -> File {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.set_len(SECTOR as u64).await.unwrap();
        file
    }
    assert_outcomes(
        &after_crash(async || drop(truncate().await), async || read_sectors("f").await),
        &["A", "A..", "A.A", "AA.", "AAA"],
    );

    let synced = async || truncate().await.sync_data().await.unwrap();
    assert_outcomes(&after_crash(synced, async || read_sectors("f").await), &["A"]);
    let synced = async || truncate().await.sync_all().await.unwrap();
    assert_outcomes(&after_crash(synced, async || read_sectors("f").await), &["A"]);
}

#[test]
fn an_extension_is_atomic_and_reads_as_zeros() {
    let extended = async || durable("f", &[b'A'; SECTOR]).await.set_len(3 * SECTOR as u64).await.unwrap();
    assert_outcomes(&after_crash(extended, async || read_sectors("f").await), &["A", "A.."]);

    // A lost write into the extension leaves zeros too, and never the data of another file.
    let written = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        durable("other", &[b'O'; 4 * SECTOR]).await;
        file.set_len(3 * SECTOR as u64).await.unwrap();
        file.write_all_at(&[b'B'; SECTOR], 2 * SECTOR as u64).await.unwrap();
    };
    assert_outcomes(&after_crash(written, async || read_sectors("f").await), &["A", "A..", "A.B"]);
}

#[test]
fn truncated_data_does_not_return_when_the_file_grows_again() {
    let write = async || {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.set_len(SECTOR as u64).await.unwrap();
        file.append(&[b'B'; SECTOR]).await.unwrap();
        file.append(&[b'C'; 2 * SECTOR]).await.unwrap();
    };
    let crash = after_crash(write, async || read_sectors("f").await);
    crash.may_leave(&["AAA", "A", "AB", "ABC", "ABCC", "A.CC"]);

    // Only sectors 1 and 2 are checked, because a sector beyond the old end may hold any data of the disk.
    for outcome in crash.sample().keys() {
        let has_old_length = outcome.len() == 3;
        let has_truncated_data = outcome.chars().skip(1).take(2).any(|sector| sector == 'A');
        assert!(has_old_length || !has_truncated_data, "{outcome}");
    }
}

// ---- units -------------------------------------------------------------------------------------------------------

#[test]
fn a_sector_is_torn_where_the_unit_is_smaller() {
    let overwritten = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
    };
    let is_whole = |unit: &[u8]| unit.iter().all(|byte| *byte == unit[0]);

    // A piece is a run of bytes that are all old or all new.
    let pieces = |outcome: &str| outcome.as_bytes().chunk_by(|a, b| a == b).count();
    for atomic in [1, 8, 512, 4096] {
        let crash = after_crash(overwritten, async || read_text("f").await).with_unit(atomic);
        for outcome in crash.sample().keys() {
            assert!(outcome.as_bytes().chunks(atomic.into()).all(is_whole), "{atomic}: {outcome}");
        }
        crash.may_leave_some("one piece", |outcome| pieces(outcome) == 1);
        if usize::from(atomic) < SECTOR {
            crash.may_leave_some("two pieces", |outcome| pieces(outcome) == 2);
            crash.may_leave_some("many pieces", |outcome| pieces(outcome) > 8);
        }
    }
}

#[test]
fn a_page_is_not_torn_where_the_unit_is_a_page() {
    let overwritten = async || {
        let file: File = durable("f", &[b'A'; 16 * SECTOR]).await;
        for half in [0, 4, 8, 12] {
            file.write_all_at(&[b'B'; 4 * SECTOR], half * SECTOR as u64).await.unwrap();
        }
    };

    // The file has two pages of eight sectors. Each page independently keeps one of its three versions.
    let versions = ["AAAAAAAA", "BBBBAAAA", "BBBBBBBB"];
    let all: Vec<String> = versions.iter().flat_map(|left| versions.map(|right| [left, right].concat())).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    assert_outcomes(&crash_with_unit(4096, overwritten), &all);
    crash_with_unit(512, overwritten).may_leave_some("a torn page", |outcome| !all.contains(&outcome));
}

#[test]
fn a_whole_page_may_keep_any_version_that_it_had() {
    let overwritten = async || {
        let file = durable("f", &[b'A'; 8 * SECTOR]).await;
        for (byte, sectors) in [(b'B', 1), (b'C', 8), (b'D', 8), (b'E', 8)] {
            file.write_all_at(&vec![byte; sectors * SECTOR], 0).await.unwrap();
        }
        let states = fs::crash_states(node::this(), 5).unwrap();
        assert_eq!(BTreeSet::from_iter(states.iter().map(|state| sectors(state.read("f").unwrap()))).len(), 5);
    };

    let versions = ["AAAAAAAA", "BAAAAAAA", "CCCCCCCC", "DDDDDDDD", "EEEEEEEE"];
    assert_outcomes(&crash_with_unit(4096, overwritten), &versions);
    crash_with_unit(512, overwritten).may_leave(&versions);
    crash_with_unit(512, overwritten).may_leave_some("a torn page", |outcome| !versions.contains(&outcome));

    // No version is so rare that a sweep would miss it.
    if seeds::is_search() {
        for atomic in [512, 4096] {
            let found = crash_with_unit(atomic, overwritten).percentages();
            assert!(versions.iter().all(|version| found[*version] >= 2.0), "{atomic}: {found:?}");
        }
    }
}

#[test]
fn a_page_is_not_torn_although_its_sectors_forget_different_versions() {
    // Each write raises the letter of one half, so the first half is never more than one letter ahead.
    let overwritten = async || {
        let file = durable("f", &[b'A'; 8 * SECTOR]).await;
        for byte in b'B'..=b'P' {
            for half in [0, 4] {
                file.write_all_at(&[byte; 4 * SECTOR], half * SECTOR as u64).await.unwrap();
            }
        }
        assert_eq!(fs::crash_states(node::this(), 1000), None, "the list of states would be incomplete");
    };

    let found = crash_with_unit(4096, overwritten).sample();
    let was_cached = |page: &[u8]| [page[4], page[4] + 1].contains(&page[0]);
    assert!(found.keys().all(|page| was_cached(page.as_bytes())), "{found:?}");
    let minimum = if seeds::is_search() { 21 } else { 2 };
    assert!(found.len() >= minimum, "{found:?}");
}

#[test]
fn a_failed_sync_often_drops_whole_pages_or_everything() {
    let write = async || {
        let file = durable("f", &[b'A'; 64 * SECTOR]).await;
        time::sleep(Duration::from_millis(30)).await;
        file.write_all_at(&[b'B'; 64 * SECTOR], 0).await.unwrap();
        assert!(file.sync_all().await.is_err());
    };

    // The outcome names the largest unit in which old and new data are not mixed.
    let largest_whole_unit = async || {
        let bytes = fs::read("f").await.unwrap();
        let is_whole = |size| bytes.chunks(size).all(|part| part.iter().all(|byte| *byte == part[0]));
        let units = [(64 * SECTOR, "everything"), (8 * SECTOR, "pages"), (SECTOR, "sectors")];
        let (_, name) = units.into_iter().find(|(size, _)| is_whole(*size)).unwrap();
        name.to_owned()
    };

    let crash = after_crash(write, largest_whole_unit).with_failing_syncs();
    crash.may_leave(&["everything", "pages", "sectors"]);
    if seeds::is_search() {
        let found = crash.percentages();
        assert!(found.len() == 3 && found.values().all(|&percent| percent >= 20.0), "{found:?}");
    }
}

#[test]
fn a_failed_sync_drops_whole_units() {
    let write = async || {
        let file = durable("f", &[b'A'; 16 * SECTOR]).await;
        time::sleep(Duration::from_millis(30)).await;
        file.write_all_at(&[b'B'; 16 * SECTOR], 0).await.unwrap();
        assert!(file.sync_all().await.is_err());
        time::sleep(Duration::from_millis(20)).await;
        let shown = fs::read("f").await.unwrap();
        assert!(shown.chunks(8 * SECTOR).all(|page| page.iter().all(|byte| *byte == page[0])), "torn");
    };

    // At least one of the two pages is lost.
    let crash = crash_with_unit(4096, write).with_failing_syncs();
    assert_outcomes(&crash, &["AAAAAAAAAAAAAAAA", "AAAAAAAABBBBBBBB", "BBBBBBBBAAAAAAAA"]);
}
