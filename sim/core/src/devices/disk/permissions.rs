//! Who may do what to a file: see path_resolution(7) and inode(7).

use std::io;
use std::rc::Rc;

use libc::X_OK;

use super::metadata::{Attributes, Owner, S_IFDIR, S_IFMT};
use super::os_error;

const S_ISGID: u32 = 0o2000;
const S_ISVTX: u32 = 0o1000;

/// Who makes a call, and when. The default is native code, which no permission restricts.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The node's wall clock, in nanoseconds since 1970.
    pub now: i64,
    /// Its file system user id and group id.
    pub ids: Owner,
    /// Its supplementary groups.
    pub groups: Option<Rc<[u32]>>,
    /// Whether the files that it creates have no owner.
    pub is_anonymous: bool,
    /// Whether it has `CAP_DAC_OVERRIDE`.
    pub overrides_modes: bool,
    /// Whether it has `CAP_FOWNER`.
    pub overrides_owners: bool,
}

impl Default for Caller {
    fn default() -> Caller {
        let ids = Owner::ROOT;
        Caller { now: 0, ids, groups: None, is_anonymous: true, overrides_modes: true, overrides_owners: true }
    }
}

impl Caller {
    /// The owner of a file as this caller sees it.
    pub fn owner_of(&self, file: Attributes) -> Owner {
        file.owner.unwrap_or(self.ids)
    }

    /// Whether this is its own group, or one of its supplementary groups.
    pub fn is_in_group(&self, group: u32) -> bool {
        group == self.ids.group || self.groups.as_ref().is_some_and(|groups| groups.contains(&group))
    }

    /// Whether it may do what only the owner of a file may.
    pub fn acts_as_owner(&self, of: Attributes) -> bool {
        self.overrides_owners || self.owner_of(of).user == self.ids.user
    }

    /// Checks the mode of a file for a set of `R_OK`, `W_OK` and `X_OK`.
    pub fn may(&self, wanted: i32, of: Attributes) -> io::Result<()> {
        // Even root executes only a file that someone may execute.
        if self.overrides_modes && (wanted & X_OK == 0 || of.mode & 0o111 != 0 || of.file_type() == S_IFDIR) {
            return Ok(());
        }
        let granted = match self.owner_of(of) {
            owner if owner.user == self.ids.user => of.mode >> 6,
            owner if self.is_in_group(owner.group) => of.mode >> 3,
            _ => of.mode,
        };
        if wanted as u32 & !granted == 0 { Ok(()) } else { Err(os_error(libc::EACCES)) }
    }

    /// Checks that it may change a name in a directory. `named` is the file that has that name now.
    pub fn may_change_name(&self, directory: Attributes, named: Option<Attributes>) -> io::Result<()> {
        self.may(libc::W_OK | X_OK, directory)?;
        // The sticky bit of a directory without an owner, such as `/tmp`, restricts everyone.
        let is_bound = directory.mode & S_ISVTX != 0 && directory.owner.is_none_or(|it| it.user != self.ids.user);
        if is_bound && named.is_some_and(|file| !self.acts_as_owner(file)) {
            return Err(os_error(libc::EPERM));
        }
        Ok(())
    }

    /// The attributes of a file that it creates in a directory. `mode` includes the type.
    pub fn new_file(&self, mut mode: u32, directory: Attributes) -> Attributes {
        let mut owner = self.ids;
        if directory.mode & S_ISGID != 0 {
            owner.group = self.owner_of(directory).group;
            if mode & S_IFMT == S_IFDIR {
                mode |= S_ISGID;
            }
        }
        Attributes { owner: (!self.is_anonymous).then_some(owner), ..Attributes::new(mode, self.now) }
    }
}
