//! The unpacked images in `$XDG_CACHE_HOME/seedbed/images`. Each entry appears by a rename, so several commands can
//! fill the cache at the same time.
//!
//! ```text
//! LAYERS/rootfs            the files of all images whose list of layers has the hash LAYERS
//! LAYERS/sha256-HASH.json  the configuration of one of these images
//! fetched-KEY              a link to the configuration of an image that was fetched
//! ```

use std::io::{self, Error};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::{env, fs};

use seedbed::host::image::ROOT;
use tempfile::TempDir;

use super::config;
use super::store::{Store, sha256};
use super::tree::Tree;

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

    /// Unpacks an image unless the cache has it, and returns the path of its configuration.
    pub(super) fn unpack(&self, store: &Store, tag: Option<&str>) -> io::Result<PathBuf> {
        let parts = store.find(tag)?;
        let config = store.read(&parts.config)?;
        let digests = config::parse(&config)?.rootfs.diff_ids;
        if digests.len() != parts.layers.len() {
            return Err(Error::other(format!("expected {} layers, found {}", digests.len(), parts.layers.len())));
        }
        let directory = self.0.join(sha256(digests.join(" ")));
        let path = directory.join(format!("sha256-{}.json", sha256(&config)));
        if path.exists() {
            return Ok(path);
        }

        let scratch = self.scratch()?;
        if !directory.exists() {
            let mut tree = Tree::new(scratch.path());
            for (name, digest) in parts.layers.iter().zip(&digests) {
                tree.apply(store.layer(name, digest, scratch.path())?)
                    .map_err(|error| Error::other(format!("cannot unpack the layer `{name}`: {error}")))?;
            }
            let new = scratch.path().join("image");
            fs::create_dir(&new)?;
            tree.write(&new.join(ROOT))?;
            // Another command may have been faster.
            fs::rename(new, &directory).or_else(|error| if directory.exists() { Ok(()) } else { Err(error) })?;
        }
        let new = scratch.path().join("config");
        fs::write(&new, config)?;
        fs::rename(new, &path).and(Ok(path))
    }

    /// Returns the configuration of the image that was fetched under a key. If there is none, `save` must write the
    /// image to the path that it is given.
    pub(super) fn fetched(&self, key: &str, save: impl FnOnce(&str) -> io::Result<()>) -> io::Result<PathBuf> {
        let link = self.0.join(format!("fetched-{}", sha256(key)));
        if !link.exists() {
            let scratch = self.scratch()?;
            let (saved, new) = (scratch.path().join("image"), scratch.path().join("link"));
            save(&saved.to_string_lossy())?;
            symlink(self.unpack(&Store::open(&saved)?, None)?, &new)?;
            fs::rename(new, &link)?;
        }
        fs::read_link(link)
    }
}
