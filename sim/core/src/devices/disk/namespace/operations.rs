//! The operations on names: their errors in the order of Linux, and the changes that a crash keeps or loses.

use std::cell::Cell;
use std::io;
use std::rc::Rc;

use libc::{W_OK, X_OK};

use super::{Dentry, Dependencies, Directory, Follow, Namespace, ROOT, below, directory};
use crate::devices::disk::changes::EntryUpdate;
use crate::devices::disk::metadata::{Attributes, S_IFDIR, S_IFLNK, S_IFREG};
use crate::devices::disk::model::Behaviour;
use crate::devices::disk::{Caller, DirNo, Disk, Entry, Inode, os_error, path};

/// The mode of a directory that native code creates.
pub(crate) const DIRECTORY_MODE: u32 = 0o755;

/// What a rename does if the new name exists: the flags of renameat2(2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rename {
    /// The target is replaced, as by rename(2).
    Replace,
    /// `RENAME_NOREPLACE`: the call fails.
    NoReplace,
    /// `RENAME_EXCHANGE`: both names trade their files.
    Exchange,
}

impl Dentry {
    fn set(&self, value: Option<&Entry>) -> EntryUpdate {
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
        self.unnamed.retain(|inode| inode.strong_count() > 0);
        self.unnamed.extend(is_linkable.then(|| Rc::downgrade(&inode)));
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
        if inode.links.get() == 0 && !inode.is_linkable.take() {
            return Err(os_error(libc::ENOENT));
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
        let create = |disk: &mut Disk| {
            let created = disk.create_dir(&disk.namespace.lookup(path, Follow::Never, caller.clone())?, DIRECTORY_MODE);
            let found = || disk.namespace.lookup(path, Follow::Always, caller.clone())?.directory();
            created.or_else(|error| found().map(drop).map_err(|_| error))
        };
        match (create(self), path::parent(path)) {
            (Err(error), Some(above)) if error.kind() == io::ErrorKind::NotFound => {
                self.create_dir_all(above, caller).and_then(|()| create(self))
            }
            (done, _) => done,
        }
    }

    /// Makes a directory as if it had always been there: durable, also on a full disk, and without saving other
    /// changes. Returns false if an unsynced change has removed that name. A copy keeps the inode number of its
    /// `original`.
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
        if content.write(bytes, 0, stamp)? < bytes.len() {
            return Err(os_error(libc::ENOSPC));
        }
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
        at.found()?;
        if !at.has_slash() {
            self.namespace.may_change(at)?;
        }
        at.file()?;
        self.namespace.change(seq, vec![at.set(None)], Dependencies::default());
        self.namespace.touch(at);
        Ok(())
    }

    pub(crate) fn remove_dir(&mut self, at: &Dentry) -> io::Result<()> {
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
        let emptied = names.before_removal(at.directory()?)?;
        names.change(seq, vec![at.set(None)], emptied);
        names.touch(at);
        Ok(())
    }

