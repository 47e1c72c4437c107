//! The user ids, the group ids and the capabilities of a thread: see credentials(7) and capabilities(7).
//!
//! As on Linux, each thread has its own. The C library and Go's runtime repeat a change in all threads of a process.

use std::cell::Ref;
use std::rc::Rc;

use libc::{S_ISGID, S_ISUID, S_IXGRP};
use seedbed_core::devices::disk::{Attributes, Caller, Owner};
use seedbed_core::world;
use seedbed_core::world::wall_clock;

use super::Thread;
use crate::abi::USER;
use crate::abi::capability::{CAP_DAC_OVERRIDE, CAP_FOWNER, FILE_CAPABILITIES, ROOT_CAPABILITIES};
use crate::abi::signal::SigInfo;
use crate::abi::socket::Ucred;

/// The user id of root.
const ROOT: u32 = 0;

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

/// The five capability sets of a thread, each with one bit for each capability.
#[derive(Clone, Copy, Default)]
pub(crate) struct Capabilities {
    pub effective: u64,
    pub permitted: u64,
    pub inheritable: u64,
    pub bounding: u64,
    pub ambient: u64,
    /// Whether the permitted set survives when the thread gives up root: `PR_SET_KEEPCAPS`.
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
    /// The credentials of a program that was given no user.
    fn default() -> Credentials {
        Credentials::new(Owner { user: USER, group: USER }, Rc::default())
    }
}

impl Credentials {
    /// The credentials of a program that the simulator starts.
    pub(crate) fn new(Owner { user, group }: Owner, groups: Rc<[u32]>) -> Credentials {
        let permitted = if user == ROOT { ROOT_CAPABILITIES } else { 0 };
        let capabilities =
            Capabilities { permitted, effective: permitted, bounding: ROOT_CAPABILITIES, ..Default::default() };
        Credentials { user: Ids::all(user), group: Ids::all(group), groups, capabilities }
    }

    /// Changes the user ids, with the effects that this has on the capabilities.
    pub(crate) fn set_user(&mut self, new: Ids) {
        let old = std::mem::replace(&mut self.user, new);
        let sets = &mut self.capabilities;

        // A thread that can no longer return to root loses its capabilities.
        if old.has(ROOT) && !new.has(ROOT) {
            sets.ambient = 0;
            if !sets.are_kept {
                sets.permitted = 0;
                sets.effective = 0;
            }
        }

        // The effective set follows the effective id. If only the file system id changes to or from root, just the
        // capabilities for files follow it.
        if old.effective == ROOT && new.effective != ROOT {
            sets.effective = 0;
        } else if old.effective != ROOT && new.effective == ROOT {
            sets.effective = sets.permitted;
        } else if old.file_system == ROOT && new.file_system != ROOT {
            sets.effective &= !FILE_CAPABILITIES;
        } else if old.file_system != ROOT && new.file_system == ROOT {
            sets.effective |= sets.permitted & FILE_CAPABILITIES;
        }
    }

    /// The credentials with which access(2) checks a path.
    pub(crate) fn of_real_user(&self) -> Credentials {
        let mut real = self.clone();
        real.user.file_system = self.user.real;
        real.group.file_system = self.group.real;
        real.capabilities.effective = if self.user.real == ROOT { self.capabilities.permitted } else { 0 };
        real
    }
}

impl Thread {
    pub(crate) fn credentials(&self) -> Ref<'_, Credentials> {
        self.credentials.borrow()
    }

    pub(crate) fn change_credentials(&self, change: impl FnOnce(&mut Credentials)) {
        change(&mut self.credentials.borrow_mut());
        // The process keeps the ids of its main thread, since a zombie has no threads.
        if self.id == self.process.id {
            self.process.user.set(self.credentials().user);
            self.process.group.set(self.credentials().group);
        }
    }

    pub(crate) fn set_credentials(&self, new: Credentials) {
        self.change_credentials(|credentials| *credentials = new);
    }

    pub(crate) fn is_capable(&self, capability: u64) -> bool {
        self.credentials().capabilities.effective & capability != 0
    }

    /// The credentials that the thread has once it has executed a file. No file has capabilities of its own.
    pub(crate) fn credentials_after_exec(&self, file: Attributes) -> Credentials {
        let mut new = self.credentials().clone();
        let may_gain = self.process.setting(libc::PR_SET_NO_NEW_PRIVS) == 0;

        // The set-user-ID and set-group-ID bits change the effective ids. The latter counts only if the group may
        // execute the file.
        let mut user = new.user.effective;
        let mut group = new.group.effective;
        if may_gain && let Some(owner) = file.owner {
            if file.mode & S_ISUID != 0 {
                user = owner.user;
            }
            if file.mode & S_ISGID != 0 && file.mode & S_IXGRP != 0 {
                group = owner.group;
            }
        }

        // Root regains its capabilities. Any other user keeps only the ambient ones, and only if its ids stay the same.
        let sets = &mut new.capabilities;
        if user != new.user.effective || group != new.group.effective {
            sets.ambient = 0;
        }
        let is_root = user == ROOT || new.user.real == ROOT;
        let granted = if is_root { sets.bounding | sets.inheritable } else { sets.ambient };
        sets.permitted = if may_gain { granted } else { granted & sets.permitted };
        sets.effective = if user == ROOT { sets.permitted } else { sets.ambient };
        sets.are_kept = false;

        new.user = Ids { real: new.user.real, ..Ids::all(user) };
        new.group = Ids { real: new.group.real, ..Ids::all(group) };
        new
    }

    /// The credentials and the current time, with which the thread accesses files.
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

    /// The ids that `SO_PEERCRED` reports for the thread.
    pub(crate) fn as_peer(&self) -> Ucred {
        let Credentials { user, group, .. } = *self.credentials();
        Ucred { process: self.process.id, user: user.effective, group: group.effective }
    }

    /// The ids that `SCM_CREDENTIALS` reports for the thread.
    pub(crate) fn as_sender(&self) -> Ucred {
        let Credentials { user, group, .. } = *self.credentials();
        Ucred { process: self.process.id, user: user.real, group: group.real }
    }

    /// The information of a signal that the thread sends. The code is `SI_USER` or `SI_TKILL`.
    pub(crate) fn signal_info(&self, signal: i32, code: i32) -> SigInfo {
        SigInfo::from_process(signal, code, self.process.id, self.credentials().user.real)
    }
}
