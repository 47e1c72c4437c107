//! Container images, as the OCI Image Format Specification 1.1 defines them.
//!
//! A command unpacks each image before its first run. To the harness, an image is an executable whose path is that of
//! its configuration in the cache. So workers, shards and bundles find it as they find any other.
//!
//! An [`Image`] is used in two stages. On the host, `prepare` unpacks it and enters its path in the table of
//! [`Executables`]. Within a run, `open` looks that path up. A scenario may also name a *plain root directory*, which
//! has only files and is used where it is.
//!
//! | file | contents |
//! |---|---|
//! | `config` | what an image says about its program |
//! | `store` | reads a layout or an archive, and verifies its digests |
//! | `tree` | applies layers |
//! | `cache`, `checksums` | the unpacked images, and whether they are intact |
//! | `fetch` | obtains an image from Docker, Podman or Skopeo |

#![allow(clippy::disallowed_methods, reason = "images are unpacked on the host, before any run")]

mod cache;
mod checksums;
mod config;
mod fetch;
mod store;
mod tree;

use std::io;
use std::path::{Path, PathBuf};

use seedbed::host::image::{ExecutableName, digest_of, root_of_image};
use seedbed::host::{DynExecutable, ExecutableError, Executables, Runtime};
use seedbed::node;
use seedbed::scenario::Diagnostic;
use seedbed::system::refuse;
use seedbed_linux::program::{Executable, Program, read_host_file};

use self::cache::Cache;
use self::config::Config;
use self::store::Store;

/// An image as a scenario names it: a path that begins with `.` or `/`, or else a reference.
#[derive(Debug)]
pub(crate) struct Image {
    source: String,
    /// Its key in the table of executables.
    name: String,
}

impl Image {
    pub(crate) fn new(source: &str) -> Image {
        Image { source: source.to_owned(), name: ExecutableName::Image(source).to_string() }
    }

    /// Returns the path of the configuration in the cache, or that of a plain root directory.
    fn locate(&self) -> io::Result<PathBuf> {
        let source = self.source.as_str();
        if !source.starts_with(['.', '/']) {
            return fetch::fetch(source, &Cache::open()?);
        }

        // In `PATH:TAG`, the colon separates a tag unless a file has that whole name.
        let (path, tag) = match source.split_once(':') {
            Some((path, tag)) if !Path::new(source).exists() => (Path::new(path), Some(tag)),
            _ => (Path::new(source), None),
        };
        let store = Store::open(path)?;
        let is_root_directory = path.is_dir() && tag.is_none() && !store.is_layout();
        if is_root_directory {
            return Ok(path.strip_prefix(".").unwrap_or(path).to_owned());
        }
        Cache::open()?.unpack(&store, tag)
    }

    /// The path that `prepare` has recorded, in this process or in the one that has started it.
    fn prepared_path(&self) -> Option<PathBuf> {
        Executables::provided().paths.get(&self.name).cloned()
    }

    /// Reads an image that has been prepared.
    pub(crate) fn open(&self) -> Unpacked {
        let path = self.prepared_path().expect("a run prepares its executables");
        // A file that is missing from the cache or a bundle is reported later, when the program is started.
        let config = if is_plain_root(&path) { None } else { read_config(&path) };
        Unpacked { path, config: config.unwrap_or_default() }
    }
}

/// Whether a result of [`Image::locate`] is a plain root directory, which has no configuration.
fn is_plain_root(path: &Path) -> bool {
    digest_of(path).is_none()
}

fn read_config(path: &Path) -> Option<Config> {
    let bytes = read_host_file(path).ok()?;
    config::parse(&bytes).ok()?.config
}

impl DynExecutable for Image {
    fn name(&self) -> &str {
        &self.name
    }

    fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "name": self.name, "source": { "Image": self.source } })
    }

    fn is_built(&self) -> bool {
        false
    }

    fn prepare(&self) -> Result<PathBuf, ExecutableError> {
        if let Some(path) = self.prepared_path() {
            return Ok(path);
        }
        let unusable = |error| ExecutableError(format!("cannot use the image `{}`: {error}", self.source));
        let path = self.locate().map_err(unusable)?;
        Executables::add(&self.name, &path);
        Ok(path)
    }

    fn runtime(&self) -> &'static dyn Runtime {
        // Programs in an image have the same runtime as installed ones.
        Executable::installed(&self.name).runtime()
    }
}

/// An image that programs can run in.
pub(crate) struct Unpacked {
    /// The result of [`Image::locate`].
    path: PathBuf,
    config: Config,
}

impl Unpacked {
    /// The entry point with these arguments, or with the image's command if there are none.
    pub(crate) fn program(self, args: Vec<String>) -> Program {
        let args = if args.is_empty() { self.config.cmd.unwrap_or_default() } else { args };
        let mut words = self.config.entrypoint.into_iter().flatten().chain(args);
        let Some(executable) = words.next() else {
            let title = format!("the image of {} has no entry point and no command", node::this().name());
            refuse(Diagnostic::error(title).help("give its role a `command`"));
            // The run is about to end, so any program will do.
            return Program::new(String::new());
        };
        Program::new(executable).args(words)
    }

    /// The image's `HEALTHCHECK`.
    pub(crate) fn health_check(self) -> Option<Program> {
        let words = self.config.healthcheck?.test?;
        match words.as_slice() {
            [form, executable, args @ ..] if form == "CMD" => Some(Program::new(executable).args(args)),
            [form, line] if form == "CMD-SHELL" => Some(Program::new("/bin/sh").args(["-c", line])),
            _ => None,
        }
    }

    /// Gives a program the files, variables, user and working directory of the image.
    pub(crate) fn equip(&self, mut program: Program) -> Program {
        if is_plain_root(&self.path) {
            return program.root(&self.path);
        }

        let Config { env, volumes, working_dir, user, .. } = &self.config;
        for (name, value) in env.iter().flatten().filter_map(|variable| variable.split_once('=')) {
            program = program.env(name, value);
        }
        for (path, _) in volumes.iter().flatten() {
            program = program.volume(path);
        }
        if let Some(path) = working_dir.as_ref().filter(|path| !path.is_empty()) {
            program = program.current_dir(path);
        }
        // An image that names no user runs as root.
        let user = user.as_deref().filter(|user| !user.is_empty()).unwrap_or("0");
        program.root(root_of_image(&self.path)).user(user)
    }
}
