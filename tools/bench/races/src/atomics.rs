//! Races between atomic operations.
//!
//! Each function has a buggy and a fixed version, and its comment describes the bug. `in_parallel(n, state, work)` runs
//! `work` on `n` threads, and passes it the shared state and an index from 0.

use crate::Version::{self, Buggy, Fixed};
use crate::in_parallel;
use crate::sync::atomic::Ordering::SeqCst;
use crate::sync::atomic::{AtomicBool, AtomicUsize};

/// An increment is a load and a store.
pub fn lost_increment(version: Version) {
    let total = in_parallel(2, AtomicUsize::new(0), move |total, _| match version {
        Buggy => total.store(total.load(SeqCst) + 1, SeqCst),
        Fixed => _ = total.fetch_add(1, SeqCst),
    });
    assert_eq!(total.load(SeqCst), 2);
}

/// A producer advances the tail of a ring before it has filled the slot.
pub fn published_too_early(version: Version) {
    #[derive(Default)]
    struct Ring {
        slots: [AtomicUsize; 8],
        tail: AtomicUsize,
    }
    in_parallel(2, Ring::default(), move |ring, index| {
        // Thread 0 fills the slots, in which 0 means empty. Thread 1 keeps reading the newest one.
        for next in 0..8 {
            if index == 1 {
                let newest = ring.tail.load(SeqCst).checked_sub(1);
                assert!(newest.is_none_or(|slot| ring.slots[slot].load(SeqCst) != 0), "the slot is empty");
            } else if version == Buggy {
                ring.tail.store(next + 1, SeqCst);
                ring.slots[next].store(7, SeqCst);
            } else {
                ring.slots[next].store(7, SeqCst);
                ring.tail.store(next + 1, SeqCst);
            }
        }
    });
}

/// The reader of a sequence lock only checks that no write is under way, and misses one that has begun and ended.
pub fn torn_pair(version: Version) {
    in_parallel(2, <[AtomicUsize; 3]>::default(), move |[sequence, left, right], index| {
        // Thread 0 is the writer. The sequence number is odd while it writes.
        if index == 0 {
            sequence.fetch_add(1, SeqCst);
            left.store(1, SeqCst);
            right.store(1, SeqCst);
            sequence.fetch_add(1, SeqCst);
            return;
        }

        // Thread 1 is the reader. The fixed version accepts the pair only if the number has not changed.
        let before = sequence.load(SeqCst);
        let pair = (left.load(SeqCst), right.load(SeqCst));
        let after = sequence.load(SeqCst);
        let is_valid = before % 2 == 0 && if version == Buggy { after % 2 == 0 } else { after == before };
        assert!(!is_valid || pair.0 == pair.1, "the pair is torn");
    });
}

/// A weak reference is upgraded by a check and an increment, between which the last strong one is dropped.
pub fn revived_reference(version: Version) {
    let release = |count: &AtomicUsize, frees: &AtomicUsize| {
        if count.fetch_sub(1, SeqCst) == 1 {
            frees.fetch_add(1, SeqCst);
        }
    };

    // The object begins with one strong reference, which thread 0 owns, and has been freed 0 times. Thread 1 tries to
    // upgrade its weak reference. If it raises the count from 0, the object is freed twice.
    let object = in_parallel(2, [1, 0].map(AtomicUsize::new), move |[count, frees], index| {
        let owns = match version {
            _ if index == 0 => true,
            // The second comparison is always true. It only places the increment after the check.
            Buggy => count.load(SeqCst) > 0 && count.fetch_add(1, SeqCst) < usize::MAX,
            Fixed => count.fetch_update(SeqCst, SeqCst, |count| (count > 0).then_some(count + 1)).is_ok(),
        };
        if owns {
            release(count, frees);
        }
    });
    assert_eq!(object[1].load(SeqCst), 1, "the object must be freed once");
}

