//! Compares the model of an address space with what the host has really mapped.

use std::collections::BTreeMap;
use std::ops::Range;

use libc::{MAP_FIXED, MAP_PRIVATE, MREMAP_FIXED, MREMAP_MAYMOVE, PROT_NONE, PROT_READ, PROT_WRITE};
use rangemap::RangeMap;

use super::{AddressSpace, BadAddress, MapRequest, Source};
use crate::base::{PAGE, intersection};

const READ_WRITE: i32 = PROT_READ | PROT_WRITE;
const GIB: usize = 1 << 30;
const TIB: usize = 1 << 40;

/// The random tests write and read one byte in each unit of their arena, at this offset.
const PROBE_OFFSET: usize = 7;

fn new_space(slot: usize) -> AddressSpace {
    AddressSpace::new(std::iter::once(slot), 0, None).unwrap()
}

fn map(space: &mut AddressSpace, address: usize, len: usize, protection: i32, flags: i32) -> Result<usize, i32> {
    space.map(MapRequest { address, len, protection, flags: flags | MAP_PRIVATE }, Source::Zeros, None)
}

/// The protection of each mapping of this process, from `/proc/self/maps`.
fn host_mappings() -> RangeMap<usize, i32> {
    let parse = |line: &str| {
        let (range, rest) = line.split_once(' ').unwrap();
        let (start, end) = range.split_once('-').unwrap();
        let [start, end] = [start, end].map(|address| usize::from_str_radix(address, 16).unwrap());
        let rights = [(b'r', PROT_READ), (b'w', PROT_WRITE)].into_iter();
        (start..end, rights.filter(|(letter, _)| rest.as_bytes()[..2].contains(letter)).map(|(_, bit)| bit).sum())
    };
    std::fs::read_to_string("/proc/self/maps").unwrap().lines().map(parse).collect()
}

/// Asserts that the host has mapped, within a range, exactly the areas of an entered address space that are not
/// deferred. Shared pages lack the right to write until their first store.
fn assert_host_agrees(space: &AddressSpace, within: &Range<usize>) {
    space.enter();
    let host = host_mappings();
    let mut expected = RangeMap::new();
    for (range, area) in space.areas().filter(|(range, _)| !intersection(range, within).is_empty()) {
        let parts = space.pages.undeferred(&intersection(range, within));
        expected.extend(parts.into_iter().map(|part| (part, area.protection)));
    }
    assert_eq!(Vec::from_iter(host.gaps(within)), Vec::from_iter(expected.gaps(within)));
    for (part, protection) in expected.iter() {
        let is_right = |actual: &i32| [*protection, protection & !PROT_WRITE].contains(actual);
        assert!(host.overlapping(part).all(|(_, actual)| is_right(actual)), "{part:#x?} in {host:#x?}");
    }
}

/// An address space, and what it must contain: the protection of each mapped range, and the bytes that are not zero.
struct CheckedSpace {
    space: AddressSpace,
    protections: RangeMap<usize, i32>,
    bytes: BTreeMap<usize, u8>,
}

impl CheckedSpace {
    fn clear(&mut self, range: &Range<usize>) {
        self.bytes.retain(|address, _| !range.contains(address));
    }

    /// Makes one random change to a range of the arena. `draw` returns a number below its argument.
    fn change(&mut self, arena: &Range<usize>, unit: usize, draw: &mut impl FnMut(usize) -> usize) {
        let mut draw_range = || {
            let start = arena.start + draw(arena.len() / unit) * unit;
            start..arena.end.min(start + (1 + draw(6)) * unit)
        };
        let range = draw_range();
        let target = draw_range();
        let protection = [PROT_NONE, PROT_READ, READ_WRITE, READ_WRITE][draw(4)];
        let has_hole = self.protections.gaps(&range).next().is_some();
        match draw(9) {
            0 | 1 => {
                assert_eq!(map(&mut self.space, range.start, range.len(), protection, MAP_FIXED), Ok(range.start));
                self.clear(&range);
                self.protections.insert(range, protection);
            }
            2 => {
                self.space.munmap(range.start, range.len()).unwrap();
                self.clear(&range);
                self.protections.remove(range);
            }
            3 => {
                assert_eq!(self.space.mprotect(range.start, range.len(), protection).is_err(), has_hole);
                if !has_hole {
                    self.protections.insert(range, protection);
                }
            }
            4 if self.space.discard(range.start, range.len()).is_ok() => self.clear(&range),
            5 => self.remap(range.start..range.start + unit, target),
            _ => {
                let address = range.start + PROBE_OFFSET;
                let byte = 1 + draw(255) as u8;
                let is_writable = self.protections.get(&address) == Some(&READ_WRITE);
                assert_eq!(self.space.memory().write(address, byte).is_ok(), is_writable);
                if is_writable {
                    self.bytes.insert(address, byte);
                }
            }
        }
    }

    fn remap(&mut self, old: Range<usize>, new: Range<usize>) {
        let result = self.space.mremap((old.start, old.len()), new.len(), MREMAP_MAYMOVE | MREMAP_FIXED, new.start);
        let protection = self.protections.get(&old.start).copied().filter(|_| intersection(&old, &new).is_empty());
        assert_eq!(result.ok(), protection.map(|_| new.start));
        let Some(protection) = protection else { return };
        let moved = self.bytes.remove(&(old.start + PROBE_OFFSET));
        self.clear(&new);
        if let Some(byte) = moved {
            self.bytes.insert(new.start + PROBE_OFFSET, byte);
        }
        self.protections.remove(old);
        self.protections.insert(new, protection);
    }

