//! Converts the volumes, secrets and configuration files of a service into the table `files`.

use std::path::Path;

use toml::{Table, Value, toml};

use super::project::{Contents, Mount};
use super::role::{Converter, host_path, literal};

/// The directories in which the host has its kernel's files and its daemons' sockets.
const OF_RUNNING_HOST: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

const TIME_ZONE: [&str; 2] = ["/etc/localtime", "/etc/timezone"];

const SHARED: &str = "each node has its own copy, and does not see the changes of the others";

const IN_MEMORY: &str = "it becomes a directory on the disk, which survives a restart";

const HAS_OUTPUT: &str = "any new file here, even one from dst, can change what a seed does; mount a subdirectory";

impl Converter<'_> {
    pub(super) fn files(&mut self) -> Table {
        let project = self.project;
        let service = self.service;
        let absolute = |directory: &str, path: &str| Path::new(directory).join(path).display().to_string();
        let mut files = Table::new();
        for mount in &service.volumes {
            self.add_findings("volumes.", &mount.other);
            let key = self.key(&format!("volumes ({})", mount.target));
            match self.entry(mount, key.clone()) {
                Ok(entry) => files.extend(entry.map(|entry| (absolute("/", &mount.target), entry.into()))),
                Err(why) => self.findings.refuse(key, why),
            }
        }
        for tmpfs in &service.tmpfs {
            self.findings.note(self.key("tmpfs"), IN_MEMORY);
            files.insert(tmpfs.split(':').next().unwrap_or_default().to_owned(), Table::new().into());
        }

        let secrets = service.secrets.iter().map(|grant| (grant, "secrets.", &project.secrets, "/run/secrets"));
        let configs = service.configs.iter().map(|grant| (grant, "configs.", &project.configs, "/"));
        for (grant, table, declared, directory) in secrets.chain(configs) {
            self.add_findings(table, &grant.other);
            let entry: Value = match declared.get(&grant.source) {
                Some(Contents { file: Some(file), .. }) if file.exists() => toml! { host = (host_path(file)) }.into(),
                Some(Contents { content: Some(text), .. }) => literal(text).into(),
                _ => {
                    self.findings
                        .refuse(format!("{table}{}", grant.source), "it needs an existing `file`, or `content`");
                    continue;
                }
            };
            files.insert(absolute(directory, grant.target.as_ref().unwrap_or(&grant.source)), entry);
        }
        files
    }

    /// The name of each shared volume, by its path.
    pub(super) fn shared_volumes(&self) -> Table {
        let shared = self.service.volumes.iter().filter(|mount| self.is_shared(mount));
        shared
            .filter_map(|mount| Some((mount.target.clone(), host_path(mount.source.as_ref()?.as_ref()).into())))
            .collect()
    }

    /// The entry for a mount, if it gets one. An error is the reason for a refusal.
    fn entry(&mut self, mount: &Mount, key: String) -> Result<Option<Table>, &'static str> {
        let mut read_only = self.service.volumes.iter().filter(|it| it.read_only && it.kind == "bind");
        if !mount.read_only && read_only.any(|outer| Path::new(&mount.target).starts_with(&outer.target)) {
            return Err("a writable mount cannot lie within a read-only one");
        }
        let source = Path::new(mount.source.as_deref().unwrap_or_default());
        match mount.kind.as_str() {
            "bind" if TIME_ZONE.map(Path::new).contains(&source) => {
                self.findings.note(key, "a run must not depend on the host's time zone");
                return Ok(None);
            }
            "bind" if source.parent().is_none() || OF_RUNNING_HOST.iter().any(|it| source.starts_with(it)) => {
                return Err("a node has no access to the host's daemons, devices or kernel");
            }
            // Services that share existing files, such as their source code, usually only read them.
            "bind" if has_contents(source) => {
                let mut entry = toml! { host = (host_path(source)) };
                if !mount.read_only {
                    entry.extend(toml! { writable = true });
                }
                if std::env::current_dir().is_ok_and(|here| here.starts_with(source)) {
                    self.findings.note(key.clone(), HAS_OUTPUT);
                }
                if self.is_shared(mount) {
                    self.findings.note(key, SHARED);
                }
                return Ok(Some(entry));
            }
            "bind" | "volume" if self.is_shared(mount) => self.findings.note(key, SHARED),
            "bind" => self.findings.note(key, "the host has no files there, so it becomes a new volume"),
            "volume" if mount.read_only => self.findings.note(key, "a volume is always writable"),
            "volume" => {}
            "tmpfs" => self.findings.note(key, IN_MEMORY),
            _ => return Err("only the types `bind`, `volume` and `tmpfs` are supported"),
        }
        Ok(Some(Table::new()))
    }

    /// Whether the source of a mount is mounted more than once, and can be written.
    fn is_shared(&self, mount: &Mount) -> bool {
        let mut count = 0_u64;
        let mut is_written = false;
        for service in self.project.services.values() {
            for other in service.volumes.iter().filter(|it| it.source.is_some() && it.source == mount.source) {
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
