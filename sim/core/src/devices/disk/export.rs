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
        let cached = |inode: &Inode| inode.content.borrow().bytes.clone();
        write(&self.namespace.cached_tree(), &cached, live)?;

        let outcome = self.outcome(&self.draws(self.key, self.crashes + 1, None));
        let surviving = |inode: &Inode| survived(cached(inode), &outcome.files[&inode.number].1);
        write(&self.namespace.after(&outcome.changes), &surviving, power_loss)
    }
}

/// Writes the directories, the regular files and the symbolic links of a tree.
fn write(tree: &Tree<Rc<Inode>>, contents: &dyn Fn(&Inode) -> Pages, root: &Path) -> io::Result<()> {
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
            symlink(within_copy(on_host(target)?.into(), depth), path)?;
        } else if inode.metadata().is_file() {
            let mode = inode.attributes.get().mode & 0o777 | 0o600;
            let file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
            let bytes = contents(inode).to_vec();
            file.set_len(bytes.len() as u64)?;
            // Databases reserve large files, which stay sparse.
            for (index, page) in bytes.chunks(PAGE).enumerate().filter(|(_, page)| **page != [0; PAGE]) {
                file.write_all_at(page, (index * PAGE) as u64)?;
            }
        }
    }
    Ok(())
}

/// The target of a link that lies `depth` directories below the root. An absolute one would lead to the host's files.
fn within_copy(target: PathBuf, depth: usize) -> PathBuf {
    match target.strip_prefix("/") {
        Ok(from_root) => Path::new(".").join("../".repeat(depth)).join(from_root),
        Err(_) => target,
    }
}

/// The bytes of a path. Native code could spell `..` or `/` with escapes, which must not lead out of the copy.
fn on_host(path: &str) -> io::Result<OsString> {
    let bytes = path_to_bytes(path);
    if path_from_bytes(&bytes) != path {
        return Err(io::Error::other(format!("the name {path:?} has characters that are reserved")));
    }
    Ok(OsString::from_vec(bytes))
}