    /// Renames a file or a directory. Each outcome of a crash has the new name with its old or its new file.
    pub(crate) fn rename(&mut self, from: &Dentry, to: &Dentry, how: Rename) -> io::Result<()> {
        if !from.is_name() || !to.is_name() {
            return Err(if from.is_name() && how == Rename::NoReplace {
                os_error(libc::EEXIST)
            } else {
                os_error(libc::EBUSY)
            });
        }
        // A move may be two changes, so it takes two sequence numbers.
        let seq = self.begin_change()?.seq;
        self.stamp();
        let names = &mut self.namespace;
        let (entry, other) = names.check_paths(from, to, how)?;
        if other.is_some_and(|other| other.is(entry)) {
            return Ok(());
        }
        let returning = other.filter(|_| how == Rename::Exchange);
        names.check_entries((from, entry), (to, other), returning)?;
        let mut needed = match (returning, other) {
            (Some(other), _) => Dependencies { anchors: names.before_move(other, from.dir), ..Dependencies::default() },
            (None, Some(Entry::Dir(replaced))) => names.before_removal(*replaced)?,
            _ => Dependencies::default(),
        };
        needed.anchors.extend(names.before_move(entry, to.dir));
        let unlink = from.set(returning);
        let link = to.set(Some(entry));
        let is_moved_file = returning.is_none() && directory(entry).is_none() && from.dir != to.dir;
        if is_moved_file && names.model.allows(Behaviour::BothNames) {
            // A sync may save the new name without its anchors, so the removal of the old name needs them too.
            let linked = Dependencies { after: [seq].into(), anchors: needed.anchors.clone() };
            names.change(seq, vec![link], needed);
            names.change(seq + 1, vec![unlink], linked);
        } else {
            names.change(seq, vec![unlink, link], needed);
        }
        names.touch(from);
        names.touch(to);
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

    fn may_change(&self, at: &Dentry) -> io::Result<()> {
        let named = at.entry()?.and_then(|entry| self.attributes(entry)).map(Cell::get);
        at.caller.may_change_name(self.dirs[&at.dir].attributes.get(), named)
    }

    fn new_file(&self, creator: &Caller, mode: u32, dir: DirNo) -> Attributes {
        // `O_TMPFILE` can name a directory that was removed.
        creator.new_file(mode, self.attributes(&Entry::Dir(dir)).map(Cell::get).unwrap_or_default())
    }

    /// Sets the times of a directory whose entry has changed, and of the inode that had the name.
    fn touch(&self, at: &Dentry) {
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

    fn add(&mut self, at: &Dentry, entry: &Entry, seq: u64) {
        self.change(seq, vec![at.set(Some(entry))], Dependencies::default());
        self.touch(at);
        self.set_ctime(entry, &at.caller);
    }

    /// The changes that the removal of a directory depends on: entries that were moved out must not be lost with it.
    fn before_removal(&mut self, dir: DirNo) -> io::Result<Dependencies> {
        if !self.dirs[&dir].cached.is_empty() {
            return Err(os_error(libc::ENOTEMPTY));
        }
        self.has_garbage = true;
        let mut others = self.reached(vec![ROOT], |dir| below(&dir.cached).collect());
        others.remove(&dir);
        // The changes that only concern removed directories end with them, since nobody can sync those any more.
        let reaches_others = |&id: &u64| {
            let changes = self.changes.closure_of(vec![id]).into_iter().filter_map(|id| self.changes.get(id));
            changes.flat_map(|change| &change.sets).any(|set| others.contains(&set.dir))
        };
        let (anchors, after): (Vec<u64>, _) = self.dirs[&dir].pending.values().copied().partition(reaches_others);
        Ok(Dependencies { after: after.into_iter().collect(), anchors })
    }

    /// The changes without which an entry that moves into a directory could be orphaned, or be part of a cycle.
    fn before_move(&self, entry: &Entry, to_dir: DirNo) -> Vec<u64> {
        // Only directories can form a cycle, so the rename of a file does not look at all other changes.
        let changes = directory(entry).into_iter().flat_map(|_| self.changes.iter());
        let moves = changes.filter(|(_, change)| change.moves_directory());
        // A durable directory holds a file wherever a crash leaves that directory.
        let is_needed = |dir: &DirNo| {
            directory(entry).is_some()
                || self.dirs[dir].linked.is_none()
                || !self.reached(vec![ROOT], |dir| below(&dir.durable).collect()).contains(dir)
        };
        let links = self.ancestors(to_dir).take_while(is_needed).filter_map(|dir| self.dirs[&dir].linked);
        links.chain(moves.map(|(id, _)| id)).collect()
    }

    /// The errors that the two paths of a rename give. Returns what has the old name, and what has the new one.
    fn check_paths<'a>(
        &self,
        from: &'a Dentry,
        to: &'a Dentry,
        how: Rename,
    ) -> io::Result<(&'a Entry, Option<&'a Entry>)> {
        let entry = from.entry()?.ok_or_else(|| os_error(libc::ENOENT))?;
        let other = to.entry()?;
        let is_above = |entry: &Entry, at: &Dentry| self.ancestors(at.dir).any(|dir| Some(dir) == directory(entry));
        let ends_at_to = other.filter(|_| how == Rename::Exchange).unwrap_or(entry);
        match (how, other) {
            (Rename::NoReplace, Some(_)) => Err(os_error(libc::EEXIST)),
            (Rename::Exchange, None) => Err(os_error(libc::ENOENT)),
            _ if is_above(entry, to) => Err(os_error(libc::EINVAL)),
            (Rename::Exchange, Some(other)) if is_above(other, from) => Err(os_error(libc::EINVAL)),
            (_, Some(other)) if is_above(other, from) => Err(os_error(libc::ENOTEMPTY)),
            _ if from.has_slash() && directory(entry).is_none() => Err(os_error(libc::ENOTDIR)),
            _ if to.has_slash() && directory(ends_at_to).is_none() => Err(os_error(libc::ENOTDIR)),
            _ => Ok((entry, other)),
        }
    }

    /// The errors that the permissions and the types give. `returning` is what an exchange moves the other way.
    fn check_entries(
        &self,
        (from, entry): (&Dentry, &Entry),
        (to, other): (&Dentry, Option<&Entry>),
        returning: Option<&Entry>,
    ) -> io::Result<()> {
        self.may_change(from)?;
        self.may_change(to)?;
        match (entry, other.filter(|_| returning.is_none())) {
            (Entry::Dir(_), Some(Entry::File(_))) => return Err(os_error(libc::ENOTDIR)),
            (Entry::File(_), Some(Entry::Dir(_))) => return Err(os_error(libc::EISDIR)),
            _ => {}
        }
        // A directory that gets another parent changes its `..`.
        let mut moved = [entry].into_iter().chain(returning).filter(|it| directory(it).is_some() && from.dir != to.dir);
        moved.try_for_each(|entry| self.permit(&from.caller, W_OK, entry))
    }
}
