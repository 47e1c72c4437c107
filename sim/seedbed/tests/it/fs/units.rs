//! Crash outcomes of `set_len`, and of each atomic write unit.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::fs::{self, File};
use seedbed::{node, time};

use super::crash::{Crash, after_crash, durable, exactly, look, sectors, text};

const SECTOR: usize = 512;

fn on(atomic: u16, first: impl AsyncFn() + Copy + Send + Sync + 'static) -> Crash {
    after_crash(first, async || look("f").await).with_unit(atomic)
}

// ---- lengths -----------------------------------------------------------------------------------------------------

#[test]
fn a_cut_has_the_old_or_the_new_length_and_is_durable_by_either_sync() {
    async fn cut() -> File {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.set_len(SECTOR as u64).await.unwrap();
        file
    }
    exactly(&after_crash(async || drop(cut().await), async || look("f").await), &["A", "A..", "A.A", "AA.", "AAA"]);
    let synced = async || cut().await.sync_data().await.unwrap();
    exactly(&after_crash(synced, async || look("f").await), &["A"]);
    let synced = async || cut().await.sync_all().await.unwrap();
    exactly(&after_crash(synced, async || look("f").await), &["A"]);
}

#[test]
fn an_extension_is_whole_and_reads_as_zeros() {
    let extended = async || durable("f", &[b'A'; SECTOR]).await.set_len(3 * SECTOR as u64).await.unwrap();
    exactly(&after_crash(extended, async || look("f").await), &["A", "A.."]);
    // What is written into it and lost is zeros too, never garbage.
    let written = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        durable("other", &[b'O'; 4 * SECTOR]).await;
        file.set_len(3 * SECTOR as u64).await.unwrap();
        file.write_all_at(&[b'B'; SECTOR], 2 * SECTOR as u64).await.unwrap();
    };
    exactly(&after_crash(written, async || look("f").await), &["A", "A..", "A.B"]);
}

#[test]
fn what_was_cut_off_is_not_back_when_the_file_grows_again() {
    let first = async || {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.set_len(SECTOR as u64).await.unwrap();
        file.append(&[b'B'; SECTOR]).await.unwrap();
        file.append(&[b'C'; 2 * SECTOR]).await.unwrap();
    };
    let found = after_crash(first, async || look("f").await);
    found.may_leave(&["AAA", "A", "AB", "ABC", "ABCC", "A.CC"]);
    let found = found.sample();
    // The sector behind the old end may hold what some other sector of the disk holds.
    let is_right = |outcome: &String| outcome.len() == 3 || !outcome.chars().skip(1).take(2).any(|c| c == 'A');
    assert!(found.keys().all(is_right), "either the length before the cut, or nothing that was cut off: {found:?}");
}

// ---- units -------------------------------------------------------------------------------------------------------

#[test]
fn a_sector_is_torn_where_the_unit_is_smaller() {
    let overwritten = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
    };
    let is_whole = |unit: &[u8]| unit.iter().all(|byte| *byte == unit[0]);
    let pieces = |outcome: &str| outcome.as_bytes().chunk_by(|a, b| a == b).count();
    for atomic in [1, 8, 512, 4096] {
        let crash = after_crash(overwritten, async || text("f").await).with_unit(atomic);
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
    let versions = ["AAAAAAAA", "BBBBAAAA", "BBBBBBBB"];
    let all: Vec<String> = versions.iter().flat_map(|first| versions.map(|second| [first, second].concat())).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    exactly(&on(4096, overwritten), &all);
    on(512, overwritten).may_leave_some("a torn page", |outcome| !all.contains(&outcome));
}

#[test]
fn a_whole_page_may_keep_any_version_that_it_had() {
    let overwritten = async || {
        let file = durable("f", &[b'A'; 8 * SECTOR]).await;
        for (byte, sectors) in [(b'B', 1), (b'C', 8), (b'D', 8), (b'E', 8)] {
            file.write_all_at(&vec![byte; sectors * SECTOR], 0).await.unwrap();
        }
        let states = fs::crash_images(node::this(), 5).unwrap();
        assert_eq!(BTreeSet::from_iter(states.iter().map(|state| sectors(state.read("f").unwrap()))).len(), 5);
    };
    let versions = ["AAAAAAAA", "BAAAAAAA", "CCCCCCCC", "DDDDDDDD", "EEEEEEEE"];
    exactly(&on(4096, overwritten), &versions);
    on(512, overwritten).may_leave(&versions);
    on(512, overwritten).may_leave_some("a torn page", |outcome| !versions.contains(&outcome));
    if seeds::is_search() {
        for atomic in [512, 4096] {
            let found = on(atomic, overwritten).percentages();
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
        assert_eq!(fs::crash_images(node::this(), 1000), None, "the list of states would be incomplete");
    };
    let found = on(4096, overwritten).sample();
    let was_cached = |page: &[u8]| [page[4], page[4] + 1].contains(&page[0]);
    assert!(found.keys().all(|page| was_cached(page.as_bytes())), "{found:?}");
    assert!(found.len() > if seeds::is_search() { 20 } else { 1 }, "{found:?}");
}

#[test]
fn a_failed_sync_often_drops_whole_pages_or_everything() {
    let first = async || {
        let file = durable("f", &[b'A'; 64 * SECTOR]).await;
        time::sleep(Duration::from_millis(30)).await;
        file.write_all_at(&[b'B'; 64 * SECTOR], 0).await.unwrap();
        assert!(file.sync_all().await.is_err());
    };
    let kind = async || {
        let bytes = fs::read("f").await.unwrap();
        let is_whole = |size| bytes.chunks(size).all(|part| part.iter().all(|byte| *byte == part[0]));
        let units = [(64 * SECTOR, "everything"), (8 * SECTOR, "pages"), (SECTOR, "sectors")];
        units.into_iter().find(|(size, _)| is_whole(*size)).unwrap().1.to_owned()
    };
    let crash = after_crash(first, kind).with_failing_syncs();
    crash.may_leave(&["everything", "pages", "sectors"]);
    if seeds::is_search() {
        let found = crash.percentages();
        assert!(found.len() == 3 && found.values().all(|&percent| percent >= 20.0), "{found:?}");
    }
}

#[test]
fn a_failed_sync_drops_whole_units() {
    let first = async || {
        let file = durable("f", &[b'A'; 16 * SECTOR]).await;
        time::sleep(Duration::from_millis(30)).await;
        file.write_all_at(&[b'B'; 16 * SECTOR], 0).await.unwrap();
        assert!(file.sync_all().await.is_err());
        time::sleep(Duration::from_millis(20)).await;
        let shown = fs::read("f").await.unwrap();
        assert!(shown.chunks(8 * SECTOR).all(|page| page.iter().all(|byte| *byte == page[0])), "torn");
    };
    let found = on(4096, first).with_failing_syncs();
    let old = "A".repeat(8);
    let new = "B".repeat(8);
    let all = [[&*old, &*old], [&*old, &*new], [&*new, &*old]].map(|pages| pages.concat());
    exactly(&found, &all.each_ref().map(|pages| &**pages));
}
