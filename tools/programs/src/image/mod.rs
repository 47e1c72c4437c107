//! Container images, as the OCI Image Format Specification 1.1 defines them.
//!
//! A command unpacks each image before its first run. To the harness, an image is an executable whose path is that of
//! its configuration in the cache. So workers, shards and bundles find it as they find any other.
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

use seedbed::host::image::{PREFIX, digest_of, root_of_image};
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
    name: String,
}

impl Image {
    pub(crate) fn new(source: &str) -> Image {
        Image { name: format!("{PREFIX}{source}") }
    }

    fn source(&self) -> &str {
        &self.name[PREFIX.len()..]
    }

    /// Returns the path of the configuration in the cache, or that of a plain root directory.
    fn locate(&self) -> io::Result<PathBuf> {
        let source = self.source();
        if !source.starts_with(['.', '/']) {
            return fetch::fetch(source, &Cache::open()?);
        }
        let (path, tag) = match source.split_once(':') {
            Some((path, tag)) if !Path::new(source).exists() => (Path::new(path), Some(tag)),
            _ => (Path::new(source), None),
        };
        let store = Store::open(path)?;
        if path.is_dir() && tag.is_none() && !store.is_layout() {
            return Ok(path.strip_prefix(".").unwrap_or(path).to_owned());
        }
        Cache::open()?.unpack(&store, tag)
    }

    /// Reads an image that has been prepared.
    pub(crate) fn open(&self) -> Unpacked {
        let path = Executables::provided().paths.remove(&self.name).expect("a run prepares its executables");
        // A file that is missing from the cache or a bundle shows when the program is started.
        let config = digest_of(&path).and_then(|_| config::parse(&read_host_file(&path).ok()?).ok());
        Unpacked { path, config: config.and_then(|file| file.config).unwrap_or_default() }
    }
}

impl DynExecutable for Image {
    fn name(&self) -> &str {
        &self.name
    }

    fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "name": self.name, "source": { "Image": self.source() } })
    }

    fn is_built(&self) -> bool {
        false
    }

    fn prepare(&self) -> Result<PathBuf, ExecutableError> {
        if let Some(path) = Executables::provided().paths.remove(&self.name) {
            return Ok(path);
        }
        let unusable = |error| ExecutableError(format!("cannot use the image `{}`: {error}", self.source()));
        self.locate().map_err(unusable).inspect(|path| Executables::add(&self.name, path))
    }

    fn runtime(&self) -> &'static dyn Runtime {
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
        let executable = words.next().unwrap_or_else(|| {
            let title = format!("the image of {} has no entry point and no command", node::this().name());
            refuse(Diagnostic::error(title).help("give its role a `command`"));
            String::new()
        });
        Program::new(executable).args(words)
    }

    /// The image's `HEALTHCHECK`.
    pub(crate) fn health_check(self) -> Option<Program> {
        match &self.config.healthcheck?.test?[..] {
            [form, executable, args @ ..] if form == "CMD" => Some(Program::new(executable).args(args)),
            [form, line] if form == "CMD-SHELL" => Some(Program::new("/bin/sh").args(["-c", line])),
            _ => None,
        }
    }

    /// Gives a program the files, variables, user and working directory of the image.
    pub(crate) fn equip(&self, mut program: Program) -> Program {
        if digest_of(&self.path).is_none() {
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
        program.root(root_of_image(&self.path)).user(user.as_deref().filter(|user| !user.is_empty()).unwrap_or("0"))
    }
}
