//! Converts the volumes, secrets and configuration files of a service into the table `files`.
//!
//! That table has an entry for each path in the container: `{ host = PATH }` for files of the host, a string for a file
//! with that text, or `{}` for a new directory.

use std::collections::BTreeMap;
use std::path::Path;

use toml::{Table, Value, toml};

use super::names::host_path;
use super::project::{FileDefinition, FileReference, Mount};
use super::role::Converter;
use super::unsupported::{DOCKER_ONLY, significant_keys};

/// The directories in which the host has its kernel's files and its daemons' sockets.
const KERNEL_DIRECTORIES: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

const TIME_ZONE_FILES: [&str; 2] = ["/etc/localtime", "/etc/timezone"];

const NOTE_SHARED: &str = "each node has its own copy, and does not see the changes of the others";

const NOTE_TMPFS: &str = "it becomes a directory on the disk, which survives a restart";

const NOTE_WORKING_DIRECTORY: &str =
    "any new file here, even one from dst, can change what a seed does; mount a subdirectory";

impl Converter<'_> {
    /// The table `files` of the role.
    pub(super) fn files(&mut self) -> Table {
        let mut files = Table::new();
        for mount in &self.service.volumes {
            self.add_unsupported("volumes.", &mount.other);
            if let Some(entry) = self.convert_mount(mount) {
                files.insert(absolute("/", &mount.target), entry.into());
            }
        }
        for tmpfs in &self.service.tmpfs {
            self.note("tmpfs", NOTE_TMPFS);
            // Options may follow the path, after a colon.
            let path = tmpfs.split(':').next().unwrap_or_default();
            files.insert(path.to_owned(), Table::new().into());
        }

        let project = self.project;
        let service = self.service;
        files.extend(self.convert_references("secrets.", &service.secrets, &project.secrets, "/run/secrets"));
        files.extend(self.convert_references("configs.", &service.configs, &project.configs, "/"));
        files
    }

    /// The entries for the service's `secrets` or `configs`. Relative targets lie in `directory`.
    fn convert_references(
        &mut self,
        table: &str,
        references: &[FileReference],
        definitions: &BTreeMap<String, FileDefinition>,
        directory: &str,
    ) -> Table {
        let mut files = Table::new();
        for FileReference { source, target, other } in references {
            self.add_unsupported(table, other);
            for key in definitions.get(source).iter().flat_map(|definition| significant_keys(&definition.other)) {
                let name = format!("{table}{source}.{key}");
                if key == "labels" {
                    self.unsupported.note(name, DOCKER_ONLY);
                } else {
                    self.unsupported.refuse(name, "a file can only come from `file`, `environment` or `content`");
                }
            }
            let Some(entry) = definitions.get(source).and_then(|definition| self.convert_definition(definition)) else {
                self.unsupported
                    .refuse(format!("{table}{source}"), "it needs an existing `file`, `environment` or `content`");
                continue;
            };
            files.insert(absolute(directory, target.as_ref().unwrap_or(source)), entry);
        }
        files
    }

    /// The entry for a secret or a configuration file, unless it has neither an existing file nor a text.
    fn convert_definition(&mut self, definition: &FileDefinition) -> Option<Value> {
        match definition {
            FileDefinition { file: Some(file), .. } if file.exists() => Some(toml! { host = (host_path(file)) }.into()),
            FileDefinition { environment: Some(name), .. } => Some(self.template(&format!("${{{name}}}")).into()),
            FileDefinition { content: Some(text), .. } => Some(self.template(text).into()),
            _ => None,
        }
    }

    /// The name of each shared volume, by its path.
    pub(super) fn shared_volumes(&self) -> Table {
        let mut shared = Table::new();
        for mount in &self.service.volumes {
            if let Some(source) = &mount.source
                && self.is_shared(mount)
            {
                shared.insert(mount.target.clone(), host_path(Path::new(source)).into());
            }
        }
        shared
    }

    /// The entry for a mount, or `None` if the mount is left out or refused.
    fn convert_mount(&mut self, mount: &Mount) -> Option<Table> {
        let key = &format!("volumes ({})", mount.target);
        if !mount.read_only && self.is_within_read_only_bind(mount) {
            self.refuse(key, "a writable mount cannot lie within a read-only one");
            return None;
        }
        if mount.kind == "bind" {
            return self.convert_bind(mount, key);
        }

        match mount.kind.as_str() {
            "volume" if self.is_shared(mount) => self.note(key, NOTE_SHARED),
            "volume" if mount.read_only => self.note(key, "a volume is always writable"),
            "volume" => {}
            "tmpfs" => self.note(key, NOTE_TMPFS),
            _ => {
                self.refuse(key, "only the types `bind`, `volume` and `tmpfs` are supported");
                return None;
            }
        }
        Some(Table::new())
    }

    /// As [`Converter::convert_mount`], for a path of the host. `key` names the mount in notes.
    fn convert_bind(&mut self, mount: &Mount, key: &str) -> Option<Table> {
        let source = Path::new(mount.source.as_deref().unwrap_or_default());
        if TIME_ZONE_FILES.map(Path::new).contains(&source) {
            self.note(key, "a run must not depend on the host's time zone");
            return None;
        }
        let is_root = source.parent().is_none();
        if is_root || KERNEL_DIRECTORIES.iter().any(|directory| source.starts_with(directory)) {
            self.refuse(key, "a node has no access to the host's daemons, devices or kernel");
            return None;
        }

        // Services that share existing files, such as their source code, usually only read them. So a note suffices.
        let is_shared = self.is_shared(mount);
        if is_shared {
            self.note(key, NOTE_SHARED);
        }
        if !has_contents(source) {
            if !is_shared {
                self.note(key, "the host has no files there, so it becomes a new volume");
            }
            return Some(Table::new());
        }

        if std::env::current_dir().is_ok_and(|here| here.starts_with(source)) {
            self.note(key, NOTE_WORKING_DIRECTORY);
        }
        let mut entry = toml! { host = (host_path(source)) };
        if !mount.read_only {
            entry.extend(toml! { writable = true });
        }
        Some(entry)
    }

    fn is_within_read_only_bind(&self, mount: &Mount) -> bool {
        let mut read_only = self.service.volumes.iter().filter(|outer| outer.read_only && outer.kind == "bind");
        read_only.any(|outer| Path::new(&mount.target).starts_with(&outer.target))
    }

    /// Whether the source of a mount is mounted more than once, and can be written.
    fn is_shared(&self, mount: &Mount) -> bool {
        let mut count = 0_u64;
        let mut is_written = false;
        for service in self.project.services.values() {
            for other in service.volumes.iter().filter(|other| other.source.is_some() && other.source == mount.source) {
                count += u64::from(service.replicas());
                is_written |= !other.read_only;
            }
        }
        count > 1 && is_written
    }
}

/// Whether a path is a file, or a directory with more than a hidden file such as `.gitkeep`.
fn has_contents(path: &Path) -> bool {
    let mut entries = path.read_dir().into_iter().flatten().flatten();
    path.is_file() || entries.any(|entry| !entry.file_name().to_string_lossy().starts_with(".git"))
}

/// Resolves a path in the container, which may be relative to `directory`.
fn absolute(directory: &str, path: &str) -> String {
    Path::new(directory).join(path).display().to_string()
}
