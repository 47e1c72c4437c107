//! The calls that read and change the user ids and the group ids of a thread.
//!
//! With `CAP_SETUID` or `CAP_SETGID`, a thread can take any id. Otherwise it can only choose among the ids that it has.

use crate::abi::capability::{CAP_SETGID, CAP_SETUID};
use crate::abi::errno::*;
use crate::abi::{Ptr, Result, require};
use crate::process::Thread;
use crate::process::credentials::Ids;

const NGROUPS_MAX: usize = 65_536;

/// An id that is an argument of a call, unless it is -1, which asks for no change.
pub(super) fn optional_id(id: i32) -> Option<u32> {
    (id != -1).then_some(id as u32)
}

/// The ids that a call acts on. The rules are the same for both kinds.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    User,
    Group,
}

impl Kind {
    pub(super) fn ids(self, thread: &Thread) -> Ids {
        match self {
            Kind::User => thread.credentials().user,
            Kind::Group => thread.credentials().group,
        }
    }

    fn is_privileged(self, thread: &Thread) -> bool {
        thread.is_capable(if let Kind::User = self { CAP_SETUID } else { CAP_SETGID })
    }

    /// Sets the ids, which needs the capability unless the change is one that anyone may make.
    fn change(self, thread: &Thread, new: Ids, is_always_allowed: bool) -> Result<()> {
        require(is_always_allowed || self.is_privileged(thread), EPERM)?;
        thread.change_credentials(|credentials| match self {
            Kind::User => credentials.set_user(new),
            Kind::Group => credentials.group = new,
        });
        Ok(())
    }
}

/// getresuid(2) and getresgid(2).
pub(super) fn getresid(thread: &Thread, kind: Kind, into: [Ptr<u32>; 3]) -> Result<()> {
    let Ids { real, effective, saved, .. } = kind.ids(thread);
    for (pointer, id) in into.into_iter().zip([real, effective, saved]) {
        thread.write(pointer, id)?;
    }
    Ok(())
}

/// setuid(2) and setgid(2).
pub(super) fn setid(thread: &Thread, kind: Kind, id: i32) -> Result<()> {
    let old = kind.ids(thread);
    let id = optional_id(id).ok_or(EINVAL)?;
    // A privileged thread sets all of its ids, and so cannot return to the old ones.
    let new = if kind.is_privileged(thread) { Ids::all(id) } else { Ids { effective: id, file_system: id, ..old } };
    let is_always_allowed = id == old.real || id == old.saved;
    kind.change(thread, new, is_always_allowed)
}

/// setreuid(2) and setregid(2).
pub(super) fn setreid(thread: &Thread, kind: Kind, ids: [i32; 2]) -> Result<()> {
    let old = kind.ids(thread);
    let [new_real, new_effective] = ids.map(optional_id);
    let real = new_real.unwrap_or(old.real);
    let effective = new_effective.unwrap_or(old.effective);

    // The saved id follows if the real id is set, or if the effective id is set to anything but the old real id.
    let changes_saved = new_real.is_some() || new_effective.is_some_and(|id| id != old.real);
    let saved = if changes_saved { effective } else { old.saved };

    let is_always_allowed = (real == old.real || real == old.effective) && old.has(effective);
    kind.change(thread, Ids { real, effective, saved, file_system: effective }, is_always_allowed)
}

/// setresuid(2) and setresgid(2).
pub(super) fn setresid(thread: &Thread, kind: Kind, ids: [i32; 3]) -> Result<()> {
    let old = kind.ids(thread);
    let [real, effective, saved] = ids.map(optional_id);
    let real = real.unwrap_or(old.real);
    let effective = effective.unwrap_or(old.effective);
    let saved = saved.unwrap_or(old.saved);

    let is_always_allowed = old.has(real) && old.has(effective) && old.has(saved);
    kind.change(thread, Ids { real, effective, saved, file_system: effective }, is_always_allowed)
}

/// setfsuid(2) and setfsgid(2). They return the previous id, and report no error.
pub(super) fn setfsid(thread: &Thread, kind: Kind, id: i32) -> Result<u32> {
    let old = kind.ids(thread);
    if let Some(id) = optional_id(id) {
        _ = kind.change(thread, Ids { file_system: id, ..old }, old.has(id));
    }
    Ok(old.file_system)
}

pub(super) fn getgroups(thread: &Thread, size: i32, into: Ptr<u32>) -> Result {
    let groups = &thread.credentials().groups;
    // A size of 0 only asks for the number of groups.
    if size != 0 {
        require(size >= groups.len() as i32, EINVAL)?;
        for (index, group) in groups.iter().enumerate() {
            thread.write(into.at(index), *group)?;
        }
    }
    Ok(groups.len())
}

pub(super) fn setgroups(thread: &Thread, size: i32, from: Ptr<i32>) -> Result<()> {
    require(thread.is_capable(CAP_SETGID), EPERM)?;
    require(size as usize <= NGROUPS_MAX, EINVAL)?;

    let mut groups = Vec::new();
    for index in 0..size as usize {
        let id = thread.read(from.at(index))?;
        let group = optional_id(id).ok_or(EINVAL)?;
        groups.push(group);
    }
    groups.sort_unstable();
    thread.change_credentials(|credentials| credentials.groups = groups.into());
    Ok(())
}
