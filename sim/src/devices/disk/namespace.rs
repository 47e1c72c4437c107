//! The namespace: the cached and the durable directory tree, and the changes between the two.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;

use super::changes::{Change, Changes, DirNo, Entry, EntryUpdate};
use super::inode::Inode;
use super::model::{Behaviour, FileSystem};
use super::{error, path};

type Entries = BTreeMap<Rc<str>, Entry>;

/// A directory.
#[derive(Debug, Default)]
struct Directory {
    cached: Entries,
    durable: Entries,
    /// The parent in the cached tree.
    parent: DirNo,
    /// The last unsynced change of each entry.
    pending: BTreeMap<Rc<str>, u64>,
    /// The change that linked it into its parent, if that is unsynced.
    linked: Option<u64>,
}

pub(crate) const ROOT: DirNo = 0;

/// All directories of a disk.
#[derive(Debug)]
pub(crate) struct Namespace {
    model: FileSystem,
    dirs: BTreeMap<DirNo, Directory>,
    changes: Changes,
    /// Whether a removed directory may not have been freed yet.
    has_garbage: bool,
}

/// The result of path resolution.
enum Lookup<'a> {
    Root,
    At { dir: DirNo, name: &'a str, entry: Option<&'a Entry> },
}

impl Namespace {
    pub(super) fn new(model: FileSystem) -> Namespace {
        let dirs = BTreeMap::from([(ROOT, Directory::default())]);
        Namespace { model, dirs, changes: Changes::default(), has_garbage: false }
    }

    // ---- lookups ----------------------------------------------------------------------------------------------

    fn locate<'a>(&'a self, path: &'a str) -> io::Result<Lookup<'a>> {
        let lookup = self.walk_path(path)?;
        if let Lookup::At { name, .. } = lookup {
            path::check_name(name)?;
        }
        Ok(lookup)
    }

    /// As [`Namespace::locate`], without checking the last component.
    fn walk_path<'a>(&'a self, path: &'a str) -> io::Result<Lookup<'a>> {
        let mut parts = path::parts(path)?;
        let Some(mut name) = parts.next() else { return Ok(Lookup::Root) };
        let mut dir = ROOT;
        for next in parts {
            path::check_name(name)?;
            match self.dirs[&dir].cached.get(name) {
                Some(Entry::Dir(below)) => dir = *below,
                Some(Entry::File(_)) => return Err(error::not_a_directory()),
                None => return Err(error::not_found()),
            }
            name = next;
        }
        Ok(Lookup::At { dir, name, entry: self.dirs[&dir].cached.get(name) })
    }

    /// Resolves a path up to its last component.
    pub(crate) fn resolve_parent(&self, path: &str) -> io::Result<()> {
        self.walk_path(path).map(drop)
    }

    /// The target of a path.
    pub(crate) fn find(&self, path: &str) -> io::Result<Entry> {
        match self.locate(path)? {
            Lookup::Root => Ok(Entry::Dir(ROOT)),
            Lookup::At { entry: Some(Entry::File(_)), .. } if path::names_dir(path) => Err(error::not_a_directory()),
            Lookup::At { entry: Some(entry), .. } => Ok(entry.clone()),
            Lookup::At { entry: None, .. } => Err(error::not_found()),
        }
    }

    /// Whether a new entry can have this path.
    pub(super) fn is_vacant(&self, path: &str) -> bool {
        matches!(self.locate(path), Ok(Lookup::At { entry: None, .. }))
    }

    /// The file at a path.
    pub(crate) fn file(&self, path: &str) -> io::Result<Rc<Inode>> {
        match self.find(path)? {
            Entry::File(inode) => Ok(inode),
            Entry::Dir(_) => Err(error::is_a_directory()),
        }
    }

    /// The directory at a path.
    pub(crate) fn directory(&self, path: &str) -> io::Result<DirNo> {
        match self.find(path)? {
            Entry::Dir(dir) => Ok(dir),
            Entry::File(_) => Err(error::not_a_directory()),
        }
    }

    /// The path of a directory; `None` if it was removed.
    pub(crate) fn path_of(&self, mut dir: DirNo) -> Option<String> {
        let mut names = Vec::new();
        while dir != ROOT {
            let parent = self.dirs.get(&dir)?.parent;
            names.push(&**self.dirs.get(&parent)?.cached.iter().find(|(_, entry)| directory(entry) == Some(dir))?.0);
            dir = parent;
        }
        names.reverse();
        Some(names.join("/"))
    }

