//! Copies the files of a disk to the host.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

use super::crash::survived;
use super::pages::PAGE;
use super::{Disk, Inode, Pages, Tree, path_from_bytes, path_to_bytes};

impl Disk {
    /// Writes the files as they are cached to the new directory `live`, and as a power loss would leave them now to the
    /// new directory `power_loss`. The outcome is the one that the run itself would draw.
    pub fn export(&self, live: &Path, power_loss: &Path) -> io::Result<()> {
        write_tree(&self.namespace.cached_tree(), &cached_bytes, live)?;

        // The draws of a crash depend on its number, so the next one can be computed without being applied.
        let next_crash = self.draws(self.key, self.crashes + 1, None);
        let outcome = self.outcome(&next_crash);
        let surviving = |inode: &Inode| {
            let (_, survival) = &outcome.files[&inode.number];
            survived(cached_bytes(inode), survival)
        };
        write_tree(&self.namespace.after(&outcome.changes), &surviving, power_loss)
    }
}

fn cached_bytes(inode: &Inode) -> Pages {
    inode.content.borrow().bytes.clone()
}

/// Writes the directories, the regular files and the symbolic links of a tree.
fn write_tree(tree: &Tree<Rc<Inode>>, contents: &dyn Fn(&Inode) -> Pages, root: &Path) -> io::Result<()> {
    // PostgreSQL refuses a data directory that others can read.
    let create_dir = |path: &Path| fs::DirBuilder::new().mode(0o700).create(path);
    create_dir(root)?;
    for path in &tree.directories {
        create_dir(&root.join(on_host(path)?))?;
    }

    // All directories exist by now, and nothing replaces an entry. So no path can lead through a symbolic link.
    for (path, inode) in &tree.files {
        let depth = path.matches('/').count();
        let path = root.join(on_host(path)?);
        if let Some(target) = &inode.target {
            let target = PathBuf::from(on_host(target)?);
            symlink(within_copy(target, depth), path)?;
        } else if inode.metadata().is_file() {
            // The user can always read and change the copy.
            let mode = (inode.attributes.get().mode & 0o777) | 0o600;
            write_sparse_file(&path, mode, &contents(inode).to_vec())?;
        }
    }
    Ok(())
}

/// Creates a file in which pages of zeros are holes, because databases reserve large files.
fn write_sparse_file(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.set_len(bytes.len() as u64)?;
    for (index, page) in bytes.chunks(PAGE).enumerate() {
        if *page != [0; PAGE] {
            file.write_all_at(page, (index * PAGE) as u64)?;
        }
    }
    Ok(())
}

/// Makes the target of a link relative, since an absolute one would lead to the host's files. The link lies `depth`
/// directories below the root.
fn within_copy(target: PathBuf, depth: usize) -> PathBuf {
    match target.strip_prefix("/") {
        Ok(from_root) => Path::new(".").join("../".repeat(depth)).join(from_root),
        Err(_) => target,
    }
}

/// Converts a path to the host's bytes. The disk stores bytes that are not UTF-8 as reserved characters. Native code
/// could use these to spell `..` or `/`, which would lead out of the copy, so such a name is refused.
fn on_host(path: &str) -> io::Result<OsString> {
    let bytes = path_to_bytes(path);
    if path_from_bytes(&bytes) != path {
        return Err(io::Error::other(format!("the name {path:?} has characters that are reserved")));
    }
    Ok(OsString::from_vec(bytes))
}
