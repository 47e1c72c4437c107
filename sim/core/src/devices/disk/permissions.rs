//! The permission checks for files: see path_resolution(7) and inode(7).

use std::io;
use std::rc::Rc;

use libc::X_OK;

use super::metadata::{Attributes, Owner, S_IFDIR, S_IFMT};
use super::os_error;

const S_ISGID: u32 = 0o2000;
/// The sticky bit.
const S_ISVTX: u32 = 0o1000;

/// The credentials and the time of a call. The default is native code, which no permission restricts.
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
    /// The owner of a file as this caller sees it. A file without an owner belongs to whoever uses it.
    pub fn owner_of(&self, file: Attributes) -> Owner {
        file.owner.unwrap_or(self.ids)
    }

    /// Whether this is its own group, or one of its supplementary groups.
    pub fn is_in_group(&self, group: u32) -> bool {
        group == self.ids.group || self.groups.as_ref().is_some_and(|groups| groups.contains(&group))
    }

    /// Whether the caller has the rights of a file's owner, such as the right to change its mode.
    pub fn acts_as_owner(&self, file: Attributes) -> bool {
        self.overrides_owners || self.owner_of(file).user == self.ids.user
    }

    /// Checks the mode of a file for a set of `R_OK`, `W_OK` and `X_OK`.
    pub fn may(&self, wanted: i32, file: Attributes) -> io::Result<()> {
        // Even root executes only a file that someone may execute.
        let is_executable = file.mode & 0o111 != 0 || file.file_type() == S_IFDIR;
        if self.overrides_modes && (wanted & X_OK == 0 || is_executable) {
            return Ok(());
        }

        // The mode has three bits each for the owner, the group and all others.
        let granted = match self.owner_of(file) {
            owner if owner.user == self.ids.user => file.mode >> 6,
            owner if self.is_in_group(owner.group) => file.mode >> 3,
            _ => file.mode,
        };
        if wanted as u32 & !granted == 0 { Ok(()) } else { Err(os_error(libc::EACCES)) }
    }

    /// Checks that the caller may change a name in a directory. `named` is the file that has that name now.
    pub fn may_change_name(&self, directory: Attributes, named: Option<Attributes>) -> io::Result<()> {
        self.may(libc::W_OK | X_OK, directory)?;

        // In a sticky directory, only the owner of the directory may remove the files of others. If it has no owner, as
        // with `/tmp`, that restricts everyone.
        let is_sticky = directory.mode & S_ISVTX != 0;
        let owns_directory = directory.owner.is_some_and(|owner| owner.user == self.ids.user);
        if is_sticky && !owns_directory && named.is_some_and(|file| !self.acts_as_owner(file)) {
            return Err(os_error(libc::EPERM));
        }
        Ok(())
    }

    /// The attributes of a file that the caller creates in a directory. `mode` includes the type.
    pub fn new_file(&self, mut mode: u32, directory: Attributes) -> Attributes {
        let mut owner = self.ids;
        // A set-group-ID directory passes its group on to new files, and that bit to new subdirectories.
        if directory.mode & S_ISGID != 0 {
            owner.group = self.owner_of(directory).group;
            if mode & S_IFMT == S_IFDIR {
                mode |= S_ISGID;
            }
        }
        Attributes { owner: (!self.is_anonymous).then_some(owner), ..Attributes::new(mode, self.now) }
    }
}