/// The ABA problem of a free list, which begins as 0, 1, 2, 3.
///
/// Thread 0 begins a pop, and reads the head 0 and its successor 1. Thread 1 pops both nodes, and pushes 0 back. The
/// compare-and-swap of thread 0 then succeeds, and makes node 1 the head although it is taken.
pub fn reused_stack_node(version: Version) {
    const NODES: usize = 4;
    struct FreeList {
        /// The first node in the lowest byte, and above it a count of the changes.
        head: AtomicUsize,
        next: [AtomicUsize; NODES],
        is_taken: [AtomicBool; NODES],
    }

    // Returns the head that points to `node`. The fixed version also increments the count, so that a stale
    // compare-and-swap fails: `(old | 0xFF) + 1` clears the lowest byte and carries into the count.
    let tagged = move |old: usize, node: usize| if version == Buggy { node } else { (old | 0xFF) + 1 + node };
    let pop = move |list: &FreeList| {
        let successor = |head: usize| Some(tagged(head, list.next[head & 0xFF].load(SeqCst)));
        let node = list.head.fetch_update(SeqCst, SeqCst, successor).unwrap() & 0xFF;
        assert!(!list.is_taken[node].swap(true, SeqCst), "node {node} is handed out twice");
        node
    };
    let push = move |list: &FreeList, node: usize| {
        list.is_taken[node].store(false, SeqCst);
        let link = |head: usize| {
            list.next[node].store(head & 0xFF, SeqCst);
            Some(tagged(head, node))
        };
        list.head.fetch_update(SeqCst, SeqCst, link).unwrap();
    };

    // Each node points to the one with the next number.
    let next = std::array::from_fn(|node| AtomicUsize::new(node + 1));
    let list = FreeList { head: AtomicUsize::new(0), next, is_taken: Default::default() };
    let list = in_parallel(2, list, move |list, index| {
        let first = pop(list);
        if index == 1 {
            pop(list);
            push(list, first);
        }
    });

    // After the race, this pop gets the node that thread 1 still has.
    pop(&list);
}

/// A limit is checked before the counter is raised, so three threads can share two slots.
pub fn overbooked_slots(version: Version) {
    let taken = in_parallel(3, AtomicUsize::new(0), move |taken, _| match version {
        Buggy if taken.load(SeqCst) < 2 => _ = taken.fetch_add(1, SeqCst),
        Buggy => {}
        Fixed => _ = taken.fetch_update(SeqCst, SeqCst, |taken| (taken < 2).then_some(taken + 1)),
    });
    assert_eq!(taken.load(SeqCst), 2);
}

/// Of 400 insertions only one grows the table, and that replaces the count of entries with a stale one.
pub fn rare_resize(version: Version) {
    let table = in_parallel(2, [0, 0].map(AtomicUsize::new), move |[entries, generation], _| {
        for _ in 0..200 {
            // The insertion that finds 150 entries grows the table. The other thread may insert meanwhile.
            if entries.fetch_add(1, SeqCst) == 150 {
                let moved = entries.load(SeqCst);
                generation.fetch_add(1, SeqCst);
                if version == Buggy {
                    entries.store(moved, SeqCst);
                }
            }
        }
    });
    assert_eq!(table[0].load(SeqCst), 400);
}

/// Each of two threads checks the other's flag before it raises its own, so both can enter the critical section.
///
/// The failure needs two preemptions: one between a check and the raising of the flag, and one inside the section.
pub fn two_windows(version: Version) {
    in_parallel(2, (<[AtomicBool; 2]>::default(), AtomicUsize::new(0)), move |(wants, inside), me| {
        if version == Fixed {
            wants[me].store(true, SeqCst);
        }
        if !wants[1 - me].load(SeqCst) {
            wants[me].store(true, SeqCst);
            assert_eq!(inside.fetch_add(1, SeqCst), 0, "both threads are inside");
            inside.fetch_sub(1, SeqCst);
        }
        wants[me].store(false, SeqCst);
    });
}
