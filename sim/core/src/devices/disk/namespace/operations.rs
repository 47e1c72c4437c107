//! Creates and removes names.
//!
//! Each operation gets the result of a lookup, `at`: a name in a directory, which need not exist yet. It checks for
//! errors in the same order as Linux, and then adds a [change](crate::devices::disk::changes), which a crash keeps or
//! loses. The `provide_` functions set up a disk instead: their names are durable at once.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;

use libc::{W_OK, X_OK};

use super::{Dentry, Dependencies, Directory, Follow, Namespace};
use crate::devices::disk::changes::EntryUpdate;
use crate::devices::disk::metadata::{Attributes, S_IFDIR, S_IFLNK, S_IFREG};
use crate::devices::disk::model::Behaviour;
use crate::devices::disk::{Caller, DirNo, Disk, Entry, Inode, os_error, path};

/// The mode of a directory that native code creates.
pub(crate) const DIRECTORY_MODE: u32 = 0o755;

impl Dentry {
    /// The update that gives this name a new target, or removes it with `None`.
    pub(super) fn update_to(&self, value: Option<&Entry>) -> EntryUpdate {
        EntryUpdate { dir: self.dir, name: self.name.clone(), value: value.cloned() }
    }
}

impl Disk {
    /// Checks that a name for a file of this type can be created, and returns the sequence number for that.
    fn begin_creation(&mut self, at: &Dentry, file_type: u32) -> io::Result<u64> {
        let is_dir = file_type == S_IFDIR;
        if at.entry()?.is_some() {
            return Err(os_error(libc::EEXIST));
        }
        if at.has_slash() && !is_dir {
            return Err(os_error(libc::ENOENT));
        }
        let stamp = self.begin_change()?;
        self.namespace.may_change(at)?;

        // Whether a full disk still has room for a name depends on the file system.
        let if_full = if is_dir { Behaviour::FullFailsMkdir } else { Behaviour::FullFailsCreate };
        let is_refused = self.space.free() == 0 && self.space.model.does(if_full, stamp.draw);
        if is_refused { Err(os_error(libc::ENOSPC)) } else { Ok(stamp.seq) }
    }

    fn new_inode(&mut self, attributes: Attributes, target: Option<&str>) -> Rc<Inode> {
        Inode::new(self.number(), &self.space, attributes, target.map(Rc::from))
    }

    /// Creates a file that does not exist yet.
    pub(crate) fn create(&mut self, at: &Dentry, mode: u32) -> io::Result<Rc<Inode>> {
        self.create_inode(at, S_IFREG | mode, None)
    }

    /// Creates an empty file of the type that `mode` has, such as a socket or a FIFO. Returns the number of its inode.
    pub(crate) fn create_node(&mut self, at: &Dentry, mode: u32) -> io::Result<u64> {
        Ok(self.create_inode(at, mode, None)?.number)
    }

    fn create_inode(&mut self, at: &Dentry, mode: u32, target: Option<&str>) -> io::Result<Rc<Inode>> {
        let seq = self.begin_creation(at, S_IFREG)?;
        let inode = self.new_inode(self.namespace.new_file(&at.caller, mode, at.dir), target);
        self.namespace.add(at, &Entry::File(inode.clone()), seq);
        Ok(inode)
    }

    /// Creates a file without a name, as `O_TMPFILE` does.
    pub(crate) fn create_unnamed(&mut self, within: &Dentry, mode: u32, is_linkable: bool) -> io::Result<Rc<Inode>> {
        let dir = within.directory()?;
        self.begin_change()?;
        self.namespace.permit(&within.caller, W_OK | X_OK, &Entry::Dir(dir))?;
        let inode = self.new_inode(self.namespace.new_file(&within.caller, S_IFREG | mode, dir), None);
        inode.is_linkable.set(is_linkable);

        // No directory leads to the file, so the disk keeps a list of such files that may still get a name.
        self.unnamed.retain(|inode| inode.strong_count() > 0);
        if is_linkable {
            self.unnamed.push(Rc::downgrade(&inode));
        }
        Ok(inode)
    }

    /// Creates a symbolic link. Its target is in its inode, so a crash that keeps the name keeps the target.
    pub(crate) fn symlink(&mut self, target: &str, at: &Dentry) -> io::Result<()> {
        path::check(target)?;
        if target.is_empty() {
            return Err(os_error(libc::ENOENT));
        }
        self.create_inode(at, S_IFLNK | 0o777, Some(target))?;
        Ok(())
    }

