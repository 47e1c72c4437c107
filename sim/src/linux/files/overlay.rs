//! Folders of the machine that a program may change: each name is copied to the node's disk when it is first used.

use std::path::{Path, PathBuf};

use libc::AT_FDCWD;

use super::{Regular, machine};
use crate::devices::disk::{Dentry, DirNo, Entry, Follow};
use crate::linux::{Thread, declined};
use crate::world;

impl Thread {
    fn overlays(&self) -> &[PathBuf] {
        &self.process.program.overlays
    }

    /// Copies the name at which a walk has ended, if only the machine has it. Returns whether it did.
    pub(super) fn copy_up(&self, at: &Dentry) -> bool {
        if self.overlays().is_empty() || !matches!(at.entry(), Ok(None)) {
            return false;
        }
        let path = path_of(at.parent()).join(at.name());
        if !self.overlays().iter().any(|folder| path.starts_with(folder) || folder.starts_with(&path)) {
            if self.over_disk(at.path.trim_start_matches('/')).is_none() {
                declined::note_hidden(&Path::new("/").join(&*at.path));
            }
            return false;
        }
        // What the program has removed does not come back.
        self.process.copied.borrow_mut().insert(path.clone())
            && machine::open(self.process.root(), &path).is_ok_and(|file| provide(at, file.as_ref()).is_ok())
    }

    /// Copies the entries of a directory that is about to be listed, removed or moved, down to a depth.
    pub(super) fn copy_entries(&self, dir: DirNo, depth: usize) {
        if self.overlays().is_empty() || depth == 0 {
            return;
        }
        let path = path_of(dir);
        let inner = self.overlays().iter().filter_map(|folder| folder.strip_prefix(&path).ok()?.iter().next());
        let mut entries: Vec<PathBuf> = inner.map(|name| path.join(name)).collect();
        if self.overlays().iter().any(|folder| path.starts_with(folder)) {
            entries.extend(machine::list(self.process.root(), &path).into_iter().flatten().map(|name| path.join(name)));
        }
        for entry in entries {
            let found = self.walk(AT_FDCWD, &entry.to_string_lossy(), Follow::Never);
            found.iter().flat_map(Dentry::directory).for_each(|below| self.copy_entries(below, depth - 1));
        }
    }
}

/// Puts a copy of a file, or else a directory, on the disk.
fn provide(at: &Dentry, file: Option<&machine::File>) -> std::io::Result<()> {
    let (bytes, original) = file.map(machine::File::copy).unzip();
    world::with(|world| {
        if let (Entry::File(inode), Some(original)) = (world.disk().provide(at, bytes.as_deref())?, original) {
            world.machine_files.copies.insert((world.kernel.here(), inode.number), original);
        }
        Ok(())
    })
}

impl Regular {
    /// Notes that the contents are about to be read, in case the file is a copy of one of the machine.
    pub(crate) fn note_read(&self) {
        let original = world::with(|world| match self.file.entry() {
            (Entry::File(inode), _) => world.machine_files.copies.remove(&(world.kernel.here(), inode.number)),
            (Entry::Dir(_), _) => None,
        });
        original.inspect(|original| machine::note_read(&original.path, original.hash));
    }
}

fn path_of(dir: DirNo) -> PathBuf {
    Path::new("/").join(world::with(|world| world.disk().namespace().path_of(dir)).unwrap_or_default())
}
