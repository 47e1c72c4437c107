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

pub(super) struct Cache(PathBuf);

impl Cache {
    pub(super) fn open() -> io::Result<Cache> {
        let base = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
        let directory = base.unwrap_or(env::home_dir().unwrap_or_default().join(".cache")).join("seedbed/images");
        fs::create_dir_all(&directory).and_then(|()| directory.canonicalize()).map(Cache).map_err(|error| {
            Error::other(format!("cannot create the cache `{}`: {error}; set XDG_CACHE_HOME", directory.display()))
        })
    }

    fn scratch(&self) -> io::Result<TempDir> {
        TempDir::with_prefix_in("unpacking-", &self.0)
    }

    /// Unpacks an image unless the cache has it intact, and returns the path of its configuration.
    pub(super) fn unpack(&self, store: &Store, tag: Option<&str>) -> io::Result<PathBuf> {
        let parts = store.find(tag)?;
        let config = store.read(&parts.config)?;
        let digests = config::parse(&config)?.rootfs.diff_ids;
        if digests.len() != parts.layers.len() {
            return Err(Error::other(format!("expected {} layers, found {}", digests.len(), parts.layers.len())));
        }
        let directory = self.0.join(sha256(digests.join(" ")));
        let path = directory.join(format!("sha256-{}.json", sha256(&config)));
        if is_intact(&path) {
            return Ok(path);
        }

        let scratch = self.scratch()?;
        if !checksums::is_intact(&directory) {
            let mut tree = Tree::new(scratch.path());
            for (name, digest) in parts.layers.iter().zip(&digests) {
                tree.apply(store.layer(name, digest, scratch.path())?)
                    .map_err(|error| Error::other(format!("cannot unpack the layer `{name}`: {error}")))?;
            }
            let new = scratch.path().join("image");
            fs::create_dir(&new)?;
            tree.write(&new.join(ROOT))?;
            checksums::write(&new)?;
            if directory.exists() && !checksums::is_intact(&directory) {
                // If this fails, another command has removed it.
                _ = fs::rename(&directory, scratch.path().join("damaged"));
            }
            // Another command may have been faster.
            fs::rename(new, &directory)
                .or_else(|error| if checksums::is_intact(&directory) { Ok(()) } else { Err(error) })?;
        }
        let new = scratch.path().join("config");
        fs::write(&new, config)?;
        fs::rename(new, &path).and(Ok(path))
    }

    /// Returns the configuration of the image that was fetched under a key. If there is none, `save` must write the
    /// image to the path that it is given.
    pub(super) fn fetched(&self, key: &str, save: impl FnOnce(&str) -> io::Result<()>) -> io::Result<PathBuf> {
        let link = self.0.join(format!("fetched-{}", sha256(key)));
        if !fs::read_link(&link).is_ok_and(|config| is_intact(&config)) {
            let scratch = self.scratch()?;
            let saved = scratch.path().join("image");
            let new = scratch.path().join("link");
            save(&saved.to_string_lossy())?;
            symlink(self.unpack(&Store::open(&saved)?, None)?, &new)?;
            fs::rename(new, &link)?;
        }
        fs::read_link(link)
    }
}

/// Whether the configuration of an image and the files beside it are as they were unpacked.
fn is_intact(config: &Path) -> bool {
    let has_its_digest =
        fs::read(config).is_ok_and(|bytes| digest_of(config) == Some(format!("sha256:{}", sha256(bytes))));
    has_its_digest && config.parent().is_some_and(checksums::is_intact)
}
