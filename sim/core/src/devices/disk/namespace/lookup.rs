//! Path resolution in the cached tree, as in path_resolution(7).

use std::cell::Cell;
use std::io;
use std::rc::Rc;

use libc::X_OK;

use super::{Namespace, ROOT, directory, subdirectories};
use crate::devices::disk::metadata::{Attributes, Metadata, S_IFDIR};
use crate::devices::disk::{Caller, DirNo, Entry, Inode, os_error, path};

/// Linux follows no more symbolic links in one path.
const MAX_SYMLINKS: u32 = 40;

/// When a symbolic link in the last component is followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follow {
    /// As stat(2) does.
    Always,
    /// As lstat(2) and `O_NOFOLLOW` do.
    BeforeSlash,
    /// As `O_CREAT` does.
    UnlessSlash,
    /// As the calls that change a name do.
    Never,
}

/// The result of path resolution: a name in a directory, which need not exist.
#[derive(Clone, Debug)]
pub struct Dentry {
    /// How the trace names it.
    pub path: Rc<str>,
    /// Who has looked the path up.
    pub caller: Caller,
    pub(super) dir: DirNo,
    /// Empty for the root, and for an open file.
    pub(super) name: Rc<str>,
    entry: Option<Entry>,
    /// The path after the name: slashes, or what is left if a directory on the way is missing.
    tail: String,
}

impl Dentry {
    /// Stands for an open file or directory, whatever its names are.
    pub fn of(entry: Entry, path: Rc<str>, caller: Caller) -> Dentry {
        Dentry { path, caller, dir: ROOT, name: "".into(), entry: Some(entry), tail: String::new() }
    }

    /// Fails unless the walk has reached the last component.
    pub fn complete(self) -> io::Result<Dentry> {
        if self.tail.bytes().all(|byte| byte == b'/') {
            Ok(self)
        } else {
            self.entry().and(Err(os_error(libc::ENOENT)))
        }
    }

    /// Whether it ends in a name that a call can create or remove, and not in `.`, `..` or the root.
    pub(crate) fn is_name(&self) -> bool {
        !matches!(&*self.name, "" | "." | "..")
    }

    pub(crate) fn has_slash(&self) -> bool {
        !self.tail.is_empty()
    }

    /// What has the name, if anything.
    pub fn entry(&self) -> io::Result<Option<&Entry>> {
        path::check_name(&self.name).map(|()| self.entry.as_ref())
    }

    /// What the path names.
    pub fn found(&self) -> io::Result<&Entry> {
        match self.entry()?.ok_or_else(|| os_error(libc::ENOENT))? {
            Entry::File(_) if self.has_slash() => Err(os_error(libc::ENOTDIR)),
            entry => Ok(entry),
        }
    }

    pub(crate) fn file(&self) -> io::Result<&Rc<Inode>> {
        if let Entry::File(inode) = self.found()? { Ok(inode) } else { Err(os_error(libc::EISDIR)) }
    }

    /// The directory that it names, or the error of a path that names none.
    pub fn directory(&self) -> io::Result<DirNo> {
        directory(self.found()?).ok_or_else(|| os_error(libc::ENOTDIR))
    }

    /// The last component of its path.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// What the walk has left of the path after that name, beginning with a slash unless it is empty.
    pub fn rest(&self) -> &str {
        &self.tail
    }

    /// The directory that has the name.
    pub fn parent(&self) -> DirNo {
        self.dir
    }

    /// The target of the symbolic link that the path names.
    pub fn read_link(&self) -> io::Result<&str> {
        self.found()?.target().ok_or_else(|| os_error(libc::EINVAL))
    }
}

impl Namespace {
    /// Resolves a path from the root.
    pub(crate) fn lookup(&self, path: &str, follow: Follow, caller: Caller) -> io::Result<Dentry> {
        self.walk(ROOT, path, follow, caller)?.complete()
    }

