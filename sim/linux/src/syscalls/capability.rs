//! capget(2), capset(2), and the operations of prctl(2) on capabilities.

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

/// Returns the number of 32-bit words in a set, and the thread that the header names.
fn read_header(thread: &Thread, header: Ptr<[i32; 2]>) -> Result<(usize, i32)> {
    match thread.read(header)? {
        [VERSION_1, id] => Ok((1, id)),
        [VERSION_2 | VERSION_3, id] => Ok((2, id)),
        // Linux replaces an unknown version by its own.
        [_, id] => thread.write(header, [VERSION_3, id]).and(Err(EINVAL)),
    }
}

pub(super) fn capget(thread: &Thread, header: Ptr<[i32; 2]>, into: Ptr<[u32; 3]>) -> Result<()> {
    let (words, id) = match read_header(thread, header) {
        // A call without a buffer only asks for the version.
        Ok(_) | Err(EINVAL) if into.is_null() => return Ok(()),
        header => header?,
    };
    let sets = super::sched::target(thread, id)?.credentials().capabilities;
    let sets = [sets.effective, sets.permitted, sets.inheritable];
    (0..words).try_for_each(|word| thread.write(into.at(word), sets.map(|set| (set >> (32 * word)) as u32)))
}

pub(super) fn capset(thread: &Thread, header: Ptr<[i32; 2]>, from: Ptr<[u32; 3]>) -> Result<()> {
    let (words, id) = read_header(thread, header)?;
    require([0, thread.id].contains(&id), EPERM)?;
    let low = thread.read(from)?;
    let high = if words == 2 { thread.read(from.at(1))? } else { [0; 3] };
    // Linux ignores the capabilities that it does not know.
    let join = |set: usize| (u64::from(high[set]) << 32 | u64::from(low[set])) & ((2 << CAP_LAST_CAP) - 1);
    let [effective, permitted, inheritable] = std::array::from_fn(join);

    let old = thread.credentials().capabilities;
    let addable = if thread.is_capable(CAP_SETPCAP) { old.bounding } else { old.bounding & old.permitted };
    require(inheritable & !(old.inheritable | addable) == 0, EPERM)?;
    require(permitted & !old.permitted == 0 && effective & !permitted == 0, EPERM)?;
    let new = Capabilities { effective, permitted, inheritable, ambient: old.ambient & permitted & inheritable, ..old };
    thread.change_credentials(|credentials| credentials.capabilities = new);
    Ok(())
}

/// Performs an operation of prctl(2) on capabilities, and declines any other.
pub(super) fn prctl(thread: &Thread, operation: i32, [first, second]: [usize; 2]) -> Result {
    let set_of = |number: usize| require(number <= CAP_LAST_CAP, EINVAL).map(|()| 1_u64 << number);
    let mut sets = thread.credentials().capabilities;
    match (operation, first as i32) {
        (libc::PR_GET_KEEPCAPS, _) => return Ok(sets.are_kept.into()),
        (libc::PR_GET_SECUREBITS, _) => return Ok(if sets.are_kept { libc::SECBIT_KEEP_CAPS as usize } else { 0 }),
        (libc::PR_SET_KEEPCAPS, 0 | 1) => sets.are_kept = first == 1,
        (libc::PR_CAPBSET_READ, _) => return Ok((sets.bounding & set_of(first)? != 0).into()),
        (libc::PR_CAPBSET_DROP, _) => {
            require(thread.is_capable(CAP_SETPCAP), EPERM)?;
            sets.bounding &= !set_of(first)?;
        }
        (libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_IS_SET) => return Ok((sets.ambient & set_of(second)? != 0).into()),
        (libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_RAISE) => {
            require(sets.permitted & sets.inheritable & set_of(second)? != 0, EPERM)?;
            sets.ambient |= set_of(second)?;
        }
        (libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_LOWER) => sets.ambient &= !set_of(second)?,
        (libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_CLEAR_ALL) => sets.ambient = 0,
        (libc::PR_CAP_AMBIENT | libc::PR_SET_KEEPCAPS, _) => return Err(EINVAL),
        _ => return Err(decline(format_args!("prctl({})", names::PRCTL.show(operation)), EINVAL)),
    }
    thread.change_credentials(|credentials| credentials.capabilities = sets);
    Ok(0)
}
