//! A directory in which a test writes files and runs commands.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::{NamedTempFile, TempDir};

use crate::ended::{Ended, run};

/// A directory, the `dst` that runs in it, and the environment of its commands.
///
/// Each method panics if a file operation fails or a command does not start.
pub struct Project {
    directory: Directory,
    dst: PathBuf,
    /// The changes to the environment of the test, in order. `None` removes a variable.
    env: Vec<(&'static str, Option<OsString>)>,
    inherits_stderr: bool,
}

enum Directory {
    /// It is deleted with the project.
    Temporary(TempDir),
    Existing(PathBuf),
}

impl Project {
    /// An empty temporary directory for this executable of `dst`.
    pub fn new(dst: impl Into<PathBuf>) -> Project {
        Project::of(Directory::Temporary(tempfile::tempdir().unwrap()), dst.into())
    }

    /// The same in a directory that exists, such as the root of the repository.
    pub fn at(directory: impl Into<PathBuf>, dst: impl Into<PathBuf>) -> Project {
        Project::of(Directory::Existing(directory.into()), dst.into())
    }

    fn of(directory: Directory, dst: PathBuf) -> Project {
        Project { directory, dst, env: Vec::new(), inherits_stderr: false }.with_env("DST_STORE", crate::store())
    }

    /// Sets a variable for all commands.
    pub fn with_env(mut self, name: &'static str, value: impl Into<OsString>) -> Project {
        self.env.push((name, Some(value.into())));
        self
    }

    /// Removes a variable for all commands.
    pub fn without_env(mut self, name: &'static str) -> Project {
        self.env.push((name, None));
        self
    }

    /// Passes the standard error of all commands on to that of the test, so that a long sweep shows its progress.
    /// [`Ended::err`] is then empty.
    pub fn with_inherited_stderr(mut self) -> Project {
        self.inherits_stderr = true;
        self
    }

    /// The absolute path of the directory.
    pub fn directory(&self) -> &Path {
        match &self.directory {
            Directory::Temporary(directory) => directory.path(),
            Directory::Existing(directory) => directory,
        }
    }

    /// The absolute path of a file in the directory.
    pub fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        self.directory().join(file)
    }

    /// Reads a text file.
    #[track_caller]
    pub fn read(&self, file: impl AsRef<Path>) -> String {
        let path = self.path(file);
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    /// Writes a file, and creates the directories above it.
    #[track_caller]
    pub fn write(&self, file: impl AsRef<Path>, contents: impl AsRef<[u8]>) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
    }

    /// The same for a file that will be executed.
    #[track_caller]
    pub fn write_executable(&self, file: impl AsRef<Path>, contents: impl AsRef<[u8]>) {
        // Another process makes the file. If this one had it open for writing while a parallel test forks, the child
        // would inherit the descriptor, and executing the file would fail with ETXTBSY.
        let original = NamedTempFile::new().unwrap();
        fs::write(&original, contents).unwrap();
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        run(Command::new("install").arg(original.path()).arg(path)).expect_success();
    }

    /// Replaces each occurrence of `old` in a file, which must have one.
    #[track_caller]
    pub fn edit(&self, file: impl AsRef<Path>, old: &str, new: &str) {
        let text = self.read(&file);
        crate::assert_has(&text, &[old]);
        self.write(file, text.replace(old, new));
    }

    /// Runs `dst` with the words of a line as its arguments, as in `sweep s.toml --seeds 7`.
    #[track_caller]
    pub fn dst(&self, line: &str) -> Ended {
        run(&mut self.command(line))
    }

    /// The same command, for a test that changes it or starts it in the background. It has no standard input.
    pub fn command(&self, line: &str) -> Command {
        self.command_of(&self.dst, line)
    }

    /// The same for another program, with the directory and the environment of the project.
    pub fn command_of(&self, program: impl AsRef<OsStr>, line: &str) -> Command {
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).current_dir(self.directory()).stdin(Stdio::null());
        if self.inherits_stderr {
            command.stderr(Stdio::inherit());
        }
        for (name, value) in &self.env {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command
    }

    /// Runs a shell script, which must succeed.
    #[track_caller]
    pub fn shell(&self, script: &str) -> Ended {
        run(self.command_of("sh", "-ec").arg(script)).expect_success()
    }
}
