//! Finds the plain loads and stores in an executable's own code, which are candidates for breakpoints.
//!
//! On x86-64, an atomic load or a release store is an ordinary `mov`, so a race may lie between two of these even in a
//! program without data races. A large program has hundreds of thousands, so their names are made only on request.
//!
//! An interpreter has no such code of its own, but switches threads between any two bytecodes. So the jumps with which
//! it dispatches them are candidates too.

use iced_x86::{Instruction, Mnemonic, OpKind, Register};
use object::LittleEndian as Le;
use object::elf::PF_W;
use object::read::elf::ProgramHeader;

use super::functions::{Function, demangled};
use super::go::FunctionTable;
use super::sites::is_atomic;
use super::{Elf, MappedFile};

/// A function with this many indirect jumps is the loop of an interpreter with threaded code, which has such a jump at
/// the end of each opcode. Those of CPython and Ruby have more than a hundred.
const MIN_DISPATCHES: usize = 48;

/// No such function is shorter, in bytes. The limit saves decoding nearly all others.
const MIN_INTERPRETER_LEN: u64 = 8 << 10;

/// The accesses of one function.
#[derive(Debug)]
struct FunctionAccesses {
    name: String,
    start: u64,
    addresses: Vec<u64>,
}

/// The accesses of an executable, by their link-time addresses.
#[derive(Debug, Default)]
pub(crate) struct Accesses(Vec<FunctionAccesses>);

impl Accesses {
    /// Decodes the own code of an executable. In Go, the source files tell which code that is. Otherwise it is all code
    /// that has symbols, which leaves out the stripped commands of a distribution.
    pub(super) fn of(file: &MappedFile) -> Accesses {
        let Ok(elf) = file.elf() else { return Accesses::default() };
        let go = FunctionTable::of(file);
        let own_go_functions = go.as_ref().map(FunctionTable::own_functions);
        let has_symbols = file.has_symbol_table();
        let is_own = |function: &Function<'_>| match &own_go_functions {
            Some(own) => own.contains(&function.addresses.start),
            None => has_symbols,
        };

        // A call such as that of `WaitGroup.Done` stands for the accesses within it. It may be the only thing that a
        // goroutine does.
        let calls_sync = |it: &Instruction| {
            let callee = go.as_ref().and_then(|table| table.function_at(it.near_branch_target()));
            it.mnemonic() == Mnemonic::Call && callee.is_some_and(|callee| callee.name.starts_with(b"sync."))
        };
        let of_function = |function: Function<'_>| {
            let code = function.pure_code()?.into_iter();
            let accesses = code.filter(|it| may_access_shared_memory(it, function.is_go, &elf) || calls_sync(it));
            let addresses = accesses.map(|it| it.ip()).collect();
            Some(FunctionAccesses { name: demangled(function.symbol?), start: function.addresses.start, addresses })
        };
        Accesses(file.functions().into_iter().filter(is_own).filter_map(of_function).collect())
    }

    /// Finds the indirect jumps of the interpreters in an executable or a library. That needs no symbols.
    pub(super) fn dispatches_of(file: &MappedFile) -> Accesses {
        let is_long = |it: &Function<'_>| !it.is_go && it.addresses.end - it.addresses.start >= MIN_INTERPRETER_LEN;
        let of_function = |function: Function<'_>| {
            // An interpreter takes the addresses of its own labels, so it need not be `pure_code`.
            let code = Vec::from_iter(function.instructions());
            let is_dispatch =
                |it: &&Instruction| it.mnemonic() == Mnemonic::Jmp && it.op0_kind() != OpKind::NearBranch64;
            let addresses = Vec::from_iter(code.iter().filter(is_dispatch).map(Instruction::ip));
            let (name, start) = match function.symbol {
                Some(symbol) => (demangled(symbol), function.addresses.start),
                None => (file.path().file_name()?.display().to_string(), 0),
            };
            let is_interpreter = addresses.len() >= MIN_DISPATCHES && code.last()?.next_ip() == function.addresses.end;
            is_interpreter.then_some(FunctionAccesses { name, start, addresses })
        };
        Accesses(file.functions().into_iter().filter(is_long).filter_map(of_function).collect())
    }

    /// The number of accesses in all functions.
    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|function| function.addresses.len()).sum()
    }

    /// The address and the name of each access that is chosen by its address, or that has one of these names.
    pub(crate) fn select(&self, is_chosen: impl Fn(u64) -> bool, names: &[String]) -> Vec<(u64, String)> {
        let mut selected = Vec::new();
        for FunctionAccesses { name: function, start, addresses } in &self.0 {
            let name_of = |address: u64| format!("{function}+{:#x}", address - start);
            // This check avoids formatting a name for each access of the other functions.
            let may_be_named = names.iter().any(|name| name.starts_with(function));
            for &address in addresses {
                if is_chosen(address) || (may_be_named && names.contains(&name_of(address))) {
                    selected.push((address, name_of(address)));
                }
            }
        }
        selected
    }
}

/// Whether an instruction is a plain load or store of memory that another thread might use too.
fn may_access_shared_memory(instruction: &Instruction, is_go: bool, elf: &Elf<'_>) -> bool {
    let has_operand = instruction.op_kinds().any(|kind| kind == OpKind::Memory);
    let is_access = !matches!(instruction.mnemonic(), Mnemonic::Lea | Mnemonic::Nop | Mnemonic::Call | Mnemonic::Jmp);
    let is_private = match instruction.memory_base() {
        // Optimised code may have another pointer in RBP, but unoptimised code has all its local variables there.
        Register::RSP | Register::RBP => true,
        // Go keeps the address of the running goroutine here.
        Register::R14 => is_go,
        Register::RIP => !is_writable(elf, instruction.ip_rel_memory_address()),
        // Thread-locals are addressed through FS.
        _ => instruction.segment_prefix() == Register::FS,
    };
    has_operand && is_access && !is_private && !is_atomic(instruction)
}

/// Whether an address lies in a writable segment.
fn is_writable(elf: &Elf<'_>, address: u64) -> bool {
    let mut writable = elf.loads().filter(|load| load.p_flags(Le) & PF_W == PF_W);
    writable.any(|load| address.wrapping_sub(load.p_vaddr(Le)) < load.p_memsz(Le))
}
