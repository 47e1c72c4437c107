//! Applies the layers of an image to a tree in memory, and then writes that tree.
//!
//! No path in the tree has `..`, and the parent of each entry is a directory of the tree. The host therefore never
//! follows a link of the image, and nothing is written outside the root.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Error, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use filetime::FileTime;
use seedbed_linux::program::OWNERS;
use tar::EntryType;

/// The name `.wh.NAME` removes `NAME` from the lower layers, and `.wh..wh..opq` removes all entries of its directory.
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..opq";

/// The number of links that Linux follows in one path.
const MAX_SYMLINKS: usize = 40;

#[derive(Clone, PartialEq)]
enum Kind {
    Directory,
    /// A regular file, with the place of its contents.
    File(PathBuf),
    Link(PathBuf),
}

#[derive(Clone)]
struct Entry {
    kind: Kind,
    uid: u64,
    gid: u64,
    mode: u32,
    /// In seconds since 1970.
    modified: u64,
}

/// A directory that no layer lists.
const IMPLIED: Entry = Entry { kind: Kind::Directory, uid: 0, gid: 0, mode: 0o755, modified: 0 };

pub(super) struct Tree<'a> {
    /// The entries by their paths, which are relative to the root.
    entries: BTreeMap<PathBuf, Entry>,
    /// The directory that holds the contents of the files, under consecutive numbers.
    scratch: &'a Path,
    /// The number of files in `scratch`.
    files: u64,
}