    /// Gives a file one more name.
    pub(crate) fn link(&mut self, original: &Dentry, at: &Dentry) -> io::Result<()> {
        let entry = original.found()?;
        let seq = self.begin_creation(at, S_IFREG)?;
        let Entry::File(inode) = entry else { return Err(os_error(libc::EPERM)) };
        // A file without a name can get one only if `O_TMPFILE` has allowed that, and only once.
        if inode.links.get() == 0 {
            if !inode.is_linkable.get() {
                return Err(os_error(libc::ENOENT));
            }
            inode.is_linkable.set(false);
        }
        self.namespace.add(at, entry, seq);
        Ok(())
    }

    pub(crate) fn create_dir(&mut self, at: &Dentry, mode: u32) -> io::Result<()> {
        let seq = self.begin_creation(at, S_IFDIR)?;
        let number = self.number();
        let attributes = self.namespace.new_file(&at.caller, S_IFDIR | mode, at.dir);
        self.namespace.dirs.insert(number, Directory::new(attributes));
        self.namespace.add(at, &Entry::Dir(number), seq);
        Ok(())
    }

    /// Creates a directory and its missing ancestors.
    pub(crate) fn create_dir_all(&mut self, path: &str, caller: &Caller) -> io::Result<()> {
        let Err(error) = self.ensure_dir(path, caller) else { return Ok(()) };
        match path::parent(path) {
            Some(parent) if error.kind() == io::ErrorKind::NotFound => {
                self.create_dir_all(parent, caller)?;
                self.ensure_dir(path, caller)
            }
            _ => Err(error),
        }
    }

    /// Creates a directory. An error does not count if the path leads to a directory already.
    fn ensure_dir(&mut self, path: &str, caller: &Caller) -> io::Result<()> {
        let at = self.namespace.lookup(path, Follow::Never, caller.clone())?;
        let Err(error) = self.create_dir(&at, DIRECTORY_MODE) else { return Ok(()) };
        let existing = self.namespace.lookup(path, Follow::Always, caller.clone());
        if existing.is_ok_and(|found| found.directory().is_ok()) { Ok(()) } else { Err(error) }
    }

    /// Makes a directory as if it had always been there: durable, also on a full disk, and without saving other
    /// changes. Returns false if an unsynced change has removed that name. If the directory is a copy, `original` is
    /// the inode number that stat(2) goes on reporting for it.
    pub fn provide_directory(&mut self, at: &Dentry, attributes: Attributes, original: Option<u64>) -> bool {
        if self.namespace.dirs[&at.dir].pending.contains_key(&at.name) {
            return false;
        }
        let number = self.number();
        self.namespace.dirs.insert(number, Directory { parent: at.dir, original, ..Directory::new(attributes) });
        self.namespace.provide(at, &Entry::Dir(number));
        true
    }

    /// Makes a file with these bytes as if it had always been there, and returns the number of its inode.
    pub fn provide_file(&mut self, at: &Dentry, bytes: &[u8], attributes: Attributes) -> io::Result<u64> {
        let inode = self.new_inode(attributes, None);
        let stamp = self.stamp();
        inode.links.set(1);

        let mut content = inode.content.borrow_mut();
        let written = content.write(bytes, 0, stamp)?;
        if written < bytes.len() {
            return Err(os_error(libc::ENOSPC));
        }

        // The sync bypasses the device, so it takes no time and cannot fail.
        content.begin_sync(self.stamp().seq, None);
        content.finish_sync();
        self.namespace.provide(at, &Entry::File(inode.clone()));
        Ok(inode.number)
    }

    /// Makes a symbolic link with this target, or else a FIFO or a socket, as if it had always been there.
    pub fn provide_special(&mut self, at: &Dentry, target: Option<&str>, attributes: Attributes) {
        let inode = self.new_inode(attributes, target);
        inode.links.set(1);
        self.namespace.provide(at, &Entry::File(inode));
    }

    /// Gives a file one more name, as if it had always had that.
    pub fn provide_link(&mut self, original: &Dentry, at: &Dentry) -> io::Result<()> {
        let inode = original.file()?;
        inode.links.update(|links| links + 1);
        self.namespace.provide(at, &Entry::File(inode.clone()));
        Ok(())
    }