    /// Resolves a path as far as its directories exist. A relative one begins at `dir`, which is not removed.
    pub fn walk(&self, mut dir: DirNo, path: &str, follow: Follow, caller: Caller) -> io::Result<Dentry> {
        path::check(path)?;
        let mut rest = path;
        let mut links = 0;
        let mut expanded;
        loop {
            if rest.starts_with('/') {
                dir = ROOT;
                rest = rest.trim_start_matches('/');
            }
            // Names are short, so a loop is faster than `str::find`.
            let (name, tail) = rest.split_at(rest.bytes().position(|byte| byte == b'/').unwrap_or(rest.len()));
            let here = &self.dirs[&dir];
            let next = tail.trim_start_matches('/');
            if !name.is_empty() {
                caller.may(X_OK, here.attributes.get())?;
            }
            let entry = match name {
                "" | "." => Some(Entry::Dir(dir)),
                ".." => Some(Entry::Dir(here.parent)),
                _ => here.cached.get(name).cloned(),
            };
            let only_now = if tail.is_empty() { Follow::UnlessSlash } else { Follow::BeforeSlash };
            let follows = !next.is_empty() || follow == Follow::Always || follow == only_now;
            match (&entry, entry.as_ref().and_then(Entry::target).filter(|_| follows)) {
                (_, Some(_)) if links == MAX_SYMLINKS => return Err(os_error(libc::ELOOP)),
                (_, Some(target)) => {
                    expanded = [target, tail].concat();
                    rest = &expanded;
                    links += 1;
                }
                (Some(Entry::Dir(below)), _) if !next.is_empty() => (dir, rest) = (*below, next),
                (Some(Entry::File(_)), _) if !next.is_empty() => return Err(os_error(libc::ENOTDIR)),
                _ => return Ok(Dentry { path: path.into(), caller, dir, name: name.into(), entry, tail: tail.into() }),
            }
        }
    }

    /// Looks a name up again in its directory, after a wait in which other calls may have changed it.
    pub(crate) fn refresh(&self, at: &Dentry) -> io::Result<Dentry> {
        if !at.is_name() {
            return Ok(at.clone());
        }
        self.path_of(at.dir).ok_or_else(|| os_error(libc::ENOENT))?;
        Ok(Dentry { entry: self.dirs[&at.dir].cached.get(&*at.name).cloned(), ..at.clone() })
    }

    /// The path of a directory; `None` if it was removed.
    pub fn path_of(&self, mut dir: DirNo) -> Option<String> {
        let mut names = Vec::new();
        while dir != ROOT {
            let parent = self.dirs.get(&dir)?.parent;
            names.push(&**self.dirs.get(&parent)?.cached.iter().find(|(_, entry)| directory(entry) == Some(dir))?.0);
            dir = parent;
        }
        names.reverse();
        Some(names.join("/"))
    }

    /// The path from the root to where a walk has ended, without links, followed by what it has left.
    pub fn spell(&self, dentry: &Dentry) -> String {
        format!("{}/{}{}", self.path_of(dentry.dir).unwrap_or_default(), dentry.name, dentry.tail)
    }

    /// The path and the status of everything but directories. A file appears once for each of its names.
    pub fn files(&self) -> Vec<(String, Metadata)> {
        self.cached().into_iter().map(|(path, inode)| (path, inode.metadata())).collect()
    }

    /// The entries of a directory, with `.` and `..`.
    pub fn entries(&self, dir: DirNo) -> impl Iterator<Item = (&str, Entry)> {
        let dots = [(".", Entry::Dir(dir)), ("..", Entry::Dir(self.dirs[&dir].parent))];
        dots.into_iter().chain(self.dirs[&dir].cached.iter().map(|(name, entry)| (&**name, entry.clone())))
    }

    /// `None` for a directory that was removed and freed.
    pub(crate) fn attributes<'a>(&'a self, entry: &'a Entry) -> Option<&'a Cell<Attributes>> {
        match entry {
            Entry::File(inode) => Some(&inode.attributes),
            Entry::Dir(dir) => self.dirs.get(dir).map(|dir| &dir.attributes),
        }
    }

    /// Checks that the caller has these permissions for an entry.
    pub(crate) fn permit(&self, caller: &Caller, wanted: i32, entry: &Entry) -> io::Result<()> {
        self.attributes(entry).map_or(Ok(()), |attributes| caller.may(wanted, attributes.get()))
    }

    pub fn metadata(&self, entry: &Entry) -> Metadata {
        let inode = match entry {
            Entry::File(inode) => return inode.metadata(),
            Entry::Dir(dir) => *dir,
        };
        let attributes = self.attributes(entry).map_or(Attributes::new(S_IFDIR, 0), Cell::get);
        // Its name, its `.`, and the `..` of each directory in it.
        let links = self.path_of(inode).map_or(0, |_| 2 + subdirectories(&self.dirs[&inode].cached).count() as u32);
        let inode = self.dirs.get(&inode).and_then(|dir| dir.original).unwrap_or(inode);
        Metadata { inode, links, attributes, ..Metadata::default() }
    }
}
