//! Breakpoints at the entries of functions, for faults that are aimed at them.
//!
//! Such a breakpoint must leave no mark on the program, so that a run can be repeated without it. Its copy therefore
//! lies at the far end of the address space, where no other mapping moves because of it, and `/proc` omits it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::sync::{Arc, PoisonError};

use iced_x86::Mnemonic;

use super::first_calls::FirstCalls;
use super::{Breakpoint, Original, SLOT};
use crate::loader::{AddressSpace, Area, MappedFile};

/// Go's check for room on the stack has at most this many instructions, including its one or two branches.
const STACK_CHECK: usize = 6;

/// The names of the functions that get a breakpoint, and the files in which they were searched for.
#[derive(Default)]
pub struct Functions {
    names: Vec<String>,
    pub(super) first_calls: Rc<FirstCalls>,
    searched: RefCell<Vec<Arc<MappedFile>>>,
}

/// The beginning of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// The address that the file states.
    pub address: u64,
    pub is_go: bool,
}

impl Functions {
    /// Selects all calls of the functions with these names, and the first calls of those that begin with these
    /// prefixes. A name is a symbol, in Rust without its hash. In Go, the directories of the package may be omitted.
    pub fn new(names: Vec<String>, prefixes: Vec<String>) -> Functions {
        Functions { names, first_calls: Rc::new(FirstCalls::new(prefixes)), searched: RefCell::default() }
    }

    /// Returns whether a file that was loaded so far has a function with this name.
    pub fn is_found(&self, name: &str) -> bool {
        self.searched.borrow().iter().any(|file| !file.entries_named(name).is_empty())
    }

    /// Returns whether a function with this prefix has had a breakpoint.
    pub fn is_prefix_found(&self, prefix: &str) -> bool {
        self.first_calls.found.borrow().contains(prefix)
    }

    /// The names of all functions in the files that were loaded so far, in their shortest form.
    pub fn known_names(&self) -> BTreeSet<String> {
        let searched = self.searched.borrow();
        let all = searched.iter().flat_map(|file| file.named_entries());
        all.map(|(name, _)| short_name(&name).to_owned()).collect()
    }

    fn search(&self, file: &Arc<MappedFile>) -> Vec<(Entry, Rc<str>)> {
        let mut searched = self.searched.borrow_mut();
        if !searched.iter().any(|known| Arc::ptr_eq(known, file)) {
            searched.push(file.clone());
        }
        let entries_of = |name: &String| {
            let name = Rc::<str>::from(name.as_str());
            file.entries_named(&name).into_iter().map(move |entry| (entry, name.clone()))
        };
        self.names.iter().flat_map(entries_of).collect()
    }
}

/// `raft.(*raft).send` for `go.etcd.io/etcd/raft.(*raft).send`. Only the names of Go have slashes.
pub(super) fn short_name(name: &str) -> &str {
    // The type arguments of a generic function may have slashes too.
    let package_and_name = name.split('[').next().unwrap_or(name);
    package_and_name.rfind('/').map_or(name, |slash| &name[slash + 1..])
}

impl MappedFile {
    /// The functions with a name. The search reads all symbols, so its result is kept for later runs.
    fn entries_named(&self, wanted: &str) -> Vec<Entry> {
        let search = || {
            let all = self.named_entries().into_iter();
            let found = all.filter(|(name, _)| name == wanted || short_name(name) == wanted);
            Vec::from_iter(found.map(|(_, entry)| entry).collect::<BTreeSet<Entry>>())
        };
        let mut known = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(wanted.to_owned()).or_insert_with(search).clone()
    }
}

impl AddressSpace {
    /// Sets breakpoints at the entries of the selected functions in the text with this index.
    pub(super) fn set_entry_breakpoints(&mut self, index: usize, functions: &Functions) -> Result<(), i32> {
        let (text, mut wanted) = (&self.texts[index], Vec::<(usize, Breakpoint)>::new());
        for (entry, name) in functions.search(&text.file) {
            let start = text.loaded_address(entry.address);
            let Some(address) = start.and_then(|start| first_stop(self, start, entry.is_go)) else { continue };
            // Two names may be those of one function.
            match wanted.iter_mut().find(|(known, _)| *known == address) {
                Some((_, Breakpoint::Function(names))) => names.push(name),
                _ => wanted.push((address, Breakpoint::Function(vec![name]))),
            }
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let copies = self.find_last(wanted.len() * SLOT)?;
        Rc::make_mut(&mut self.texts[index].breakpoints).of_entries = Some(copies.start);
        self.set_breakpoints(index, wanted, copies)
    }

    /// The [areas](AddressSpace::areas) that the program may learn of, for example from `/proc/self/maps`.
    pub fn visible_areas(&self) -> impl Iterator<Item = (&Range<usize>, &Area)> {
        let is_hidden = |start: usize| self.texts.iter().any(|text| text.breakpoints.of_entries == Some(start));
        self.areas().filter(move |(range, _)| !is_hidden(range.start))
    }
}

/// The first instruction that each call of a function executes exactly once, and whose copy can be far away.
pub(super) fn first_stop(space: &AddressSpace, start: usize, is_go: bool) -> Option<usize> {
    let from = |address| {
        let next = move |previous: &Original| Original::at(space, previous.instruction.next_ip() as usize);
        std::iter::successors(Original::at(space, address), next)
    };
    // A Go function starts again after its stack has grown, or after the runtime has preempted it at that check.
    let stack_check = from(start).take(STACK_CHECK).find(|it| is_go && it.instruction.mnemonic() == Mnemonic::Jbe);
    let body = stack_check.map_or(start, |branch| branch.instruction.next_ip() as usize);
    let leaves =
        |it: &Original| matches!(it.instruction.mnemonic(), Mnemonic::Call | Mnemonic::Jmp | Mnemonic::Syscall);
    let stop = from(body).find(|it| it.can_be_displaced() || leaves(it))?;
    stop.can_be_displaced().then(|| stop.instruction.ip() as usize)
}
