//! Shifts the stack of a run that is not isolated.
//!
//! The C library gives each new thread the stack of the last one, so a hasher that is seeded by the address of a local
//! variable would have one order in all runs of a process. A bug that needs another order would then never fail a run,
//! and so never lead to isolation.

use std::hint::black_box;
use std::mem::MaybeUninit;

/// Calls `run` at one of 512 depths of the stack, which `random` selects.
pub(super) fn shifted(random: u64, run: &mut dyn FnMut()) {
    by_digit::<16>(random, &mut || by_digit::<128>(random / 8, &mut || by_digit::<1024>(random / 64, run)));
}

/// Skips as many units of bytes as the last octal digit of a number says. Rust has no `alloca`.
fn by_digit<const UNIT: usize>(number: u64, run: &mut dyn FnMut()) {
    let skips = [
        skip::<UNIT, 1>,
        skip::<UNIT, 2>,
        skip::<UNIT, 3>,
        skip::<UNIT, 4>,
        skip::<UNIT, 5>,
        skip::<UNIT, 6>,
        skip::<UNIT, 7>,
        skip::<UNIT, 8>,
    ];
    skips[(number % 8) as usize](run);
}

#[inline(never)]
fn skip<const UNIT: usize, const COUNT: usize>(run: &mut dyn FnMut()) {
    let unused = MaybeUninit::<[[u8; UNIT]; COUNT]>::uninit();
    run();
    black_box(&unused);
}
