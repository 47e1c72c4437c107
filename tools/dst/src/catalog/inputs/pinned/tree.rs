//! The record of the files, directories and links of the host, each as it was first found.
//!
//! Runs may know one file by several *paths*: relative, absolute, or through links. The record has one entry for it,
//! at its *location*, which is its absolute path without links.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::ops::{Index, IndexMut};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::libc::{EACCES, EIO, ELOOP, ENOENT};
use seedbed::host::{HostFiles, HostLink};

use super::backup::Backup;
use crate::catalog::inputs::changes::{Version, is_runnable, modified_ns};

/// The index of an entry.
#[derive(Clone, Copy)]
pub(super) struct EntryId(usize);

pub(super) struct Entry {
    pub location: PathBuf,
    pub kind: Kind,
}

pub(super) enum Kind {
    /// A lookup fails with this error number.
    Absent(i32),
    /// A symbolic link, and the entry at which it ends.
    Link(HostLink, EntryId),
    Directory(Directory),
    File(File),
}

pub(super) struct Directory {
    /// The modification time, in nanoseconds since 1970.
    pub modified: i64,
    /// The names in it, once they have been read.
    pub names: Option<Vec<OsString>>,
    /// Whether a run has listed it.
    pub is_listed: bool,
    /// Whether its entries were pinned in advance.
    pub is_scanned: bool,
}

pub(super) struct File {
    pub version: Version,
    pub mode: u32,
    pub is_runnable: bool,
    /// The hash of the contents, once a run has read them or they were copied.
    pub hash: Option<String>,
    pub backup: Backup,
    /// Whether it is a declared executable, or a run has read it.
    pub is_used: bool,
    /// Whether it was written after the command began, but before it was pinned.
    pub is_late: bool,
}

pub(super) struct Tree {
    project: PathBuf,
    /// When the first file was pinned, in nanoseconds since 1970.
    began: i64,
    entries: Vec<Entry>,
    // Paths compare by components, which is far slower than comparing their bytes.
    by_location: BTreeMap<OsString, EntryId>,
    by_path: BTreeMap<OsString, EntryId>,
    /// The files that are new or newly used, and so may need a backup.
    pub to_back_up: Vec<EntryId>,
}