impl Tree<'_> {
    pub(super) fn new(scratch: &Path) -> Tree<'_> {
        Tree { entries: [(PathBuf::new(), IMPLIED)].into(), scratch, files: 0 }
    }

    /// Applies an uncompressed layer.
    pub(super) fn apply(&mut self, mut layer: File) -> io::Result<()> {
        // Whiteouts affect only the lower layers, wherever they stand in their own.
        for member in tar::Archive::new(&layer).entries_with_seek()? {
            let path = PathBuf::from_iter(member?.path()?.iter().skip_while(|name| *name == "." || *name == "/"));
            match whiteout(&path) {
                Some(OPAQUE) => self.clear(path.parent().unwrap_or(&path)),
                Some(name) if !name.is_empty() => self.remove(&path.with_file_name(OsStr::from_bytes(name))),
                _ => {}
            }
        }

        io::Seek::rewind(&mut layer)?;
        for member in tar::Archive::new(BufReader::new(layer)).entries()? {
            let member = member?;
            let path = member.path()?.into_owned();
            if whiteout(&path).is_none() {
                self.add(&path, member).map_err(|error| Error::other(format!("{path:?}: {error}")))?;
            }
        }
        Ok(())
    }

    /// Adds a member of a layer, together with any parent directories that are missing.
    fn add(&mut self, path: &Path, mut member: tar::Entry<'_, impl Read>) -> io::Result<()> {
        let path = self.resolve(path)?;
        let header = member.header().clone();
        let target = member.link_name()?.unwrap_or_default().into_owned();
        let kind = match header.entry_type() {
            EntryType::Directory => Kind::Directory,
            EntryType::Symlink => Kind::Link(target),
            EntryType::Link => match self.entries.get(&self.resolve(&target)?) {
                Some(original) => original.kind.clone(),
                None => return Err(Error::other(format!("it is a hard link to {target:?}, which the image lacks"))),
            },
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                self.files += 1;
                let contents = self.scratch.join(self.files.to_string());
                let mut file = File::create_new(&contents)?;
                io::copy(&mut member, &mut file)?;
                // The host's copy only keeps whether the file is executable. `add_owners` records the exact mode.
                let is_executable = header.mode()? & 0o111 != 0;
                file.set_permissions(Permissions::from_mode(if is_executable { 0o755 } else { 0o644 }))?;
                Kind::File(contents)
            }
            // A node has its own devices, and FIFOs cannot lie below its disk.
            _ => return Ok(()),
        };

        // A directory is merged with that of a lower layer, whereas anything else replaces it with all its contents.
        if kind != Kind::Directory {
            if path.parent().is_none() {
                return Err(Error::other("expected a directory as the root"));
            }
            self.clear(&path);
        }
        for parent in path.ancestors().skip(1) {
            if self.entries.entry(parent.to_owned()).or_insert(IMPLIED).kind != Kind::Directory {
                return Err(Error::other(format!("expected a directory at {parent:?}")));
            }
        }

        let uid = header.uid()?;
        let gid = header.gid()?;
        let mode = header.mode()? & 0o7777;
        let modified = header.mtime()?;
        self.entries.insert(path, Entry { kind, uid, gid, mode, modified });
        Ok(())
    }

    /// Resolves a path as after chroot(2) to the tree. A link in the last component is not followed.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let mut resolved = PathBuf::new();
        let mut pending = Vec::from_iter(path.components().rev());
        let mut links = 0;
        while let Some(component) = pending.pop() {
            match component {
                Component::Normal(name) => resolved.push(name),
                Component::ParentDir => _ = resolved.pop(),
                Component::RootDir => resolved.clear(),
                Component::CurDir | Component::Prefix(_) => {}
            }
            if !pending.is_empty()
                && let Some(Entry { kind: Kind::Link(target), .. }) = self.entries.get(&resolved)
            {
                links += 1;
                if links > MAX_SYMLINKS {
                    return Err(Error::other("too many levels of symbolic links"));
                }
                resolved.pop();
                pending.extend(target.components().rev());
            }
        }
        Ok(resolved)
    }

    fn remove(&mut self, path: &Path) {
        self.clear(path);
        self.entries.remove(path);
    }

    /// Removes everything below a path.
    fn clear(&mut self, directory: &Path) {
        // In the order of paths, the contents of a directory directly follow the directory itself.
        let following = self.entries.range(directory.to_owned()..).skip(1).map(|(path, _)| path);
        for path in Vec::from_iter(following.take_while(|path| path.starts_with(directory)).cloned()) {
            self.entries.remove(&path);
        }
    }

    /// Creates the tree at `root`, which must not exist.
    pub(super) fn write(mut self, root: &Path) -> io::Result<()> {
        self.add_owners()?;
        for (path, entry) in &self.entries {
            match &entry.kind {
                Kind::Directory => fs::create_dir(root.join(path))?,
                Kind::File(contents) => fs::hard_link(contents, root.join(path))?,
                Kind::Link(target) => symlink(target, root.join(path))?,
            }
        }
        // Programs see these times, so a run would otherwise depend on when its image was unpacked.
        for (path, entry) in &self.entries {
            let time = FileTime::from_unix_time(entry.modified.cast_signed(), 0);
            #[allow(deprecated, reason = "its successor in std is newer than the oldest Rust that we support")]
            filetime::set_symlink_file_times(root.join(path), time, time)?;
        }
        Ok(())
    }

    /// Adds the list of the owners and modes, which an ordinary user cannot give to files of the host.
    fn add_owners(&mut self) -> io::Result<()> {
        self.remove(OWNERS.as_ref());
        let mut list = Vec::new();
        for (path, Entry { kind, uid, gid, mode, .. }) in &self.entries {
            let has_default_mode = matches!((kind, mode), (_, 0o755) | (Kind::File(_), 0o644) | (Kind::Link(_), _));
            if !has_default_mode || (*uid, *gid) != (0, 0) {
                list.extend([format!("{mode:o} {uid} {gid} ").as_bytes(), path.as_os_str().as_bytes(), b"\0"].concat());
            }
        }
        let contents = self.scratch.join(OWNERS);
        fs::write(&contents, list)?;
        self.entries.insert(OWNERS.into(), Entry { kind: Kind::File(contents), ..IMPLIED });
        Ok(())
    }
}

/// The name that an entry removes, if it is a whiteout.
fn whiteout(path: &Path) -> Option<&[u8]> {
    path.file_name()?.as_bytes().strip_prefix(WHITEOUT)
}
