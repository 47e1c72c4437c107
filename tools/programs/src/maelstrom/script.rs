//! Guesses the mounts and environment variables that a node needs if it is a script.
//!
//! Under Maelstrom a node sees all files of the host, so its command line names none. A simulated node sees only what
//! its scenario mounts, which must therefore include the script's project and its interpreter.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use program_systems::program::files_of;

/// Where the interpreters of a distribution have their libraries and settings.
const LIBRARIES: [&str; 4] = ["/usr/lib", "/usr/share", "/usr/local/lib", "/var/lib/gems"];

/// The directories whose commands every program can run.
const COMMANDS: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// The variables by which the user selects interpreters.
pub(super) struct Host {
    path: Vec<PathBuf>,
    java_home: Option<PathBuf>,
}

/// The keys `mounts` and `env` of a node.
#[derive(Debug, Default)]
pub(super) struct Needs {
    pub mounts: Vec<String>,
    pub env: BTreeMap<&'static str, String>,
}

impl Host {
    pub(super) fn current() -> Host {
        let path = env::split_paths(&env::var_os("PATH").unwrap_or_default()).filter(|it| it.is_absolute()).collect();
        Host { path, java_home: env::var_os("JAVA_HOME").and_then(|home| fs::canonicalize(home).ok()) }
    }

    /// Determines the needs of a node's command. A script needs its own project, and the installation of each command
    /// that it names. A binary needs nothing.
    pub(super) fn needs(&self, command: &str) -> Needs {
        let script = if command.contains('/') { Some(command.into()) } else { self.find(command) };
        let Some(script) = script.and_then(|script| script.canonicalize().ok()) else { return Needs::default() };
        let Some(text) = launching_text(&script) else { return Needs::default() };

        // The script is not parsed. Any word counts that is a command in PATH, or the absolute path of some code.
        let words: BTreeSet<_> = text.split(|c: char| !c.is_alphanumeric() && !"/._-+@".contains(c)).collect();
        let commands: Vec<_> = words.iter().filter_map(|word| self.find(word)).collect();
        let named = words.iter().map(PathBuf::from).filter(|path| path.is_absolute() && is_code(path));
        let files: Vec<_> = commands.iter().cloned().chain(named).chain([script]).collect();
        let java_home = if words.contains("JAVA_HOME") { self.java_home.clone() } else { None };

        // For a symbolic link, the projects of both the link and its target are mounted.
        let targets = files.iter().filter_map(|file| file.canonicalize().ok());
        let projects = targets.chain(files.clone()).flat_map(|file| project_of(&file));
        let mounts = outermost(projects.chain(java_home.clone()).chain(LIBRARIES.map(PathBuf::from)).collect());

        let mut env = BTreeMap::new();
        if let Some(path) = self.path_for(&commands) {
            env.insert("PATH", path);
        }
        if let Some(home) = java_home {
            env.insert("JAVA_HOME", home.display().to_string());
        }
        Needs { mounts, env }
    }

    /// The command that the user's shell would run for a bare name.
    fn find(&self, name: &str) -> Option<PathBuf> {
        if name.contains('/') {
            return None;
        }
        self.path.iter().map(|directory| directory.join(name)).find(|file| is_code(file))
    }

    /// A PATH in which the node finds these commands, in the order of the user's PATH. Returns `None` if they are all
    /// in the standard directories.
    fn path_for(&self, commands: &[PathBuf]) -> Option<String> {
        let in_order = self.path.iter().flat_map(|entry| commands.iter().filter(move |it| it.parent() == Some(entry)));
        let others = in_order.filter_map(|command| directory_of(command)).filter(|it| !is_standard(it));
        let mut path: Vec<_> = others.map(|it| it.display().to_string()).collect();
        path.dedup();
        (!path.is_empty()).then(|| format!("{}:{}", path.join(":"), COMMANDS.join(":")))
    }
}

/// The part of a script that may name commands: its first line, and for a shell all lines but comments. Returns
/// `None` if the file is not a script.
fn launching_text(script: &Path) -> Option<String> {
    let mut magic = [0; 2];
    File::open(script).ok()?.read_exact(&mut magic).ok()?;
    if magic != *b"#!" {
        return None;
    }

    // An executable archive is a script with binary data at its end, so only the text before that data is used.
    let bytes = fs::read(script).ok()?;
    let mut lines = bytes.utf8_chunks().next()?.valid().lines();
    let first = lines.next()?;
    let is_shell = first.split_whitespace().any(|word| word.ends_with("sh"));
    let rest = lines.filter(|line| is_shell && !line.trim_start().starts_with('#'));
    Some([first].into_iter().chain(rest).collect::<Vec<_>>().join("\n"))
}