impl Tree {
    pub(super) fn new(project: &Path) -> Tree {
        Tree {
            project: project.to_owned(),
            began: now_ns(),
            entries: Vec::new(),
            by_location: BTreeMap::new(),
            by_path: BTreeMap::new(),
            to_back_up: Vec::new(),
        }
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// All pinned paths.
    pub(super) fn paths(&self) -> impl Iterator<Item = (&Path, EntryId)> {
        self.by_path.iter().map(|(path, id)| (Path::new(path), *id))
    }

    /// The entry to which a pinned path leads.
    pub(super) fn find(&self, path: &Path) -> Option<EntryId> {
        self.by_path.get(path.as_os_str()).map(|id| self.follow(*id))
    }

    /// Returns the entry of a path like lstat(2), and records it if it is new.
    pub(super) fn pin(&mut self, path: &Path) -> EntryId {
        if let Some(id) = self.by_path.get(path.as_os_str()) {
            return *id;
        }
        let id = self.resolve(&self.project.join(path));
        self.by_path.insert(path.into(), id);
        id
    }

    /// As [`Tree::pin`], but like stat(2).
    pub(super) fn pin_target(&mut self, path: &Path) -> EntryId {
        let id = self.pin(path);
        self.follow(id)
    }

    /// Pins an executable that the command may have just built, in place of an older file that no run has used.
    pub(super) fn pin_executable(&mut self, path: &Path) {
        for ancestor in Vec::from_iter(path.ancestors()).into_iter().rev() {
            let id = self.pin_target(ancestor);
            if matches!(self[id].kind, Kind::Absent(_) | Kind::File(File { is_used: false, .. })) {
                self.record(id);
            }
            if let Kind::File(file) = &mut self[id].kind {
                file.is_used = true;
                file.is_late = false;
            }
        }
    }

    /// Pins the entries of a directory, unless it has more than `limit`. Returns their paths.
    pub(super) fn pin_children(&mut self, path: &Path, limit: usize) -> Vec<PathBuf> {
        let id = self.pin_target(path);
        let Entry { location, kind: Kind::Directory(directory) } = &mut self[id] else { return Vec::new() };
        if directory.names.is_none() {
            let entries = fs::read_dir(location).into_iter().flatten().flatten();
            let names = Vec::from_iter(entries.take(limit.saturating_add(1)).map(|entry| entry.file_name()));
            directory.names = (names.len() <= limit).then_some(names);
        }
        let children = Vec::from_iter(directory.names.iter().flatten().map(|name| path.join(name)));
        for child in &children {
            self.pin(child);
        }
        children
    }

    pub(super) fn follow(&self, id: EntryId) -> EntryId {
        if let Kind::Link(_, end) = self[id].kind { end } else { id }
    }

    /// Finds the entry of an absolute path by following the recorded links, which the host may no longer have.
    fn resolve(&mut self, path: &Path) -> EntryId {
        if let Some(id) = self.by_location.get(path.as_os_str()) {
            return *id;
        }
        let Some(parent) = path.parent() else { return self.add(path.to_owned(), true) };
        let parent = self.resolve(parent);
        let parent = &self[self.follow(parent)];
        let Some(name) = path.file_name() else {
            // The path ends in `..`.
            let above = parent.location.parent().unwrap_or(&parent.location).to_owned();
            return self.resolve(&above);
        };

        let location = parent.location.join(name);
        if let Some(id) = self.by_location.get(location.as_os_str()) {
            return *id;
        }
        // All entries of a listed directory are recorded already.
        let may_exist = !matches!(parent.kind, Kind::Directory(Directory { is_listed: true, .. }));
        self.add(location, may_exist)
    }

    fn add(&mut self, location: PathBuf, may_exist: bool) -> EntryId {
        let id = EntryId(self.entries.len());
        self.by_location.insert(location.clone().into(), id);
        self.entries.push(Entry { location, kind: Kind::Absent(ENOENT) });
        if may_exist {
            self.record(id);
        }
        id
    }

    /// Sets an entry to what the host has now.
    fn record(&mut self, id: EntryId) {
        let location = self[id].location.clone();
        self[id].kind = match fs::symlink_metadata(&location) {
            Err(error) => Kind::Absent(error.raw_os_error().unwrap_or(EIO)),
            Ok(status) if status.is_dir() => Kind::Directory(Directory {
                modified: modified_ns(&status),
                names: None,
                is_listed: false,
                is_scanned: false,
            }),
            Ok(status) if status.is_symlink() => {
                let target = fs::read_link(&location).unwrap_or_default();
                let end = self.end_of_link(&location, &target);
                Kind::Link(HostLink { target, modified: modified_ns(&status) }, end)
            }
            Ok(status) if status.is_file() => {
                self.to_back_up.push(id);
                let version = Version::of(&status);
                Kind::File(File {
                    version,
                    mode: status.mode(),
                    is_runnable: is_runnable(&status),
                    hash: None,
                    backup: Backup::None,
                    is_used: false,
                    // A time in the future comes from the clock of a file server.
                    is_late: (self.began..=now_ns()).contains(&version.changed),
                })
            }
            // Runs cannot use a device, a FIFO or a socket.
            Ok(_) => Kind::Absent(EACCES),
        };
    }

    fn end_of_link(&mut self, location: &Path, target: &Path) -> EntryId {
        if fs::metadata(location).is_err_and(|error| error.raw_os_error() == Some(ELOOP)) {
            self.entries.push(Entry { location: location.to_owned(), kind: Kind::Absent(ELOOP) });
            return EntryId(self.entries.len() - 1);
        }
        let next = self.resolve(&location.with_file_name(target));
        self.follow(next)
    }

    /// Whether the time of a directory is ignored. Any process may change that of an ancestor such as `/tmp`.
    pub(super) fn ignores_time(&self, id: EntryId) -> bool {
        let Entry { location, kind: Kind::Directory(directory) } = &self[id] else { return false };
        !directory.is_listed && self.project.parent().is_some_and(|parent| parent.starts_with(location))
    }

    /// Whether the host no longer has at a path what the record has.
    pub(super) fn has_changed(&self, path: &Path, id: EntryId) -> bool {
        let id = self.follow(id);
        let now = fs::metadata(self.project.join(path)).ok().filter(|now| now.is_dir() || now.is_file());
        match (&self[id].kind, now) {
            (Kind::Absent(_), now) => now.is_some(),
            (Kind::Directory(directory), Some(now)) => {
                directory.modified != modified_ns(&now) && !self.ignores_time(id)
            }
            (Kind::File(file), Some(now)) => file.version != Version::of(&now),
            _ => true,
        }
    }

    /// The record as a table for runs. All files are `unread` in it, so their contents come from the host.
    pub(super) fn table(&self) -> HostFiles {
        let mut table = HostFiles::default();
        for (path, id) in self.paths() {
            if let Kind::Link(link, _) = &self[id].kind {
                table.links.insert(path.to_owned(), link.clone());
            }
            match &self[self.follow(id)].kind {
                Kind::Absent(errno) => table.note_absent(path, *errno),
                Kind::Directory(directory) => {
                    table.note_directory(path);
                    table.modified.insert(path.to_owned(), directory.modified);
                }
                Kind::File(file) => {
                    table.note_found(path, file.version.len);
                    table.modified.insert(path.to_owned(), file.version.modified);
                    if file.is_runnable {
                        table.runnable.insert(path.to_owned());
                    }
                }
                Kind::Link(..) => {}
            }
        }
        table
    }
}

fn now_ns() -> i64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_nanos() as i64)
}

impl Index<EntryId> for Tree {
    type Output = Entry;

    fn index(&self, id: EntryId) -> &Entry {
        &self.entries[id.0]
    }
}

impl IndexMut<EntryId> for Tree {
    fn index_mut(&mut self, id: EntryId) -> &mut Entry {
        &mut self.entries[id.0]
    }
}
