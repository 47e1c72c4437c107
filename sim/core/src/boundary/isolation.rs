//! What the harness and the commands need for isolated runs, and the explanations that they share.
//!
//! An isolated run is made in a fork of a process that has made no run. [`platform::isolation`] has the mechanism.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::sync::{Mutex, PoisonError};

pub use platform::isolation::{
    End, anonymous_file, are_addresses_fixed, begin, die_with_parent, exit_as, fix_addresses,
    restart_with_fixed_addresses,
};
use platform::rust::{crate_of, plain_name};
use serde::{Deserialize, Serialize};

use crate::world::caller::take_resolved;

/// The crates whose statics have no effect on a later run: they hold caches, handlers, and counters for a watchdog. The
/// simulator itself changes most of them.
const HARMLESS_CRATES: [&str; 15] = [
    "alloc",
    "backtrace",
    "core",
    "getrandom",
    "madsim",
    "memchr",
    "seedbed_check",
    "seedbed_core",
    "seedbed_harness",
    "seedbed_platform",
    "seedbed_tools",
    "std",
    "std_detect",
    "tracing_core",
    "twox_hash",
];

/// The static that each macro of `tracing` declares, in whichever crate it is used.
const CALLSITE: &str = "__CALLSITE";

const LAZY_STATIC_SUFFIX: &str = " as core::ops::deref::Deref>::deref::__stability::LAZY";

/// The most statics that are named.
const MAX_NAMED: usize = 5;

/// The most return addresses that a fork passes on. Together they fit into any pipe.
const MAX_RESOLVED: usize = 512;

/// The return addresses that the latest fork has looked up.
static RESOLVED_BY_FORK: Mutex<Vec<u8>> = Mutex::new(Vec::new());

/// Calls `work` in a fork of this process, as [`platform::isolation::fork`] does.
///
/// The report of a panic in a library reads the executable's debug information, which takes much longer than most runs.
/// So this process then reads it too, and its later forks find it in the cache.
///
/// # Errors
///
/// If the host refuses another process.
pub fn fork(work: impl FnOnce()) -> io::Result<End> {
    let mut resolved = RESOLVED_BY_FORK.lock().unwrap_or_else(PoisonError::into_inner);
    for address in std::mem::take(&mut *resolved).as_chunks().0 {
        backtrace::resolve(usize::from_ne_bytes(*address) as *mut _, |_| {});
    }

    let (mut reader, mut writer) = io::pipe()?;
    let end = platform::isolation::fork(move || {
        work();
        let addresses = take_resolved().into_iter().take(MAX_RESOLVED);
        _ = writer.write_all(&Vec::from_iter(addresses.flat_map(usize::to_ne_bytes)));
    })?;
    reader.read_to_end(&mut resolved)?;
    Ok(end)
}

/// What an isolated run has shown about the reason why the runs of one seed differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnosis {
    /// The paths of the statics that the run has changed, in alphabetical order.
    changed_statics: Vec<String>,
    are_addresses_fixed: bool,
    is_counter_virtual: bool,
}

impl Diagnosis {
    /// Calls `run` in a process that has made no run, and examines the process if that `is_wanted`. The examination
    /// reads the executable's symbols, so it is too slow for every run.
    pub fn of<R>(is_wanted: bool, run: impl FnOnce() -> R) -> (R, Option<Diagnosis>) {
        if !is_wanted {
            return (run(), None);
        }
        let (result, addresses) = platform::isolation::changed_static_data(run);
        let mut names = BTreeSet::new();
        add_names(&addresses, &mut names);
        let diagnosis = Diagnosis {
            changed_statics: names.into_iter().filter(|name| !is_harmless(name)).collect(),
            are_addresses_fixed: are_addresses_fixed(),
            is_counter_virtual: can_trap_counter(),
        };
        (result, Some(diagnosis))
    }

    /// The statics that the run has changed, such as `fastrand::GLOBAL`.
    pub fn changed_statics(&self) -> &[String] {
        &self.changed_statics
    }

    /// Explains why a run depends on its process, if isolated runs of that seed are equal.
    pub fn why_isolation_is_needed(&self) -> String {
        let names = &self.changed_statics;
        if names.is_empty() {
            return "a run changes no static of the executable, so it depends on its thread's id (as `fastrand` does), \
                    on addresses, or on the state of a shared library (such as C's `rand`)"
                .to_owned();
        }
        let mut text =
            "a run changes these statics; runs that do not depend on them need no isolation, and are faster:"
                .to_owned();
        text.extend(names.iter().take(MAX_NAMED).map(|name| format!("\n  {name}")));
        if names.len() > MAX_NAMED {
            text += &format!("\n  and {} more", names.len() - MAX_NAMED);
        }
        text
    }

    /// Says what to do if even the isolated runs of a seed differ.
    pub fn help_if_isolation_fails(&self) -> String {
        let mut text = "the runs were isolated, so no earlier run is the cause. Make sure that the code does not use \
                        heap addresses as keys or for sorting, environment variables, `rdrand`, or a clock or hasher \
                        that was set up before the run"
            .to_owned();
        if !self.are_addresses_fixed {
            text += "\nthis host cannot fix the addresses from which hashbrown and ahash take their seeds: use std's \
                     hasher, or x86-64 Linux";
        }
        if !self.is_counter_virtual {
            text +=
                "\nthis host cannot trap the processor's counter, which quanta reads: use std's clock, or x86-64 Linux";
        }
        text
    }
}

/// Adds the symbols that contain these addresses, which are in ascending order. A large table takes only a few lookups.
fn add_names(addresses: &[usize], names: &mut BTreeSet<String>) {
    let [first, last] = [addresses.first(), addresses.last()].map(|address| name_of_static(*address?));
    if addresses.len() <= 1 || (first.is_some() && first == last) {
        return names.extend(first);
    }
    let (lower, upper) = addresses.split_at(addresses.len() / 2);
    add_names(lower, names);
    add_names(upper, names);
}

/// The symbol that contains an address, without its hash and its type arguments.
fn name_of_static(address: usize) -> Option<String> {
    let mut name: Option<String> = None;
    // The function expects a return address, and so looks at the byte before it.
    backtrace::resolve((address + 1) as *mut _, |symbol| name = symbol.name().map(|name| format!("{name:#}")));
    // `lazy_static!` hides its value in a method of a type with the name of the static.
    let name = name?;
    let declared = name.strip_suffix(LAZY_STATIC_SUFFIX).map(|path| path.trim_start_matches('<'));
    Some(plain_name(declared.unwrap_or(&name)))
}

fn is_harmless(path: &str) -> bool {
    let is_of_harmless_crate = crate_of(path).is_some_and(|name| HARMLESS_CRATES.contains(&name));
    is_of_harmless_crate || path.split("::").any(|name| name == CALLSITE)
}

fn can_trap_counter() -> bool {
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    if platform::counter::trap() {
        platform::counter::release();
        return true;
    }
    false
}
