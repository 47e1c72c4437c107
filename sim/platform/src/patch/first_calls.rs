//! Breakpoints that announce the first call of a function in a run.
//!
//! A trigger with a prefix selects thousands of functions, some of which are called millions of times. So each of these
//! breakpoints is removed at its first hit, and needs no copy of its instruction. Processes may or may not share the
//! page from which it is removed, so the run also remembers the names that it has announced.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::displaced::Original;
use super::entries::first_stop;
use crate::base::HLT;
use crate::breakpoints::{FirstCalls, Stops};
use crate::space::AddressSpace;

/// The kind of call in which a thread has met such a breakpoint.
pub(crate) enum Call {
    First,
    Later,
}

impl AddressSpace {
    /// Sets these breakpoints in the text with this index, except where a lasting one is.
    pub(super) fn set_first_call_breakpoints(&mut self, index: usize, run: &Rc<FirstCalls>) -> Result<(), i32> {
        if run.prefixes.is_empty() {
            return Ok(());
        }
        let (text, mut by_address) = (&self.texts[index], BTreeMap::new());
        for (name, entry) in text.file.named_entries().into_iter().filter(|(name, _)| run.awaits(name)) {
            let stop = text.loaded_address(entry.address).and_then(|start| first_stop(self, start, entry.is_go));
            if let Some(address) = stop.filter(|address| self.breakpoint_at(*address).is_none())
                && let Some(original) = Original::at(self, address)
            {
                by_address.entry(address).or_insert((Rc::from(name), original.first_byte()));
            }
        }
        let Some(&first) = by_address.keys().next() else { return Ok(()) };
        self.with_writable(first, |memory| by_address.keys().try_for_each(|address| memory.write(*address, HLT)))?;
        let stops = Stops { run: run.clone(), by_address };
        Rc::make_mut(&mut self.texts[index].breakpoints).of_first_calls = Some(Rc::new(stops));
        Ok(())
    }

    fn stop_at(&self, address: usize) -> Option<(&FirstCalls, &(Rc<str>, u8))> {
        let text = self.texts.iter().rfind(|text| text.range.contains(&address))?;
        let stops = text.breakpoints.of_first_calls.as_ref()?;
        Some((&stops.run, stops.by_address.get(&address)?))
    }

    /// The name of the function at whose entry a thread has stopped with [`Trap::FirstCall`].
    ///
    /// [`Trap::FirstCall`]: crate::loader::Trap::FirstCall
    pub fn function_at(&self, address: usize) -> Option<Rc<str>> {
        self.stop_at(address).map(|(_, (name, _))| name.clone())
    }

    /// Removes the breakpoint at which a thread has trapped, if it is one of these. The instruction can be repeated.
    pub(crate) fn pass_first_call(&self, address: usize) -> Option<Call> {
        let (run, (name, original)) = self.stop_at(address)?;
        // A spin loop may have got a lasting breakpoint there since.
        if self.memory().read(address) != Ok(HLT) || self.breakpoint_at(address).is_some() {
            return None;
        }
        self.one_shot_at(address).inspect(|block| block.remove());
        self.restore(address, *original);
        Some(if run.called.borrow_mut().insert(name.clone()) { Call::First } else { Call::Later })
    }
}