    /// The names in a directory.
    pub(crate) fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let dir = self.directory(path)?;
        Ok(self.dirs[&dir].cached.keys().map(|name| String::from(&**name)).collect())
    }

    fn is_empty(&self, dir: DirNo) -> bool {
        self.dirs[&dir].cached.is_empty()
    }

    /// The directory and its ancestors.
    fn ancestors(&self, dir: DirNo) -> impl Iterator<Item = DirNo> {
        std::iter::successors(Some(dir), |dir| Some(self.dirs.get(dir).filter(|_| *dir != ROOT)?.parent))
    }

    // ---- updates ----------------------------------------------------------------------------------------------

    /// Applies a change to the cache. The change depends on the last changes of its entries, and on `others`.
    fn change(&mut self, seq: u64, sets: Vec<EntryUpdate>, others: impl IntoIterator<Item = u64>) {
        let mut after: BTreeSet<u64> = others.into_iter().collect();
        after.extend(self.changes.last().filter(|_| !self.model.allows(Behaviour::NamesOutOfOrder)));
        let is_creation = match &sets[..] {
            [EntryUpdate { value: Some(Entry::File(inode)), .. }] => inode.links.get() == 0,
            sets => matches!(sets, [EntryUpdate { value: Some(_), .. }]),
        };
        let mut replaced = Vec::new();
        for EntryUpdate { dir, name, value } in &sets {
            if let Some(Entry::Dir(below)) = value
                && let Some(below) = self.dirs.get_mut(below)
            {
                below.parent = *dir;
                below.linked = Some(seq);
            }
            let Some(dir) = self.dirs.get_mut(dir) else { continue };
            after.extend(dir.pending.insert(name.clone(), seq));
            if let Some(Entry::File(inode)) = value {
                inode.links.update(|links| links + 1);
            }
            replaced.extend(match value {
                Some(entry) => dir.cached.insert(name.clone(), entry.clone()),
                None => dir.cached.remove(name),
            });
        }
        for entry in &replaced {
            if let Entry::File(inode) = entry {
                inode.links.update(|links| links - 1);
                inode.free_if_unused();
            }
        }
        let after = after.into_iter().filter(|&before| before != seq).collect();
        self.changes
            .add(seq, Change { first: seq, sets, after, is_creation, unlinks: replaced.last().map(Entry::number) });
        let dirs = &self.dirs;
        if self.changes.merge(|set| dirs.get(&set.dir).is_some_and(|dir| dir.durable.contains_key(&set.name))) {
            self.index_changes();
        }
    }

    fn index_changes(&mut self) {
        for dir in self.dirs.values_mut() {
            dir.pending.clear();
            dir.linked = None;
        }
        for (id, change) in self.changes.iter() {
            for set in &change.sets {
                if let Some(Entry::Dir(below)) = &set.value
                    && let Some(below) = self.dirs.get_mut(below)
                {
                    below.linked = Some(id);
                }
                if let Some(dir) = self.dirs.get_mut(&set.dir) {
                    dir.pending.insert(set.name.clone(), id);
                }
            }
        }
    }

    /// The unsynced changes of a directory's entries.
    fn pending(&self, dir: DirNo) -> Vec<u64> {
        self.dirs[&dir].pending.values().copied().collect()
    }

    /// Links a new file.
    pub(crate) fn create(&mut self, path: &str, inode: Rc<Inode>, seq: u64) -> io::Result<()> {
        self.make(path, Entry::File(inode), seq)
    }

    pub(crate) fn create_dir(&mut self, path: &str, number: DirNo, seq: u64) -> io::Result<()> {
        self.make(path, Entry::Dir(number), seq)
    }

    fn make(&mut self, path: &str, entry: Entry, seq: u64) -> io::Result<()> {
        match self.locate(path)? {
            Lookup::At { dir, name, entry: None } => {
                let set = EntryUpdate { dir, name: name.into(), value: Some(entry.clone()) };
                if let Entry::Dir(number) = entry {
                    self.dirs.insert(number, Directory::default());
                }
                self.change(seq, vec![set], []);
                Ok(())
            }
            _ => Err(error::already_exists()),
        }
    }

    pub(crate) fn remove_file(&mut self, path: &str, seq: u64) -> io::Result<()> {
        match self.locate(path)? {
            Lookup::At { entry: Some(Entry::File(_)), .. } if path::names_dir(path) => Err(error::not_a_directory()),
            Lookup::At { dir, name, entry: Some(Entry::File(_)) } => {
                let set = EntryUpdate { dir, name: name.into(), value: None };
                self.change(seq, vec![set], []);
                Ok(())
            }
            Lookup::At { entry: None, .. } => Err(error::not_found()),
            _ => Err(error::is_a_directory()),
        }
    }

    pub(crate) fn remove_dir(&mut self, path: &str, seq: u64) -> io::Result<()> {
        match self.locate(path)? {
            Lookup::Root => Err(error::busy()),
            Lookup::At { entry: None, .. } => Err(error::not_found()),
            Lookup::At { entry: Some(Entry::File(_)), .. } => Err(error::not_a_directory()),
            Lookup::At { entry: Some(Entry::Dir(removed)), .. } if !self.is_empty(*removed) => Err(error::not_empty()),
            Lookup::At { dir, name, entry: Some(Entry::Dir(removed)) } => {
                let set = EntryUpdate { dir, name: name.into(), value: None };
                // Entries that were moved out of the directory must not be lost with it.
                let emptied = self.pending(*removed);
                self.change(seq, vec![set], emptied);
                self.has_garbage = true;
                Ok(())
            }
        }
    }

    /// Renames a file or a directory, replacing a file or an empty directory. It may take the sequence numbers `seq` and
    /// `seq + 1`.
    pub(crate) fn rename(&mut self, from: &str, to: &str, seq: u64) -> io::Result<()> {
        // Errors are checked in the same order as on Linux.
        let (source, target) = (self.walk_path(from)?, self.walk_path(to)?);
        let (Lookup::At { dir, name, entry }, Lookup::At { dir: to_dir, name: to_name, entry: replaced }) =
            (source, target)
        else {
            return Err(error::busy());
        };
        path::check_name(name)?;
        let Some(entry) = entry else { return Err(error::not_found()) };
        path::check_name(to_name)?;
        if directory(entry).is_none() && (path::names_dir(from) || path::names_dir(to)) {
            return Err(error::not_a_directory());
        }
        if let Entry::Dir(moved) = entry
            && self.ancestors(to_dir).any(|above| above == *moved)
        {
            return Err(error::invalid());
        }
        if let Some(Entry::Dir(over)) = replaced
            && self.ancestors(dir).any(|above| above == *over)
        {
            return Err(error::not_empty());
        }
        if dir == to_dir && name == to_name {
            return Ok(());
        }
        match (entry, replaced) {
            (Entry::Dir(_), Some(Entry::File(_))) => return Err(error::not_a_directory()),
            (Entry::File(_), Some(Entry::Dir(_))) => return Err(error::is_a_directory()),
            (Entry::Dir(_), Some(Entry::Dir(over))) if !self.is_empty(*over) => return Err(error::not_empty()),
            _ => {}
        }
        let emptied = replaced.and_then(directory);
        let unlink = EntryUpdate { dir, name: name.into(), value: None };
        let link = EntryUpdate { dir: to_dir, name: to_name.into(), value: Some(entry.clone()) };
        let mut after = self.before_move(entry, to_dir);
        after.extend(emptied.into_iter().flat_map(|dir| self.pending(dir)));
        if directory(entry).is_none() && dir != to_dir && self.model.allows(Behaviour::BothNames) {
            self.change(seq, vec![link], after);
            self.change(seq + 1, vec![unlink], [seq]);
        } else {
            self.change(seq, vec![unlink, link], after);
        }
        self.has_garbage |= emptied.is_some();
        Ok(())
    }

    /// The changes without which an entry that moves into a directory could be orphaned, or be part of a cycle.
    fn before_move(&self, entry: &Entry, to_dir: DirNo) -> Vec<u64> {
        let moves = self.changes.iter().filter(|(_, change)| directory(entry).is_some() && change.moves_directory());
        self.ancestors(to_dir).filter_map(|dir| self.dirs[&dir].linked).chain(moves.map(|(id, _)| id)).collect()
    }

    // ---- syncs and crashes ------------------------------------------------------------------------------------

    /// Makes a directory's changes up to `since` durable. Returns their number.
    pub(crate) fn sync(&mut self, dir: DirNo, since: u64) -> u64 {
        let own = self.sync_name(dir, since, false);
        own + self.commit_all(|change| change.first <= since && change.sets.iter().any(|set| set.dir == dir))
    }

    /// Makes the name of a synced file or directory durable, where the file system does that, and returns the number of
    /// changes. fdatasync(2) saves only its creation, and that of the directories above it.
    pub(crate) fn sync_name(&mut self, number: u64, since: u64, is_datasync: bool) -> u64 {
        if self.model.allows(Behaviour::SyncedFileLosesName) {
            return 0;
        }
        let is_own = |change: &Change| {
            let is_named = change.links(number) || change.unlinks == Some(number);
            change.first <= since && is_named && (change.is_creation || !is_datasync)
        };
        let sets = self.changes.iter().filter(|(_, change)| is_own(change)).flat_map(|(_, change)| &change.sets);
        let above: BTreeSet<DirNo> = sets.flat_map(|set| self.ancestors(set.dir)).collect();
        self.commit_all(|change| is_own(change) || change.is_creation && above.iter().any(|&dir| change.links(dir)))
    }

    /// Makes the wanted changes and their dependencies durable. Returns their number.
    pub(super) fn commit_all(&mut self, wanted: impl Fn(&Change) -> bool) -> u64 {
        let closure = self.changes.closure(wanted);
        closure.iter().for_each(|&id| self.commit(id));
        if std::mem::take(&mut self.has_garbage) {
            self.sweep();
        }
        closure.len() as u64
    }

    fn commit(&mut self, id: u64) {
        let Some(change) = self.changes.take(id) else { return };
        for set in change.sets {
            if let Some(Entry::Dir(below)) = &set.value
                && let Some(below) = self.dirs.get_mut(below)
                && below.linked == Some(id)
            {
                below.linked = None;
            }
            let Some(dir) = self.dirs.get_mut(&set.dir) else { continue };
            if dir.pending.get(&set.name) == Some(&id) {
                dir.pending.remove(&set.name);
            }
            match set.value {
                Some(entry) => dir.durable.insert(set.name, entry),
                None => dir.durable.remove(&set.name),
            };
        }
    }

    /// The sequence numbers of the unsynced changes.
    pub(crate) fn unsynced(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|(id, _)| id)
    }

    /// The changes that a crash keeps, if `keeps` decides about each.
    pub(crate) fn survivors(&self, keeps: impl Fn(u64) -> bool) -> BTreeSet<u64> {
        self.changes.kept(keeps)
    }

    /// Applies a crash that keeps only these changes.
    pub(crate) fn apply_crash(&mut self, kept: &BTreeSet<u64>) {
        self.inodes().values().for_each(|inode| inode.links.set(0));
        kept.iter().for_each(|&id| self.commit(id));
        self.changes.take_all();
        for dir in self.dirs.values_mut() {
            dir.cached = dir.durable.clone();
        }
        self.index_changes();
        self.sweep();
        self.cached().iter().for_each(|(_, inode)| inode.links.update(|links| links + 1));
        let links: Vec<(DirNo, DirNo)> =
            self.dirs.iter().flat_map(|(&above, dir)| below(&dir.cached).map(move |dir| (above, dir))).collect();
        for (above, dir) in links {
            if let Some(dir) = self.dirs.get_mut(&dir) {
                dir.parent = above;
            }
        }
    }

    /// Frees unreachable directories.
    fn sweep(&mut self) {
        let changed = self.changes.iter().flat_map(|(_, change)| &change.sets);
        let changed = changed.flat_map(|set| [Some(set.dir), set.value.as_ref().and_then(directory)]).flatten();
        let from: Vec<DirNo> = [ROOT].into_iter().chain(changed).collect();
        let reached = self.reached(from, |dir| below(&dir.cached).chain(below(&dir.durable)).collect());
        self.dirs.retain(|dir, _| reached.contains(dir));
        let in_use = self.reached(vec![ROOT], |dir| below(&dir.cached).collect());
        self.has_garbage = in_use.len() < self.dirs.len();
    }

    fn reached(&self, mut open: Vec<DirNo>, below: impl Fn(&Directory) -> Vec<DirNo>) -> BTreeSet<DirNo> {
        let mut reached = BTreeSet::new();
        while let Some(dir) = open.pop() {
            if let Some(directory) = self.dirs.get(&dir)
                && reached.insert(dir)
            {
                open.extend(below(directory));
            }
        }
        reached
    }

    // ---- all files --------------------------------------------------------------------------------------------

    /// The files by path, in the cached tree.
    pub(crate) fn cached(&self) -> Vec<(String, Rc<Inode>)> {
        walk(|dir| self.dirs.get(&dir).map(|dir| &dir.cached))
    }

    /// The files by path, as they would be if these changes were durable.
    pub(crate) fn after(&self, kept: &BTreeSet<u64>) -> Vec<(String, Rc<Inode>)> {
        if kept.is_empty() {
            return walk(|dir| self.dirs.get(&dir).map(|dir| &dir.durable));
        }
        let dirs = self.entries_after(kept);
        walk(|dir| dirs.get(&dir))
    }

    /// The directory, the name and the inode number of each entry that is left if these changes are durable.
    pub(super) fn reachable_after(&self, kept: &BTreeSet<u64>) -> Vec<(DirNo, Rc<str>, u64)> {
        let (mut dirs, mut open, mut entries) = (self.entries_after(kept), vec![ROOT], Vec::new());
        while let Some(dir) = open.pop() {
            for (name, entry) in dirs.remove(&dir).into_iter().flatten() {
                open.extend(directory(&entry));
                entries.push((dir, name, entry.number()));
            }
        }
        entries
    }

    /// The namespace after a crash that keeps these changes. Each file is replaced by the inode of its number.
    pub(crate) fn fork(&self, kept: &BTreeSet<u64>, inodes: &BTreeMap<u64, Rc<Inode>>) -> Namespace {
        let mut fork = Namespace::new(self.model);
        for (number, mut durable) in self.entries_after(kept) {
            for entry in durable.values_mut() {
                if let Entry::File(inode) = entry {
                    *inode = inodes[&inode.number].clone();
                }
            }
            fork.dirs.insert(number, Directory { durable, ..Directory::default() });
        }
        fork.apply_crash(&BTreeSet::new());
        fork
    }

    fn entries_after(&self, kept: &BTreeSet<u64>) -> BTreeMap<DirNo, Entries> {
        let mut dirs: BTreeMap<DirNo, Entries> =
            self.dirs.iter().map(|(&number, dir)| (number, dir.durable.clone())).collect();
        for set in kept.iter().filter_map(|&id| self.changes.get(id)).flat_map(|change| &change.sets) {
            let Some(dir) = dirs.get_mut(&set.dir) else { continue };
            match &set.value {
                Some(entry) => dir.insert(set.name.clone(), entry.clone()),
                None => dir.remove(&set.name),
            };
        }
        dirs
    }

    /// The durable file of that path.
    pub(crate) fn durable_file(&self, path: &str) -> Option<Rc<Inode>> {
        let mut at = &Entry::Dir(ROOT);
        for part in path::parts(path).ok()? {
            let Entry::Dir(dir) = at else { return None };
            at = self.dirs.get(dir)?.durable.get(part)?;
        }
        match at {
            Entry::File(inode) => Some(inode.clone()),
            Entry::Dir(_) => None,
        }
    }

    /// The file that has this path now and after every crash outcome.
    pub(crate) fn surviving_file(&self, path: &str) -> Option<Rc<Inode>> {
        let mut at = Entry::Dir(ROOT);
        for part in path::parts(path).ok()? {
            let Entry::Dir(number) = at else { return None };
            let dir = self.dirs.get(&number)?;
            let entry = dir.cached.get(part)?;
            let is_it = |other: Option<&Entry>| other.is_some_and(|other| other.is(entry));
            // An unsynced change may be lost, and so may its predecessors.
            let mut changed = self.changes.iter().flat_map(|(_, change)| &change.sets);
            let is_touched = dir.pending.contains_key(part)
                && changed.any(|set| (set.dir, &*set.name) == (number, part) && !is_it(set.value.as_ref()));
            if is_touched || !is_it(dir.durable.get(part)) {
                return None;
            }
            at = entry.clone();
        }
        match at {
            Entry::File(inode) => Some(inode),
            Entry::Dir(_) => None,
        }
    }

    /// All files that may exist before or after a crash, by inode number.
    pub(crate) fn inodes(&self) -> BTreeMap<u64, Rc<Inode>> {
        let of_dirs = self.dirs.values().flat_map(|dir| dir.cached.values().chain(dir.durable.values()));
        let of_changes = self.changes.iter().flat_map(|(_, change)| &change.sets).filter_map(|set| set.value.as_ref());
        let files = of_dirs.chain(of_changes).filter_map(|entry| match entry {
            Entry::File(inode) => Some((inode.number, inode.clone())),
            Entry::Dir(_) => None,
        });
        files.collect()
    }
}

fn directory(entry: &Entry) -> Option<DirNo> {
    match entry {
        Entry::Dir(dir) => Some(*dir),
        Entry::File(_) => None,
    }
}

fn below(entries: &Entries) -> impl Iterator<Item = DirNo> {
    entries.values().filter_map(directory)
}

/// All files below the root, by path.
fn walk<'a>(entries: impl Fn(DirNo) -> Option<&'a Entries>) -> Vec<(String, Rc<Inode>)> {
    let mut files = Vec::new();
    let mut open = vec![(String::new(), ROOT)];
    while let Some((above, dir)) = open.pop() {
        for (name, entry) in entries(dir).into_iter().flatten() {
            let path = if above.is_empty() { String::from(&**name) } else { [&above, "/", &**name].concat() };
            match entry {
                Entry::File(inode) => files.push((path, inode.clone())),
                Entry::Dir(below) => open.push((path, *below)),
            }
        }
    }
    files.sort_by(|a, b| a.0.cmp(&b.0));
    files
}
