//! Tests what a power loss can leave after `set_len`, and on disks with different atomic write units.
//!
//! The *unit* is the number of bytes that the disk writes atomically. A sector has 512 bytes, and a page has eight
//! sectors. Either is *torn* if it holds a mixture of versions that never existed in the cache.
//!
//! An *outcome* describes the file after the crash, with one character for each sector: `A.B` is a sector of `A`, one
//! of zeros, and one of `B`. [`assert_outcomes`] takes all possible outcomes, and [`Crash::may_leave`] some of them.
//!
//! The crate `seeds` chooses the seeds of these tests. A *search* is its mode with many fresh seeds, and only a search
//! has enough runs to check how often something happens.

use std::collections::BTreeSet;

use seedbed::fs::{self, File};
use seedbed::node;

use super::crash::{
    Crash, after_crash, assert_outcomes, durable, read_sectors, read_text, sectors, wait_for_disk_fault,
    wait_for_end_of_disk_fault,
};

const SECTOR: usize = 512;

/// An experiment on a disk that writes `atomic` bytes atomically. Its outcome describes the sectors of the file `f`.
fn crash_with_unit(atomic: u16, write: impl AsyncFn() + Copy + Send + Sync + 'static) -> Crash {
    after_crash(write, async || read_sectors("f").await).with_unit(atomic)
}

/// Whether each block of `size` bytes is filled with a single letter, and so comes from a single write.
fn has_uniform_blocks(bytes: &[u8], size: usize) -> bool {
    bytes.chunks(size).all(|block| block.iter().all(|byte| *byte == block[0]))
}

// ---- lengths -----------------------------------------------------------------------------------------------------

#[test]
fn a_truncation_leaves_the_old_or_the_new_length_until_either_sync() {
    async fn truncate() -> File {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.set_len(SECTOR as u64).await.unwrap();
        file
    }

    // The length and the data reach the disk independently. So if the old length survives, each of the two sectors
    // that were cut off may still have its data, or may read as zeros.
    let unsynced = after_crash(async || drop(truncate().await), async || read_sectors("f").await);
    assert_outcomes(&unsynced, &["A", "A..", "A.A", "AA.", "AAA"]);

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
    // The file may end after any new sector, and a lost append reads as zeros.
    crash.may_leave(&["AAA", "A", "AB", "ABC", "ABCC", "A.CC"]);

    // A length other than three shows that the truncation has survived, so sectors 1 and 2 must have lost their `A`.
    // Sector 3 is not checked, because a sector beyond the old end may hold any data of the disk.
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

    // Here an outcome has one letter for each byte. A piece is a run of equal letters, so `AABBBA` has three pieces.
    let pieces = |outcome: &str| outcome.as_bytes().chunk_by(|a, b| a == b).count();
    for atomic in [1, 8, 512, 4096] {
        let crash = after_crash(overwritten, async || read_text("f").await).with_unit(atomic);
        for outcome in crash.sample().keys() {
            assert!(has_uniform_blocks(outcome.as_bytes(), atomic.into()), "{atomic}: {outcome}");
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
        for first_sector in [0, 4, 8, 12] {
            file.write_all_at(&[b'B'; 4 * SECTOR], first_sector * SECTOR as u64).await.unwrap();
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
        for (byte, sector_count) in [(b'B', 1), (b'C', 8), (b'D', 8), (b'E', 8)] {
            file.write_all_at(&vec![byte; sector_count * SECTOR], 0).await.unwrap();
        }

        // The list of all crash states has five pages: the synced one, and one for each write.
        let states = fs::crash_states(node::this(), 5).unwrap();
        let pages = BTreeSet::from_iter(states.iter().map(|state| sectors(state.read("f").unwrap())));
        assert_eq!(pages.len(), 5);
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
    // The two halves of the page take turns: AAAAAAAA, BBBBAAAA, BBBBBBBB, CCCCBBBB, and so on up to P. That is more
    // versions than the simulated disk remembers for a sector, so it has to forget some.
    let overwritten = async || {
        let file = durable("f", &[b'A'; 8 * SECTOR]).await;
        for byte in b'B'..=b'P' {
            for first_sector in [0, 4] {
                file.write_all_at(&[byte; 4 * SECTOR], first_sector * SECTOR as u64).await.unwrap();
            }
        }
        assert_eq!(fs::crash_states(node::this(), 1000), None, "the list of states would be incomplete");
    };

    let found = crash_with_unit(4096, overwritten).sample();
    for page in found.keys() {
        // In each version that has existed, the first half equals the second or is one letter ahead.
        let first_half = page.as_bytes()[0];
        let second_half = page.as_bytes()[4];
        assert!(first_half == second_half || first_half == second_half + 1, "{page} is torn");
    }

    // The page has had 31 versions. Although each run forgets some, a search must see two thirds of them.
    let minimum = if seeds::is_search() { 21 } else { 2 };
    assert!(found.len() >= minimum, "{found:?}");
}

#[test]
fn a_failed_sync_often_drops_whole_pages_or_everything() {
    let write = async || {
        let file = durable("f", &[b'A'; 64 * SECTOR]).await;
        wait_for_disk_fault().await;
        file.write_all_at(&[b'B'; 64 * SECTOR], 0).await.unwrap();
        assert!(file.sync_all().await.is_err());
    };

    // The outcome names the largest unit in which old and new data are not mixed.
    let largest_whole_unit = async || {
        let bytes = fs::read("f").await.unwrap();
        let units = [(64 * SECTOR, "everything"), (8 * SECTOR, "pages"), (SECTOR, "sectors")];
        let (_, name) = units.into_iter().find(|(size, _)| has_uniform_blocks(&bytes, *size)).unwrap();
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
        wait_for_disk_fault().await;
        file.write_all_at(&[b'B'; 16 * SECTOR], 0).await.unwrap();
        assert!(file.sync_all().await.is_err());
        wait_for_end_of_disk_fault().await;
        let cached = fs::read("f").await.unwrap();
        assert!(has_uniform_blocks(&cached, 8 * SECTOR), "torn");
    };

    // At least one of the two pages is lost.
    let crash = crash_with_unit(4096, write).with_failing_syncs();
    assert_outcomes(&crash, &["AAAAAAAAAAAAAAAA", "AAAAAAAABBBBBBBB", "BBBBBBBBAAAAAAAA"]);
}
