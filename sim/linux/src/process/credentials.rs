//! The user ids, the group ids and the capabilities of a thread: see credentials(7) and capabilities(7).
//!
//! As on Linux, each thread has its own. The C library and Go's runtime repeat a change in all threads of a process.

use std::cell::Ref;
use std::rc::Rc;

use libc::{S_ISGID, S_ISUID, S_IXGRP};
use seedbed_core::api::time::wall_clock;
use seedbed_core::devices::disk::{Attributes, Caller, Owner};
use seedbed_core::world;

use super::Thread;
use crate::abi::USER;
use crate::abi::capability::{CAP_DAC_OVERRIDE, CAP_FOWNER, FOR_FILES, OF_ROOT};
use crate::abi::signal::SigInfo;
use crate::abi::socket::Ucred;

/// The user ids or the group ids of a thread.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Ids {
    pub real: u32,
    pub effective: u32,
    pub saved: u32,
    pub file_system: u32,
}

impl Ids {
    pub(crate) fn all(id: u32) -> Ids {
        Ids { real: id, effective: id, saved: id, file_system: id }
    }

    /// Whether this is the real, the effective or the saved id.
    pub(crate) fn has(self, id: u32) -> bool {
        [self.real, self.effective, self.saved].contains(&id)
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Capabilities {
    pub effective: u64,
    pub permitted: u64,
    pub inheritable: u64,
    pub bounding: u64,
    pub ambient: u64,
    /// `PR_SET_KEEPCAPS`.
    pub are_kept: bool,
}

#[derive(Clone)]
pub(crate) struct Credentials {
    pub user: Ids,
    pub group: Ids,
    /// The supplementary groups, sorted.
    pub groups: Rc<[u32]>,
    pub capabilities: Capabilities,
}

impl Default for Credentials {
    /// Those of a program that was given no user.
    fn default() -> Credentials {
        Credentials::new(Owner { user: USER, group: USER }, Rc::default())
    }
}

impl Credentials {
    /// Those of a program that the simulator starts.
    pub(crate) fn new(Owner { user, group }: Owner, groups: Rc<[u32]>) -> Credentials {
        let permitted = if user == 0 { OF_ROOT } else { 0 };
        let capabilities = Capabilities { permitted, effective: permitted, bounding: OF_ROOT, ..Default::default() };
        Credentials { user: Ids::all(user), group: Ids::all(group), groups, capabilities }
    }

    /// Changes the user ids, with the effects that this has on the capabilities.
    pub(crate) fn set_user(&mut self, new: Ids) {
        let old = std::mem::replace(&mut self.user, new);
        let sets = &mut self.capabilities;
        if old.has(0) && !new.has(0) {
            sets.ambient = 0;
            if !sets.are_kept {
                sets.permitted = 0;
                sets.effective = 0;
            }
        }
        match ((old.effective, new.effective), (old.file_system, new.file_system)) {
            ((0, 1..), _) => sets.effective = 0,
            ((1.., 0), _) => sets.effective = sets.permitted,
            (_, (0, 1..)) => sets.effective &= !FOR_FILES,
            (_, (1.., 0)) => sets.effective |= sets.permitted & FOR_FILES,
            _ => {}
        }
    }

    /// Those with which access(2) checks a path.
    pub(crate) fn of_real_user(&self) -> Credentials {
        let mut real = self.clone();
        real.user.file_system = self.user.real;
        real.group.file_system = self.group.real;
        real.capabilities.effective = if self.user.real == 0 { self.capabilities.permitted } else { 0 };
        real
    }
}

impl Thread {
    pub(crate) fn credentials(&self) -> Ref<'_, Credentials> {
        self.credentials.borrow()
    }

    pub(crate) fn change_credentials(&self, change: impl FnOnce(&mut Credentials)) {
        change(&mut self.credentials.borrow_mut());
        if self.id == self.process.id {
            self.process.user.set(self.credentials().user);
        }
    }

    pub(crate) fn set_credentials(&self, new: Credentials) {
        self.change_credentials(|credentials| *credentials = new);
    }

    pub(crate) fn is_capable(&self, capability: u64) -> bool {
        self.credentials().capabilities.effective & capability != 0
    }

    /// The credentials that it has once it has executed a file. No file has capabilities of its own.
    pub(crate) fn credentials_after_exec(&self, file: Attributes) -> Credentials {
        let mut new = self.credentials().clone();
        let may_gain = self.process.setting(libc::PR_SET_NO_NEW_PRIVS) == 0;
        let owner_if = |bits: u32| file.owner.filter(|_| may_gain && file.mode & bits == bits);
        let user = owner_if(S_ISUID).map_or(new.user.effective, |owner| owner.user);
        let group = owner_if(S_ISGID | S_IXGRP).map_or(new.group.effective, |owner| owner.group);

        let sets = &mut new.capabilities;
        if (user, group) != (new.user.effective, new.group.effective) {
            sets.ambient = 0;
        }
        let granted = if user == 0 || new.user.real == 0 { sets.bounding | sets.inheritable } else { sets.ambient };
        sets.permitted = if may_gain { granted } else { granted & sets.permitted };
        sets.effective = if user == 0 { sets.permitted } else { sets.ambient };
        sets.are_kept = false;
        new.user = Ids { real: new.user.real, ..Ids::all(user) };
        new.group = Ids { real: new.group.real, ..Ids::all(group) };
        new
    }

    /// The credentials and the current time, with which it accesses files.
    pub(crate) fn caller(&self) -> Caller {
        let Credentials { user, group, groups, .. } = &*self.credentials();
        Caller {
            now: world::with(wall_clock),
            ids: Owner { user: user.file_system, group: group.file_system },
            groups: Some(groups.clone()),
            is_anonymous: self.process.program().user.is_none(),
            overrides_modes: self.is_capable(CAP_DAC_OVERRIDE),
            overrides_owners: self.is_capable(CAP_FOWNER),
        }
    }

    /// What `SO_PEERCRED` reports of it.
    pub(crate) fn as_peer(&self) -> Ucred {
        let Credentials { user, group, .. } = *self.credentials();
        Ucred { process: self.process.id, user: user.effective, group: group.effective }
    }

    /// What `SCM_CREDENTIALS` reports of it.
    pub(crate) fn as_sender(&self) -> Ucred {
        let Credentials { user, group, .. } = *self.credentials();
        Ucred { process: self.process.id, user: user.real, group: group.real }
    }

    /// The information of a signal that it sends. The code is `SI_USER` or `SI_TKILL`.
    pub(crate) fn signal_info(&self, signal: i32, code: i32) -> SigInfo {
        SigInfo::from_process(signal, code, self.process.id, self.credentials().user.real)
    }
}
