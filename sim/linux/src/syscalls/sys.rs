//! The calls on the limits of a process, prctl(2), getrandom(2), and the calls that describe the system. No answer
//! depends on the host.

use super::time::TIMER_SLACK;
use crate::abi::errno::*;
use crate::abi::types::Rlimit;
use crate::abi::{FREE_MEMORY, MEMORY, Ptr, RELEASE, Result, require, structures, text_field};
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
    let new = thread.read_optional(new)?;
    let before = limits.get(resource)?;
    if let Some(limit) = new {
        limits.set(resource, limit)?;
    }
    thread.write_optional(old, before)
}

pub(super) fn getrandom(thread: &Thread, into: Ptr<u8>, len: usize, flags: u32) -> Result {
    require(flags & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) == 0, EINVAL)?;
    require(len == 0 || thread.memory.has(into.address, 1), EFAULT)?;
    let bytes: Vec<u8> = thread.random_bytes().take(len.min(MAX_RANDOM)).collect();
    thread.write_bytes(into, &bytes)?;
    Ok(bytes.len())
}

/// uname(2). The fields are the system, the host name, the release, the version, the machine and the domain name.
pub(super) fn uname(thread: &Thread, into: Ptr<[[u8; 65]; 6]>) -> Result<()> {
    let hostname = thread.process.program().hostname();
    thread.write(into, ["Linux", &hostname, RELEASE, "#1", "x86_64", "(none)"].map(text_field))
}

pub(super) fn sysinfo(thread: &Thread, into: Ptr<SystemInformation>) -> Result<()> {
    let uptime = Clock::Monotonic.now().as_secs();
    let processes = thread.process.table().thread_count() as u64;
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

/// personality(2). The domain is always `PER_LINUX`, which is 0, and `0xFFFFFFFF` only asks for it.
pub(super) fn personality(persona: u32) -> Result<()> {
    require([0, u32::MAX].contains(&persona), EPERM).map_err(|error| decline("personality", error))
}

/// A setting of prctl(2) that is one number.
struct Setting {
    /// The operation that sets it. This is also its key in the settings of a process.
    set: i32,
    /// The operation that reads it.
    get: i32,
    default: usize,
    max: usize,
}

/// The settings for core dumps and huge pages are only stored, and have no effect.
const SETTINGS: [Setting; 6] = [
    Setting { set: libc::PR_SET_PDEATHSIG, get: libc::PR_GET_PDEATHSIG, default: 0, max: 64 },
    Setting { set: libc::PR_SET_CHILD_SUBREAPER, get: libc::PR_GET_CHILD_SUBREAPER, default: 0, max: usize::MAX },
    Setting { set: libc::PR_SET_DUMPABLE, get: libc::PR_GET_DUMPABLE, default: 1, max: 1 },
    Setting {
        set: libc::PR_SET_TIMERSLACK,
        get: libc::PR_GET_TIMERSLACK,
        default: TIMER_SLACK,
        max: i64::MAX as usize,
    },
    Setting { set: libc::PR_SET_NO_NEW_PRIVS, get: libc::PR_GET_NO_NEW_PRIVS, default: 0, max: 1 },
    Setting { set: libc::PR_SET_THP_DISABLE, get: libc::PR_GET_THP_DISABLE, default: 0, max: 1 },
];

pub(super) fn prctl(thread: &Thread, operation: i32, argument: usize, second: usize) -> Result {
    let mut settings = thread.process.settings.borrow_mut();
    let setting = SETTINGS.iter().find(|setting| operation == setting.set || operation == setting.get);
    match (operation, setting) {
        (libc::PR_SET_NAME, _) => {
            // A name has at most 16 bytes with its NUL, and a longer one is silently truncated.
            let name = thread.memory.read_string(argument, 15)?;
            thread.name.replace(String::from_utf8_lossy(&name).into());
            Ok(0)
        }
        (libc::PR_GET_NAME, _) => {
            thread.write(Ptr::new(argument), text_field::<16>(&thread.command_name())).map(|()| 0)
        }
        // This setting cannot be undone.
        (libc::PR_SET_NO_NEW_PRIVS, _) if argument == 0 => Err(EINVAL),
        (_, Some(setting)) if operation == setting.set => {
            require(argument <= setting.max, EINVAL)?;
            settings.insert(setting.set, argument);
            Ok(0)
        }
        (_, Some(setting)) => {
            let value = settings.get(&setting.set).copied().unwrap_or(setting.default);
            // These two operations store the value through a pointer, and the others return it.
            if matches!(operation, libc::PR_GET_PDEATHSIG | libc::PR_GET_CHILD_SUBREAPER) {
                thread.write(Ptr::new(argument), value as i32)?;
                return Ok(0);
            }
            Ok(value)
        }
        (libc::PR_GET_SECCOMP, _) => Ok(0),
        // This is not listed as declined. Allocators and Go try to name their mappings, which few kernels allow.
        (libc::PR_SET_VMA, _) => Err(EINVAL),
        _ => super::capability::prctl(thread, operation, [argument, second]),
    }
}
