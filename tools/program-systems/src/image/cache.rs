//! The unpacked images in `$XDG_CACHE_HOME/seedbed/images`. Each entry appears by a rename, so several commands can
//! fill the cache at the same time.
//!
//! ```text
//! LAYERS/rootfs            the files of all images whose list of layers has the hash LAYERS
//! LAYERS/sha256-HASH.json  the configuration of one of these images
//! LAYERS/*.xxh3            the checksums of the files
//! fetched-KEY              a link to the configuration of an image that was fetched
//! ```

use std::io::{self, Error};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{env, fs};

use seedbed::host::image::{ROOT, digest_of};
use tempfile::TempDir;

use super::store::{Store, sha256};
use super::tree::Tree;
use super::{checksums, config};

pub(super) struct Cache {
    directory: PathBuf,
}

impl Cache {
    /// Opens the cache, and creates its directory if necessary.
    pub(super) fn open() -> io::Result<Cache> {
        let base = match env::var_os("XDG_CACHE_HOME").map(PathBuf::from) {
            Some(path) if path.is_absolute() => path,
            _ => env::home_dir().unwrap_or_default().join(".cache"),
        };
        let path = base.join("seedbed/images");

        let cannot_create = |error: Error| {
            Error::other(format!("cannot create the cache `{}`: {error}; set XDG_CACHE_HOME", path.display()))
        };
        fs::create_dir_all(&path).map_err(cannot_create)?;
        let directory = path.canonicalize().map_err(cannot_create)?;
        Ok(Cache { directory })
    }

    /// Creates a temporary directory within the cache, so that its files can be renamed into place.
    fn scratch(&self) -> io::Result<TempDir> {
        TempDir::with_prefix_in("unpacking-", &self.directory)
    }

    /// Unpacks an image unless the cache has it intact, and returns the path of its configuration.
    pub(super) fn unpack(&self, store: &Store, tag: Option<&str>) -> io::Result<PathBuf> {
        let parts = store.find(tag)?;
        let config = store.read(&parts.config)?;
        let digests = config::parse(&config)?.rootfs.diff_ids;
        if digests.len() != parts.layers.len() {
            return Err(Error::other(format!("expected {} layers, found {}", digests.len(), parts.layers.len())));
        }

        let directory = self.directory.join(sha256(digests.join(" ")));
        let path = directory.join(format!("sha256-{}.json", sha256(&config)));
        if is_intact(&path) {
            return Ok(path);
        }

        let scratch = self.scratch()?;
        if !checksums::is_intact(&directory) {
            let unpacked = unpack_layers(store, &parts.layers, &digests, scratch.path())?;
            move_into_place(&unpacked, &directory, scratch.path())?;
        }
        let new_config = scratch.path().join("config");
        fs::write(&new_config, config)?;
        fs::rename(new_config, &path)?;
        Ok(path)
    }

    /// Returns the configuration of the image that was fetched under a key. If there is none, `save` must write the
    /// image to the path that it is given.
    pub(super) fn get_or_fetch(&self, key: &str, save: impl FnOnce(&str) -> io::Result<()>) -> io::Result<PathBuf> {
        let link = self.directory.join(format!("fetched-{}", sha256(key)));
        if !fs::read_link(&link).is_ok_and(|config| is_intact(&config)) {
            let scratch = self.scratch()?;
            let saved = scratch.path().join("image");
            save(&saved.to_string_lossy())?;
            let config = self.unpack(&Store::open(&saved)?, None)?;

            let new_link = scratch.path().join("link");
            symlink(config, &new_link)?;
            fs::rename(new_link, &link)?;
        }
        fs::read_link(link)
    }
}

/// Unpacks the layers into a new entry below `scratch`, and returns the directory of that entry.
fn unpack_layers(store: &Store, layers: &[String], digests: &[String], scratch: &Path) -> io::Result<PathBuf> {
    let mut tree = Tree::new(scratch);
    for (name, digest) in layers.iter().zip(digests) {
        let layer = store.layer(name, digest, scratch)?;
        tree.apply(layer).map_err(|error| Error::other(format!("cannot unpack the layer `{name}`: {error}")))?;
    }

    let entry = scratch.join("image");
    fs::create_dir(&entry)?;
    tree.write(&entry.join(ROOT))?;
    checksums::write(&entry)?;
    Ok(entry)
}

/// Renames a new entry to `destination`. A damaged entry at that place is first moved away, into `scratch`.
fn move_into_place(entry: &Path, destination: &Path, scratch: &Path) -> io::Result<()> {
    if destination.exists() && !checksums::is_intact(destination) {
        // If this fails, another command has removed the damaged entry.
        _ = fs::rename(destination, scratch.join("damaged"));
    }
    match fs::rename(entry, destination) {
        // Another command has unpacked the same layers in the meantime.
        Err(_) if checksums::is_intact(destination) => Ok(()),
        result => result,
    }
}

/// Whether the configuration of an image and the files beside it are as they were unpacked.
fn is_intact(config: &Path) -> bool {
    let Ok(bytes) = fs::read(config) else { return false };
    let has_its_digest = digest_of(config) == Some(format!("sha256:{}", sha256(bytes)));
    has_its_digest && config.parent().is_some_and(checksums::is_intact)
}