    fn assert_contents(&self, arena: &Range<usize>, unit: usize) {
        for address in arena.clone().step_by(unit).map(|start| start + PROBE_OFFSET) {
            let expected = match self.protections.get(&address) {
                None | Some(&PROT_NONE) => Err(BadAddress),
                Some(_) => Ok(self.bytes.get(&address).copied().unwrap_or(0)),
            };
            assert_eq!(self.space.memory().read::<u8>(address), expected, "at {address:#x}");
        }
    }
}

/// Changes the mappings of some processes at random. They fork, end, and take turns at the addresses of one arena.
///
/// The arena has 12 units of `unit` bytes. It lies in the common addresses for even seeds, and in a slot for odd ones.
fn change_at_random(seed: u64, unit: usize) {
    let is_common = seed.is_multiple_of(2);
    let mut state = seed;
    let mut draw = |below: usize| {
        // Knuth's generator for MMIX.
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % below
    };
    let start = if is_common { 3 * TIB } else { new_space(0).slot.range.start };
    let arena = start..start + 12 * unit;
    let unrelated = |slot| {
        let mut space = new_space(slot);
        map(&mut space, arena.start, arena.len(), PROT_NONE, MAP_FIXED).unwrap();
        CheckedSpace { space, protections: RangeMap::from_iter([(arena.clone(), PROT_NONE)]), bytes: BTreeMap::new() }
    };
    // Processes that are not forks of each other can share only common addresses.
    let unrelated_count = if is_common { 2 } else { 1 };
    let mut subjects = Vec::from_iter((0..unrelated_count).map(unrelated));

    for _ in 0..200 {
        let count = subjects.len();
        let index = draw(count);
        let subject = &mut subjects[index];
        subject.change(&arena, unit, &mut draw);
        assert_host_agrees(&subject.space, &arena);
        match draw(12) {
            0 if count < 5 => {
                let protections = subject.protections.clone();
                let bytes = subject.bytes.clone();
                let child = CheckedSpace { space: subject.space.fork().unwrap(), protections, bytes };
                subjects.push(child);
            }
            1 if count > 2 => drop(subjects.swap_remove(index)),
            // Reading maps deferred memory, so most changes are left unread.
            2 | 3 => subject.assert_contents(&arena, unit),
            _ => {}
        }
    }
    for subject in &subjects {
        subject.assert_contents(&arena, unit);
    }

    // This address space keeps the other tests waiting, which use the same addresses.
    let _last = new_space(9);
    drop(subjects);
    assert!(!host_mappings().overlaps(&arena), "pages have outlived their processes");
}

#[test]
fn the_host_has_the_mappings_of_the_model_after_random_changes() {
    for seed in 0..8 {
        change_at_random(seed, PAGE);
    }
}

#[test]
fn the_host_has_the_mappings_of_the_model_if_they_are_large_enough_to_be_deferred() {
    for seed in 0..4 {
        change_at_random(seed, GIB / 2);
    }
}

#[test]
fn each_process_gets_its_hint_and_reaches_no_other() {
    let hint = 0xC0_0000_0000;
    let mut spaces = [0, 1, 2].map(new_space);
    for (space, value) in spaces.iter_mut().zip([1u8, 2]) {
        assert_eq!(map(space, hint, PAGE, READ_WRITE, 0), Ok(hint));
        space.memory().write(hint, value).unwrap();
    }
    assert_eq!(spaces.each_ref().map(|space| space.memory().read::<u8>(hint)), [Ok(1), Ok(2), Err(BadAddress)]);
    assert_ne!(map(&mut spaces[0], hint, PAGE, READ_WRITE, 0), Ok(hint), "a hint replaces nothing");
}

#[test]
fn processes_with_different_addresses_stay_in_place() {
    let mut spaces = [0, 1].map(new_space);
    let addresses = [TIB, 2 * TIB];
    for (space, address) in spaces.iter_mut().zip(addresses) {
        map(space, address, PAGE, READ_WRITE, 0).unwrap();
    }
    assert!(addresses.iter().all(|address| host_mappings().contains_key(address)));

    // An unmapping across both does not touch the other's page, and a new mapping there moves it out of the way.
    spaces[0].memory().write(TIB, 7u8).unwrap();
    spaces[1].munmap(TIB, 2 * TIB).unwrap();
    map(&mut spaces[1], TIB, PAGE, READ_WRITE, MAP_FIXED).unwrap();
    assert_eq!(spaces.each_ref().map(|space| space.memory().read::<u8>(TIB)), [Ok(7), Ok(0)]);
}

#[test]
fn many_processes_can_each_reserve_terabytes() {
    let mut spaces = Vec::from_iter((0..20).map(new_space));
    let mut ends = Vec::new();
    for (value, space) in spaces.iter_mut().enumerate() {
        let end = map(space, 0, 8 * TIB, READ_WRITE, 0).unwrap() + 8 * TIB;
        space.memory().write(end - 8, value).unwrap();
        ends.push(end);
    }
    for (value, (space, end)) in spaces.iter_mut().zip(ends).enumerate() {
        assert_eq!(space.fork().unwrap().memory().read(end - 8), Ok(value));
    }
}
