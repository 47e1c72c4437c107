//! The callers of the function in which a thread has stopped, found far more cheaply than by a backtrace.
//!
//! A Rust program that is built with *counted atomics* can stop before each atomic operation. Most of these lie deep
//! within the standard library, as in `Mutex::lock`. So the *site* of such a stop, by which a preemption is named, is
//! the call in the program's own code that has led there.

use std::collections::hash_map::Entry;
use std::sync::{Arc, PoisonError};

use crate::arch::registers::RBP;
use crate::elf::go::FunctionTable;
use crate::space::AddressSpace;
use crate::thread::Context;

/// The most frames of Rust's standard library that may lie between a counted atomic and its caller.
const MAX_WRAPPERS: usize = 32;

impl AddressSpace {
    /// Whether the program was built with counted atomics, and the run preempts threads at sites.
    #[inline]
    pub fn has_atomic_sites(&self) -> bool {
        self.layout.has_atomic_sites
    }

    /// The name of the site at which a thread has stopped with [`Trap::Preempt`](crate::Trap::Preempt): the innermost
    /// call outside of Rust's standard library, such as `cache::Cache::get+0x4a`. There is none for the operations
    /// with which that library starts and ends a thread.
    pub fn site_of_atomic(&self, thread: &Context) -> Option<Arc<str>> {
        // The code of the executable is always mapped first.
        let executable = &self.texts[0];

        // The locks of the preloaded library stop a thread too, and their callers need not have frame pointers. All of
        // these stops therefore share one name.
        if !executable.range.contains(&thread.instruction()) {
            return Some("pthread_mutex_lock".into());
        }

        let mut sites = executable.file.sites_of_calls.lock().unwrap_or_else(PoisonError::into_inner);
        // Each frame begins with the caller's frame pointer and the return address.
        let mut frame = thread.registers.general[RBP];
        for _ in 0..MAX_WRAPPERS {
            let [outer, return_address]: [usize; 2] = self.memory().read(frame).ok()?;
            // The stack of a thread ends in the C library.
            if !executable.range.contains(&return_address) {
                return None;
            }
            let site = match sites.entry(executable.file_offset(return_address)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    let (file, address) = self.locate(return_address)?;
                    new.insert(file.site_of_call(address).map(Arc::from))
                }
            };
            if site.is_some() {
                return site.clone();
            }
            frame = outer;
        }
        None
    }

    /// For a thread that has stopped at the entry of a Go function, returns the name of the calling function.
    pub fn go_caller(&self, thread: &Context) -> Option<&[u8]> {
        // At the entry of a function, the return address is on top of the stack.
        let return_address: usize = self.memory().read(thread.stack()).ok()?;
        let (file, address) = self.locate(return_address)?;
        Some(FunctionTable::of(file)?.function_at(address)?.name)
    }
}
