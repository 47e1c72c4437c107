//! Which instructions are to get a breakpoint, and which have one. The layer `patch` sets them.
//!
//! | file | contents |
//! |---|---|
//! | `functions` | the functions at which faults are aimed |

mod functions;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

pub(crate) use functions::FirstCalls;
pub use functions::{Functions, has_prefix};

use crate::elf::go::TestEvent;

/// Why an instruction has a breakpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Breakpoint {
    /// Threads synchronize there.
    Synchronization {
        /// The name of the instruction, such as `main.vote+0x4a`.
        name: Rc<str>,
        /// Whether it belongs to Go's standard library or to a dependency.
        is_in_go_library: bool,
    },
    /// It is a plain load or store: see [`AddressSpace::pass_access`](crate::loader::AddressSpace::pass_access).
    Access(Rc<Access>),
    /// It is part of a loop that would otherwise never return to the simulator.
    SpinLoop,
    /// A Go test executable has reached this moment.
    Test(TestEvent),
    /// The function with these names begins there.
    Function(Vec<Rc<str>>),
}

/// The breakpoint of a plain load or store. A process shares it with its forks.
#[derive(Debug, PartialEq, Eq)]
pub struct Access {
    /// The name of the instruction.
    pub name: String,
    pub(crate) hits: Cell<u32>,
    /// The byte that the breakpoint replaces.
    pub(crate) first_byte: u8,
}

/// Chooses among the plain loads and stores of an executable.
pub struct AccessFilter {
    /// Tells whether an instruction is meant, given its address and the number of all such instructions.
    pub is_chosen: Box<dyn Fn(u64, usize) -> bool>,
    /// The names of further instructions that are meant.
    pub named: Vec<String>,
}

/// Tells by its name whether an instruction is meant.
pub type SiteFilter = Box<dyn Fn(&str) -> bool>;

/// The instructions that get a breakpoint, in an executable and in the libraries that it loads.
#[derive(Default)]
pub struct Selection {
    /// Chooses among the instructions at which threads synchronize. Without it, they are not searched for.
    pub synchronization: Option<SiteFilter>,
    /// Chooses among the plain loads and stores of the executable. Without it, they are not searched for.
    pub accesses: Option<AccessFilter>,
    /// The names of instructions in spin loops.
    pub spin_loops: Vec<String>,
    /// The functions whose entries get one.
    pub functions: Option<Rc<Functions>>,
}

/// The breakpoints in one mapping of code.
#[derive(Clone, Default)]
pub(crate) struct Breakpoints {
    /// By the address of its instruction: each breakpoint, and the address of the copy.
    pub by_address: BTreeMap<usize, (Breakpoint, usize)>,
    /// By the address of its copy: the address of each instruction.
    pub by_copy: BTreeMap<usize, usize>,
    /// The mappings that have the copies.
    pub mappings: Vec<Range<usize>>,
    /// The start of the one among them that is for the entries of functions.
    pub of_entries: Option<usize>,
    /// Those that last only until their first hit.
    pub of_first_calls: Option<Rc<Stops>>,
}

/// The breakpoints in one executable that announce first calls.
pub(crate) struct Stops {
    pub run: Rc<FirstCalls>,
    /// By its address: the name of each function, and the byte that its breakpoint replaces.
    pub by_address: BTreeMap<usize, (Rc<str>, u8)>,
}