/// Whether a file is an executable or an archive of Java. Any other file may be one that the node wants to write.
fn is_code(path: &Path) -> bool {
    let is_archive = path.extension().is_some_and(|extension| extension == "jar");
    path.metadata().is_ok_and(|file| file.is_file() && (is_archive || file.permissions().mode() & 0o111 != 0))
}

fn is_standard(directory: &Path) -> bool {
    COMMANDS.iter().any(|standard| directory == Path::new(standard))
}

/// Where the node should find a command. A runtime looks for its libraries beside its executable, and a mount hides
/// symbolic links, so they are followed here. Only a virtual environment of Python is meant to be found by the link.
fn directory_of(command: &Path) -> Option<PathBuf> {
    let own = command.parent()?;
    let real = command.canonicalize().ok()?.with_file_name(command.file_name()?);
    let follows = real.exists() && !own.with_file_name("pyvenv.cfg").exists();
    Some(if follows { real.parent()? } else { own }.to_owned())
}

/// All that belongs to a file: its Git work tree, its installation, or else its own directory. Every node sees `/usr`.
fn project_of(file: &Path) -> Vec<PathBuf> {
    let Some(directory) = file.parent().filter(|it| !is_standard(it) && !it.starts_with("/usr")) else {
        return Vec::new();
    };
    // The root directory is never chosen, because on a node it is the node's own disk.
    let work_tree = directory.ancestors().find(|it| it.join(".git").exists() && it.parent().is_some());
    work_tree.map_or_else(|| files_of(file), |tree| vec![tree.to_owned()])
}

/// The paths that exist, and are not within another.
fn outermost(all: BTreeSet<PathBuf>) -> Vec<String> {
    let is_needed = |path: &&PathBuf| path.exists() && !path.ancestors().skip(1).any(|outer| all.contains(outer));
    all.iter().filter(is_needed).map(|path| path.display().to_string()).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// The mounts other than [`LIBRARIES`] and the variables of `app/scripts/run`, on a host whose files are in `ROOT`.
    fn needs(script: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        let name = root.to_str().unwrap();
        let files =
            "app/scripts/run app/.git jdk/bin/java other/bin/java python/bin/python3 jars/a.jar venv/pyvenv.cfg";
        for file in files.split(' ').map(|file| root.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, script.replace("ROOT", name)).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        }
        for (link, target) in [("links/java", "jdk/bin/java"), ("venv/bin/python3", "python/bin/python3")] {
            fs::create_dir_all(root.join(link).parent().unwrap()).unwrap();
            symlink(root.join(target), root.join(link)).unwrap();
        }
        let path = ["venv/bin", "links", "other/bin", "/bin"].map(|entry| root.join(entry)).to_vec();
        let needs = Host { path, java_home: Some(root.join("other")) }.needs(&format!("{name}/app/scripts/run"));
        let mounts = needs.mounts.into_iter().filter(|mount| !LIBRARIES.contains(&mount.as_str()));
        let all: Vec<_> = mounts.chain(needs.env.iter().map(|(name, value)| format!("{name}={value}"))).collect();
        all.join(" ").replace(&format!("{name}/"), "").replace(&COMMANDS.join(":"), "...")
    }

    #[test]
    fn a_script_gets_its_project_and_what_it_names() {
        assert_eq!(needs("java"), "");
        assert_eq!(needs("#!/bin/sh\n# java\ncat >ROOT/log"), "app");
        assert_eq!(needs("#!/bin/sh\nexec java -cp ROOT/jars/a.jar:. Main"), "app jars jdk/bin links PATH=jdk/bin:...");
        assert_eq!(needs("#!/bin/sh\nROOT/other/bin/java"), "app other/bin");
        assert_eq!(needs("#!/bin/sh\n\"$JAVA_HOME\"/bin/java"), "app other JAVA_HOME=other");
        assert_eq!(needs("#!/usr/bin/env python3\njava = 1"), "app python/bin venv PATH=venv/bin:...");
    }
}
