//! The instructions of a file at which threads synchronize, and at which a preemption can therefore reveal a race.

use std::ops::Range;

use iced_x86::{Instruction, Mnemonic, OpKind};
use platform::rust::crate_of;

use super::MappedFile;
use super::functions::demangled;
use super::go::{CHECKSUMMED, FunctionTable};

/// The packages of Go whose own atomic operations are left out. Those of the runtime are far more frequent than a
/// program's.
const OMITTED_PACKAGES: [&str; 4] = ["runtime.", "runtime/internal/", "internal/runtime/", CHECKSUMMED];

/// The functions of Go's runtime that the compiler calls for `go`, `select` and the operations on channels.
const GO_OPERATIONS: [&str; 8] = [
    "runtime.newproc",
    "runtime.chansend1",
    "runtime.chanrecv1",
    "runtime.chanrecv2",
    "runtime.closechan",
    "runtime.selectgo",
    "runtime.selectnbsend",
    "runtime.selectnbrecv",
];

/// The prefix of the functions in `guest/atomics.rs`.
const COUNTED_ATOMICS: &str = "__tsan_atomic";

/// The crates whose functions perform atomic operations only for their callers: the standard library, libtest, and
/// `guest/atomics.rs`.
const RUST_WRAPPERS: [&str; 5] = ["core", "std", "alloc", "test", "atomics"];

/// A part of the mangled name of HotSpot's `CompilationPolicy::method_back_branch_event`, as in OpenJDK 17 and 25. It
/// leaves out the parameters and the beginning of the class's name, which vary between releases.
const HOTSPOT_LOOP_EVENT: &[u8] = b"Policy24method_back_branch_eventE";

/// An instruction at which a breakpoint can be set.
#[derive(Debug)]
pub(crate) struct Site {
    /// Its link-time address.
    pub address: u64,
    pub name: Box<str>,
    /// Whether it belongs to Go's standard library or to a dependency. In other languages that is unknown.
    pub is_in_go_library: bool,
}

/// Whether an instruction is an atomic update of memory. An exchange is one even without the prefix `lock`.
pub(super) fn is_atomic(instruction: &Instruction) -> bool {
    instruction.has_lock_prefix()
        || (instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory)
}

/// The atomic instructions of a file, and the calls with which Go code uses channels and starts goroutines.
pub(crate) fn synchronizing(file: &MappedFile) -> Vec<Site> {
    let functions = file.functions();
    let is_operation = |name: &[u8]| GO_OPERATIONS.iter().any(|operation| name == operation.as_bytes());
    let is_omitted = |name: &[u8]| OMITTED_PACKAGES.iter().any(|package| name.starts_with(package.as_bytes()));
    let operations = functions.iter().filter(|function| function.symbol.is_some_and(is_operation));
    let operations = Vec::from_iter(operations.map(|function| function.addresses.start));
    let calls_operation =
        |it: &Instruction| it.mnemonic() == Mnemonic::Call && operations.contains(&it.near_branch_target());

    let own = FunctionTable::of(file).map(|table| table.own_functions());
    let is_rust = file.counts_atomics();
    let mut sites = Vec::new();
    for function in &functions {
        // Like Go's runtime, Rust's has far more atomic operations than a small test. A preemption at one of them
        // only moves the threads apart.
        let is_of_runtime =
            |name| if function.is_go { is_omitted(name) } else { is_rust && is_wrapper(&demangled(name)) };
        if function.symbol.is_some_and(is_of_runtime) {
            continue;
        }
        let Some(code) = function.pure_code() else { continue };
        let is_in_go_library = own.as_ref().is_some_and(|own| !own.contains(&function.addresses.start));
        for instruction in code.iter().filter(|it| is_atomic(it) || calls_operation(it)) {
            let address = instruction.ip();
            sites.push(Site { address, name: function.name_of(address).into(), is_in_go_library });
        }
    }
    sites
}

/// The functions after which a counted atomic can be named, with their addresses and in that order. These are all but
/// those of Rust's standard library, through which every atomic operation and every lock of a program passes.
pub(crate) fn callers_of_atomics(file: &MappedFile) -> Vec<(Range<u64>, String)> {
    let named = file.functions().into_iter().filter_map(|it| Some((it.addresses, demangled(it.symbol?))));
    named.filter(|(_, name)| !is_wrapper(name)).collect()
}

fn is_wrapper(function: &str) -> bool {
    function.starts_with(COUNTED_ATOMICS) || crate_of(function).is_some_and(|name| RUST_WRAPPERS.contains(&name))
}

/// Whether an executable was built with counted atomics.
pub(crate) fn counts_atomics(file: &MappedFile) -> bool {
    file.sanitizer().is_none() && file.symbols().values().any(|name| name.starts_with(COUNTED_ATOMICS.as_bytes()))
}

/// The entries of the functions that HotSpot calls every few thousand rounds of a loop, if this file is its library.
///
/// HotSpot counts the rounds of each loop that it has not fully compiled, so a thread that spins in such a loop never
/// repeats a state. Nor would the loop ever be compiled, since the compiler is another thread.
pub(crate) fn jvm_loop_events(file: &MappedFile) -> Vec<u64> {
    if file.path().file_name().is_none_or(|name| name != "libjvm.so") {
        return Vec::new();
    }
    let is_event = |name: &[u8]| name.windows(HOTSPOT_LOOP_EVENT.len()).any(|part| part == HOTSPOT_LOOP_EVENT);
    file.symbols().into_iter().filter(|(_, name)| is_event(name)).map(|(address, _)| address).collect()
}

/// The addresses of the instructions with this name. A name that points into the middle of an instruction has none.
pub(crate) fn named(file: &MappedFile, name: &str) -> Vec<u64> {
    let mut addresses = Vec::new();
    for function in file.functions() {
        if let Some(address) = function.address_of(name)
            && function.instructions().any(|instruction| instruction.ip() == address)
        {
            addresses.push(address);
        }
    }
    addresses
}
