//! capget(2), capset(2), and the operations of prctl(2) on capabilities.
//!
//! The first two calls take a header, `[version, thread id]`, and an array with the sets. Each element of the array has
//! 32 bits of each set, as `[effective, permitted, inheritable]`. The low bits come first.

use crate::abi::capability::{CAP_LAST_CAP, CAP_SETPCAP};
use crate::abi::errno::*;
use crate::abi::{Ptr, Result, names, require};
use crate::host::declined::decline;
use crate::process::Thread;
use crate::process::credentials::Capabilities;

// `_LINUX_CAPABILITY_VERSION_1` and its successors.
const VERSION_1: i32 = 0x1998_0330;
const VERSION_2: i32 = 0x2007_1026;
const VERSION_3: i32 = 0x2008_0522;

/// The set of all capabilities that Linux knows.
const ALL_CAPABILITIES: u64 = (1 << (CAP_LAST_CAP + 1)) - 1;

struct Header {
    /// The number of 32-bit words in a set.
    words: usize,
    /// The thread that the call is about, or 0 for the caller.
    thread_id: i32,
}

fn read_header(thread: &Thread, header: Ptr<[i32; 2]>) -> Result<Header> {
    let [version, thread_id] = thread.read(header)?;
    match version {
        VERSION_1 => Ok(Header { words: 1, thread_id }),
        VERSION_2 | VERSION_3 => Ok(Header { words: 2, thread_id }),
        _ => {
            // Linux replaces an unknown version by its own.
            thread.write(header, [VERSION_3, thread_id])?;
            Err(EINVAL)
        }
    }
}

pub(super) fn capget(thread: &Thread, header: Ptr<[i32; 2]>, into: Ptr<[u32; 3]>) -> Result<()> {
    let header = read_header(thread, header);
    // A call without a buffer only asks for the version, so an unknown version is no error.
    if into.is_null() && matches!(header, Ok(_) | Err(EINVAL)) {
        return Ok(());
    }
    let Header { words, thread_id } = header?;

    let sets = super::sched::target(thread, thread_id)?.credentials().capabilities;
    for word in 0..words {
        let element = [sets.effective, sets.permitted, sets.inheritable].map(|set| (set >> (32 * word)) as u32);
        thread.write(into.at(word), element)?;
    }
    Ok(())
}

pub(super) fn capset(thread: &Thread, header: Ptr<[i32; 2]>, from: Ptr<[u32; 3]>) -> Result<()> {
    let Header { words, thread_id } = read_header(thread, header)?;
    require(thread_id == 0 || thread_id == thread.id, EPERM)?;

    let low = thread.read(from)?;
    let high = if words == 2 { thread.read(from.at(1))? } else { [0; 3] };
    let effective = join_words(low[0], high[0]);
    let permitted = join_words(low[1], high[1]);
    let inheritable = join_words(low[2], high[2]);

    // These are the rules of "Programmatically adjusting capability sets" in capabilities(7).
    let old = thread.credentials().capabilities;
    let addable = if thread.is_capable(CAP_SETPCAP) { old.bounding } else { old.bounding & old.permitted };
    require(is_subset(inheritable, old.inheritable | addable), EPERM)?;
    require(is_subset(permitted, old.permitted), EPERM)?;
    require(is_subset(effective, permitted), EPERM)?;

    // A capability stays ambient only while it is both permitted and inheritable.
    let ambient = old.ambient & permitted & inheritable;
    set_capabilities(thread, Capabilities { effective, permitted, inheritable, ambient, ..old });
    Ok(())
}

/// Performs an operation of prctl(2) on capabilities, and declines any other.
pub(super) fn prctl(thread: &Thread, operation: i32, [first, second]: [usize; 2]) -> Result {
    let sets = thread.credentials().capabilities;
    match operation {
        libc::PR_GET_KEEPCAPS => Ok(sets.are_kept.into()),
        libc::PR_GET_SECUREBITS => Ok(if sets.are_kept { libc::SECBIT_KEEP_CAPS as usize } else { 0 }),
        libc::PR_SET_KEEPCAPS => {
            require(matches!(first as i32, 0 | 1), EINVAL)?;
            set_capabilities(thread, Capabilities { are_kept: first == 1, ..sets });
            Ok(0)
        }
        libc::PR_CAPBSET_READ => {
            let capability = capability_bit(first)?;
            Ok(is_subset(capability, sets.bounding).into())
        }
        libc::PR_CAPBSET_DROP => {
            require(thread.is_capable(CAP_SETPCAP), EPERM)?;
            let capability = capability_bit(first)?;
            set_capabilities(thread, Capabilities { bounding: sets.bounding & !capability, ..sets });
            Ok(0)
        }
        libc::PR_CAP_AMBIENT => prctl_ambient(thread, first as i32, second),
        _ => Err(decline(format_args!("prctl({})", names::PRCTL.show(operation)), EINVAL)),
    }
}

/// Performs an operation of `PR_CAP_AMBIENT` on the capability with this number.
fn prctl_ambient(thread: &Thread, operation: i32, number: usize) -> Result {
    let mut sets = thread.credentials().capabilities;
    match operation {
        libc::PR_CAP_AMBIENT_IS_SET => {
            let capability = capability_bit(number)?;
            return Ok(is_subset(capability, sets.ambient).into());
        }
        libc::PR_CAP_AMBIENT_RAISE => {
            let capability = capability_bit(number)?;
            require(is_subset(capability, sets.permitted & sets.inheritable), EPERM)?;
            sets.ambient |= capability;
        }
        libc::PR_CAP_AMBIENT_LOWER => sets.ambient &= !capability_bit(number)?,
        libc::PR_CAP_AMBIENT_CLEAR_ALL => sets.ambient = 0,
        _ => return Err(EINVAL),
    }
    set_capabilities(thread, sets);
    Ok(0)
}

fn set_capabilities(thread: &Thread, sets: Capabilities) {
    thread.change_credentials(|credentials| credentials.capabilities = sets);
}

/// Joins the two halves of a set. Linux ignores the capabilities that it does not know.
fn join_words(low: u32, high: u32) -> u64 {
    ((u64::from(high) << 32) | u64::from(low)) & ALL_CAPABILITIES
}

fn capability_bit(number: usize) -> Result<u64> {
    require(number <= CAP_LAST_CAP, EINVAL)?;
    Ok(1 << number)
}

fn is_subset(part: u64, whole: u64) -> bool {
    part & !whole == 0
}