    pub(crate) fn remove_file(&mut self, at: &Dentry) -> io::Result<()> {
        if !at.is_name() {
            return Err(os_error(libc::EISDIR));
        }
        let seq = self.begin_change()?.seq;

        // The name must exist, and must not be a directory. With a trailing slash, Linux reports the wrong type before
        // it checks the permissions.
        at.found()?;
        if !at.has_slash() {
            self.namespace.may_change(at)?;
        }
        at.file()?;

        self.namespace.change(seq, vec![at.update_to(None)], Dependencies::default());
        self.namespace.touch(at);
        Ok(())
    }

    pub(crate) fn remove_dir(&mut self, at: &Dentry) -> io::Result<()> {
        // These are the errors of rmdir(2). The empty name is that of the root.
        match &*at.name {
            "" => return Err(os_error(libc::EBUSY)),
            "." => return Err(os_error(libc::EINVAL)),
            ".." => return Err(os_error(libc::ENOTEMPTY)),
            _ => {}
        }

        let seq = self.begin_change()?.seq;
        let names = &mut self.namespace;
        at.entry()?.ok_or_else(|| os_error(libc::ENOENT))?;
        names.may_change(at)?;

        let dir = at.directory()?;
        let dependencies = names.prepare_removal(dir)?;
        names.change(seq, vec![at.update_to(None)], dependencies);
        names.touch(at);
        Ok(())
    }
}

impl Namespace {
    /// Adds a name that is durable at once.
    fn provide(&mut self, at: &Dentry, entry: &Entry) {
        let parent = self.dirs.get_mut(&at.dir).expect("a lookup has just ended there");
        parent.cached.insert(at.name.clone(), entry.clone());
        parent.durable.insert(at.name.clone(), entry.clone());
    }

    /// Checks that the caller may create, remove or replace a name.
    pub(super) fn may_change(&self, at: &Dentry) -> io::Result<()> {
        let named = at.entry()?.and_then(|entry| self.attributes(entry)).map(Cell::get);
        at.caller.may_change_name(self.dirs[&at.dir].attributes.get(), named)
    }

    /// The attributes of a file that is created in a directory.
    fn new_file(&self, creator: &Caller, mode: u32, dir: DirNo) -> Attributes {
        // `O_TMPFILE` can name a directory that was removed.
        creator.new_file(mode, self.attributes(&Entry::Dir(dir)).map(Cell::get).unwrap_or_default())
    }

    /// Sets the times of a directory whose entry has changed, and of the inode that had the name.
    pub(super) fn touch(&self, at: &Dentry) {
        Attributes::modify(&self.dirs[&at.dir].attributes, at.caller.now);
        if let Ok(Some(entry)) = at.entry() {
            self.set_ctime(entry, &at.caller);
        }
    }

    fn set_ctime(&self, entry: &Entry, caller: &Caller) {
        if let Some(attributes) = self.attributes(entry) {
            attributes.update(|old| Attributes { ctime: caller.now, ..old });
        }
    }

    /// Adds a name, as the unsynced change with this sequence number.
    fn add(&mut self, at: &Dentry, entry: &Entry, seq: u64) {
        self.change(seq, vec![at.update_to(Some(entry))], Dependencies::default());
        self.touch(at);
        self.set_ctime(entry, &at.caller);
    }

    /// Checks that a directory is empty, and returns the changes on which its removal depends. Entries that were moved
    /// out of it must not be lost with it.
    pub(super) fn prepare_removal(&mut self, dir: DirNo) -> io::Result<Dependencies> {
        if !self.dirs[&dir].cached.is_empty() {
            return Err(os_error(libc::ENOTEMPTY));
        }
        self.has_garbage = true;
        let mut remaining = self.cached_directories();
        remaining.remove(&dir);

        // A crash may keep the removal only together with the changes that have emptied the directory. They differ in
        // whether a sync of the removal saves them too:
        // - `unlink("d/f")` is saved with `rmdir("d")`, since nobody can sync `d` any more.
        // - `rename("d/f", "e/f")` can still be saved by a sync of `e`. So it is an *anchor*, which this sync may skip.
        let mut dependencies = Dependencies::default();
        for &id in self.dirs[&dir].pending.values() {
            if self.affects_any(id, &remaining) {
                dependencies.anchors.push(id);
            } else {
                dependencies.after.insert(id);
            }
        }
        Ok(dependencies)
    }

    /// Whether a change, or one on which it depends, updates one of these directories.
    fn affects_any(&self, id: u64, dirs: &BTreeSet<DirNo>) -> bool {
        let changes = self.changes.closure_of(vec![id]).into_iter().filter_map(|id| self.changes.get(id));
        changes.flat_map(|change| &change.updates).any(|update| dirs.contains(&update.dir))
    }
}
