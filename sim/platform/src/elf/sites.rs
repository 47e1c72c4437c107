//! The instructions of a file at which threads synchronize, and at which a preemption can therefore reveal a race.

use iced_x86::{Instruction, Mnemonic, OpKind};

use super::MappedFile;
use super::functions::Function;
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

/// An instruction at which a breakpoint can be set.
#[derive(Debug)]
pub(crate) struct Site {
    /// The address that the file states.
    pub address: u64,
    pub name: Box<str>,
    /// Whether it belongs to Go's standard library or to a dependency. In other languages that is unknown.
    pub is_in_go_library: bool,
}

/// Whether an instruction is an atomic update of memory. An exchange is one even without the prefix `lock`.
pub(super) fn is_atomic(instruction: &Instruction) -> bool {
    instruction.has_lock_prefix()
        || instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory
}

/// The atomic instructions of a file, and the calls with which Go code uses channels and starts goroutines.
pub(crate) fn synchronizing(file: &MappedFile) -> Vec<Site> {
    let functions = file.functions();
    let is_named = |function: &Function<'_>, matches: &dyn Fn(&[u8]) -> bool| function.symbol.is_some_and(matches);
    let is_operation = |name: &[u8]| GO_OPERATIONS.iter().any(|operation| name == operation.as_bytes());
    let is_omitted = |name: &[u8]| OMITTED_PACKAGES.iter().any(|package| name.starts_with(package.as_bytes()));
    let operations = functions.iter().filter(|function| is_named(function, &is_operation));
    let operations = Vec::from_iter(operations.map(|function| function.addresses.start));
    let calls_operation =
        |it: &Instruction| it.mnemonic() == Mnemonic::Call && operations.contains(&it.near_branch_target());

    let own = FunctionTable::of(file).map(|table| table.own_functions());
    let mut sites = Vec::new();
    for function in functions.iter().filter(|function| !(function.is_go && is_named(function, &is_omitted))) {
        let code = function.pure_code().unwrap_or_default();
        let addresses = code.iter().filter(|it| is_atomic(it) || calls_operation(it)).map(Instruction::ip);
        let is_in_go_library = own.as_ref().is_some_and(|own| !own.contains(&function.addresses.start));
        let site = |address| Site { address, name: function.name_of(address).into(), is_in_go_library };
        sites.extend(addresses.map(site));
    }
    sites
}

/// The addresses of the instructions with these names. A name that points into the middle of an instruction has none.
pub(crate) fn named(file: &MappedFile, names: &[String]) -> Vec<u64> {
    let functions = if names.is_empty() { Vec::new() } else { file.functions() };
    let find = |function: &Function<'_>, name: &String| {
        function.address_of(name).filter(|address| function.instructions().any(|it| it.ip() == *address))
    };
    functions.iter().flat_map(|function| names.iter().filter_map(|name| find(function, name))).collect()
}
