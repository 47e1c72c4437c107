//! Removes the breakpoints of code coverage, each at its first hit.

use crate::base::HLT;
use crate::code::OneShot;
use crate::space::AddressSpace;

impl AddressSpace {
    /// The breakpoint of the block that begins at an address.
    pub(crate) fn one_shot_at(&self, address: usize) -> Option<OneShot<'_>> {
        let text = self.text_at(address)?;
        text.one_shots.as_deref()?.at(text.file_offset(address))
    }

    /// Notes that a thread has trapped at an address, and removes the one-shot breakpoint there. Returns true if that
    /// was the only cause of the trap, so that the instruction only has to be repeated.
    pub(crate) fn pass_one_shot(&self, address: usize) -> bool {
        let has_hlt = || self.memory().read(address) == Ok(HLT);
        let Some(one_shot) = self.one_shot_at(address) else { return false };
        if !has_hlt() {
            return false;
        }
        one_shot.remove();

        // A permanent breakpoint lies in a private page, and stays.
        if self.breakpoint_at(address).is_some() {
            return false;
        }
        // A page that the loader has changed is private too, so the removal from the shared copy has not reached it.
        if has_hlt() {
            self.restore_byte(address, one_shot.original());
        }
        !has_hlt()
    }
}
