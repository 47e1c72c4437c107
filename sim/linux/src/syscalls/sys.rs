//! The identity and the limits of a process, and the system information that it sees, which is the same on every host.

use seedbed_core::api::node;

use super::time::TIMER_SLACK;
use crate::abi::errno::*;
use crate::abi::types::Rlimit;
use crate::abi::{FREE_MEMORY, MEMORY, Ptr, RELEASE, Result, USER, names, require, structures, text_field};
use crate::host::declined::decline;
use crate::process::Thread;
use crate::time::Clock;

/// Linux's limit for one call of getrandom(2).
const MAX_RANDOM: usize = (32 << 20) - 1;

structures! {
    /// `struct sysinfo`. Its sizes are in bytes.
    #[derive(Default)]
    struct SystemInformation {
        uptime: u64,
        loads: [u64; 3],
        memory: u64,
        free_memory: u64,
        other_memory: [u64; 4],
        /// It has 16 bits, and padding follows.
        processes: u64,
        high_memory: [u64; 2],
        unit: u64,
    }
}

pub(super) fn prlimit(thread: &Thread, id: i32, resource: u32, new: Ptr<Rlimit>, old: Ptr<Rlimit>) -> Result<()> {
    let limits = &super::pid::target(thread, id)?.limits;
    let (new, before) = (thread.read_optional(new)?, limits.get(resource)?);
    new.map_or(Ok(()), |limit| limits.set(resource, limit))?;
    thread.write_optional(old, before)
}

pub(super) fn getrandom(thread: &Thread, into: Ptr<u8>, len: usize, flags: u32) -> Result {
    require(flags & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) == 0, EINVAL)?;
    require(len == 0 || thread.memory.has(into.address, 1), EFAULT)?;
    let bytes: Vec<u8> = thread.random_bytes().take(len.min(MAX_RANDOM)).collect();
    thread.write_bytes(into, &bytes).map(|()| bytes.len())
}

pub(super) fn uname(thread: &Thread, into: Ptr<[[u8; 65]; 6]>) -> Result<()> {
    thread.write(into, ["Linux", &node::this().name(), RELEASE, "#1", "x86_64", "(none)"].map(text_field))
}

pub(super) fn sysinfo(thread: &Thread, into: Ptr<SystemInformation>) -> Result<()> {
    let (uptime, processes) = (Clock::Monotonic.now().as_secs(), thread.process.thread_count() as u64);
    let information = SystemInformation {
        uptime,
        memory: MEMORY,
        free_memory: FREE_MEMORY,
        processes,
        unit: 1,
        ..Default::default()
    };
    thread.write(into, information)
}

/// setuid(2) and its relatives. A process without privileges can only set the id that it has; -1 keeps one.
pub(super) fn set_ids(ids: &[u32]) -> Result<()> {
    require(ids != [u32::MAX], EINVAL)?;
    require(ids.iter().all(|id| [USER, u32::MAX].contains(id)), EPERM)
}

/// getresuid(2) and getresgid(2).
pub(super) fn get_ids(thread: &Thread, into: [Ptr<u32>; 3]) -> Result<()> {
    into.into_iter().try_for_each(|place| thread.write(place, USER))
}

/// The versions of capget(2) and capset(2). The first has one set of three words, and the others two.
const CAPABILITY_VERSIONS: [i32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];

/// The process has no capabilities.
pub(super) fn capget(thread: &Thread, header: Ptr<[i32; 2]>, into: Ptr<u8>) -> Result<()> {
    let [version, process] = thread.read(header)?;
    if !CAPABILITY_VERSIONS.contains(&version) {
        thread.write(header, [CAPABILITY_VERSIONS[2], process])?;
        return require(into.is_null(), EINVAL);
    }
    if into.is_null() {
        return Ok(());
    }
    super::sched::target(thread, process)?;
    thread.write_bytes(into, &[0; 24][..if version == CAPABILITY_VERSIONS[0] { 12 } else { 24 }])
}

/// A process without capabilities can only drop them, which changes nothing.
pub(super) fn capset(thread: &Thread, header: Ptr<[i32; 2]>, sets: Ptr<u8>) -> Result<()> {
    let [version, process] = thread.read(header)?;
    if !CAPABILITY_VERSIONS.contains(&version) {
        return thread.write(header, [CAPABILITY_VERSIONS[2], process]).and(Err(EINVAL));
    }
    let sets = thread.read_bytes(sets, if version == CAPABILITY_VERSIONS[0] { 12 } else { 24 })?;
    require([0, thread.id].contains(&process) && sets.iter().all(|byte| *byte == 0), EPERM)
}

/// personality(2). The domain is always `PER_LINUX`, which is 0, and `0xFFFFFFFF` only asks for it.
pub(super) fn personality(persona: u32) -> Result<()> {
    require([0, u32::MAX].contains(&persona), EPERM).map_err(|error| decline("personality", error))
}

/// The settings of prctl(2) that are one number: the operations that set and get each, its default and its maximum.
/// Those for core dumps, privileges and huge pages are only stored.
const SETTINGS: [(i32, i32, usize, usize); 7] = [
    (libc::PR_SET_PDEATHSIG, libc::PR_GET_PDEATHSIG, 0, 64),
    (libc::PR_SET_CHILD_SUBREAPER, libc::PR_GET_CHILD_SUBREAPER, 0, usize::MAX),
    (libc::PR_SET_DUMPABLE, libc::PR_GET_DUMPABLE, 1, 1),
    (libc::PR_SET_KEEPCAPS, libc::PR_GET_KEEPCAPS, 0, 1),
    (libc::PR_SET_TIMERSLACK, libc::PR_GET_TIMERSLACK, TIMER_SLACK, i64::MAX as usize),
    (libc::PR_SET_NO_NEW_PRIVS, libc::PR_GET_NO_NEW_PRIVS, 0, 1),
    (libc::PR_SET_THP_DISABLE, libc::PR_GET_THP_DISABLE, 0, 1),
];

pub(super) fn prctl(thread: &Thread, operation: i32, argument: usize) -> Result {
    let mut settings = thread.process.settings.borrow_mut();
    let setting = SETTINGS.iter().find(|(set, get, ..)| [*set, *get].contains(&operation));
    match (operation, setting) {
        (libc::PR_SET_NAME, _) => {
            let name = thread.memory.read_string(argument, 15)?;
            thread.name.replace(String::from_utf8_lossy(&name).into());
            Ok(0)
        }
        (libc::PR_GET_NAME, _) => {
            thread.write(Ptr::new(argument), text_field::<16>(&thread.command_name())).map(|()| 0)
        }
        (_, Some((set, _, _, most))) if operation == *set => require(argument <= *most, EINVAL).map(|()| {
            settings.insert(*set, argument);
            0
        }),
        (_, Some((set, _, default, _))) => match settings.get(set).unwrap_or(default) {
            value if [libc::PR_GET_PDEATHSIG, libc::PR_GET_CHILD_SUBREAPER].contains(&operation) => {
                thread.write(Ptr::new(argument), *value as i32).map(|()| 0)
            }
            value => Ok(*value),
        },
        (libc::PR_GET_SECCOMP, _) => Ok(0),
        // Allocators and Go try to name their mappings, which few kernels allow.
        (libc::PR_SET_VMA, _) => Err(EINVAL),
        _ => Err(decline(format_args!("prctl({})", names::PRCTL.show(operation)), EINVAL)),
    }
}
