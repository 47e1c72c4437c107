//! The calls that read and change the user ids and the group ids of a thread.

use crate::abi::capability::{CAP_SETGID, CAP_SETUID};
use crate::abi::errno::*;
use crate::abi::{Ptr, Result, require};
use crate::process::Thread;
use crate::process::credentials::Ids;

const NGROUPS_MAX: usize = 65_536;

/// An id that is an argument of a call, unless it is -1, which asks for no change.
pub(super) fn given(id: i32) -> Option<u32> {
    (id != -1).then_some(id as u32)
}

/// The ids that a call acts on. The rules are the same for both kinds.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    User,
    Group,
}

impl Kind {
    pub(super) fn of(self, thread: &Thread) -> Ids {
        match self {
            Kind::User => thread.credentials().user,
            Kind::Group => thread.credentials().group,
        }
    }

    fn may_take_any(self, thread: &Thread) -> bool {
        thread.is_capable(if let Kind::User = self { CAP_SETUID } else { CAP_SETGID })
    }

    /// Sets the ids, which needs the capability unless the change is one that anyone may make.
    fn change(self, thread: &Thread, new: Ids, is_unprivileged: bool) -> Result<()> {
        require(is_unprivileged || self.may_take_any(thread), EPERM)?;
        thread.change_credentials(|credentials| match self {
            Kind::User => credentials.set_user(new),
            Kind::Group => credentials.group = new,
        });
        Ok(())
    }
}

/// getresuid(2) and getresgid(2).
pub(super) fn getresid(thread: &Thread, kind: Kind, into: [Ptr<u32>; 3]) -> Result<()> {
    let Ids { real, effective, saved, .. } = kind.of(thread);
    into.into_iter().zip([real, effective, saved]).try_for_each(|(place, id)| thread.write(place, id))
}

/// setuid(2) and setgid(2).
pub(super) fn setid(thread: &Thread, kind: Kind, id: i32) -> Result<()> {
    let old = kind.of(thread);
    let id = given(id).ok_or(EINVAL)?;
    let new = if kind.may_take_any(thread) { Ids::all(id) } else { Ids { effective: id, file_system: id, ..old } };
    kind.change(thread, new, id == old.real || id == old.saved)
}

/// setreuid(2) and setregid(2).
pub(super) fn setreid(thread: &Thread, kind: Kind, ids: [i32; 2]) -> Result<()> {
    let old = kind.of(thread);
    let [real, effective] = ids.map(given);
    let mut new = Ids { real: real.unwrap_or(old.real), ..Ids::all(effective.unwrap_or(old.effective)) };
    if real.is_none() && effective.is_none_or(|id| id == old.real) {
        new.saved = old.saved;
    }
    kind.change(thread, new, [old.real, old.effective].contains(&new.real) && old.has(new.effective))
}

/// setresuid(2) and setresgid(2).
pub(super) fn setresid(thread: &Thread, kind: Kind, ids: [i32; 3]) -> Result<()> {
    let old = kind.of(thread);
    let [real, effective, saved] = ids.map(given);
    let effective = effective.unwrap_or(old.effective);
    let new = Ids { real: real.unwrap_or(old.real), saved: saved.unwrap_or(old.saved), ..Ids::all(effective) };
    kind.change(thread, new, old.has(new.real) && old.has(new.effective) && old.has(new.saved))
}

/// setfsuid(2) and setfsgid(2). They return the previous id, and report no error.
pub(super) fn setfsid(thread: &Thread, kind: Kind, id: i32) -> Result<u32> {
    let old = kind.of(thread);
    if let Some(id) = given(id) {
        _ = kind.change(thread, Ids { file_system: id, ..old }, old.has(id));
    }
    Ok(old.file_system)
}

pub(super) fn getgroups(thread: &Thread, size: i32, into: Ptr<u32>) -> Result {
    let groups = &thread.credentials().groups;
    // A size of 0 only asks for their number.
    if size != 0 {
        require(size >= groups.len() as i32, EINVAL)?;
        groups.iter().enumerate().try_for_each(|(index, group)| thread.write(into.at(index), *group))?;
    }
    Ok(groups.len())
}

pub(super) fn setgroups(thread: &Thread, size: i32, from: Ptr<i32>) -> Result<()> {
    require(thread.is_capable(CAP_SETGID), EPERM)?;
    require(size as usize <= NGROUPS_MAX, EINVAL)?;
    let read = |index| given(thread.read(from.at(index))?).ok_or(EINVAL);
    let mut groups = (0..size as usize).map(read).collect::<Result<Vec<u32>>>()?;
    groups.sort_unstable();
    thread.change_credentials(|credentials| credentials.groups = groups.into());
    Ok(())
}
