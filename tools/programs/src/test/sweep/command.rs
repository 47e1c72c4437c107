//! Any command as one test, which passes if its exit code is 0.

use std::collections::BTreeMap;
use std::env;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use program_systems::program::{Executable, files_of, interpreter_of};
use program_systems::test::runner::Runner;
use seedbed_tools::seam::{BadInput, text};
use toolchains::build::scratch_directory;

use super::go::WRITABLE;
use super::output::Simulator;
use super::suite::{Case, Framework, ListedTest, Settings, Suite};
use crate::test::expectations::TestExpectations;

/// The longest chain of scripts that Linux executes. The limit also ends a cycle.
const MAX_INTERPRETERS: usize = 5;

/// A command with its arguments.
pub(crate) struct TestCommand {
    pub words: Vec<String>,
}

impl TestCommand {
    /// Returns the lines that the command prints in the simulator.
    ///
    /// # Errors
    ///
    /// If it cannot be simulated.
    pub(crate) fn output(&self, settings: &Settings, simulator: Simulator<'_>) -> Result<Vec<String>> {
        let suite = self.suite(settings)?;
        let case = Case::new(self, settings, &suite, &[]);
        case.build(simulator.registry)?;
        Ok(simulator.output(case)?.0)
    }

    /// The suite whose only test is the command. It has no directory for scenarios yet.
    fn suite(&self, settings: &Settings) -> Result<Suite> {
        let directory = &settings.directory;
        let path = settings.secret_env.get("PATH").or(settings.env.get("PATH"));
        let searched: Vec<PathBuf> = path.into_iter().flat_map(env::split_paths).collect();
        let program = find(&self.words[0], directory, &searched)?;
        check_loadable(&program)?;
        let name = self.words.iter().map(|word| text::quoted(word)).collect::<Vec<_>>().join(" ");

        // The command sees the directories in PATH, its own installation and that of its interpreter, and the project.
        let project = directory.ancestors().find(|it| it.join(".git").exists() || it.join("go.mod").exists());
        let interpreter_of = |file: &PathBuf| interpreter(&interpreter_of(file), directory, &searched);
        let executed = std::iter::successors(Some(program.clone()), interpreter_of);
        let executed = Vec::from_iter(executed.take(MAX_INTERPRETERS + 1));
        let linked = executed.iter().filter_map(|file| file.canonicalize().ok());
        let installed = linked.chain(executed.clone()).flat_map(|file| files_of(&file));
        let candidates = searched.into_iter().chain(installed).chain(project.map(Path::to_owned));
        let own = candidates.filter(|it| {
            let is_below_root = it.is_absolute() && it.parent().is_some();
            // Every test sees `/usr` anyway.
            is_below_root && it.canonicalize().is_ok_and(|real| !real.starts_with("/usr"))
        });

        Ok(Suite {
            is_plain_build: false,
            built_as: None,
            name: program.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            runner: Runner::Command,
            flags: Vec::new(),
            directory: directory.clone(),
            expectations: TestExpectations::load(directory)?,
            env: BTreeMap::from([("PWD".to_owned(), directory.display().to_string())]),
            secret_env: BTreeMap::new(),
            overlays: own.collect(),
            helpers: Vec::new(),
            scenarios: PathBuf::new(),
            tests: vec![ListedTest { name, left_out: None }],
            filtered_out: 0,
        })
    }
}

impl Framework for TestCommand {
    fn suites(&self, settings: &Settings, _: Simulator<'_>) -> Result<Vec<Suite>> {
        // A mistake in the command must not leave a directory behind.
        let suite = self.suite(settings)?;
        let scratch = scratch_directory(&settings.directory);
        Ok(vec![Suite { scenarios: scratch.map_err(|error| BadInput::error(error.to_string(), WRITABLE))?, ..suite }])
    }

    fn args(&self, _: &[String]) -> Vec<String> {
        self.words.clone()
    }

    fn host_command(&self, _: &Suite, _: &[String]) -> Vec<String> {
        self.words.clone()
    }
}

/// The file that a shell would execute.
fn find(command: &str, directory: &Path, searched: &[PathBuf]) -> Result<PathBuf> {
    let is_executable =
        |file: &PathBuf| file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    let places = if command.contains('/') { &[directory.to_owned()] } else { searched };
    let found = places.iter().map(|place| place.join(command).components().collect()).find(is_executable);
    found.ok_or_else(|| {
        let title = format!("expected a command after `--`, found `{command}`, which is not an executable file");
        BadInput::error(title, "specify a command in PATH, or a path such as `./run-tests`")
    })
}

/// The file that a `#!` line names, if it exists. For `#!/usr/bin/env NAME`, that is the command which `env` finds.
fn interpreter(line: &[String], directory: &Path, searched: &[PathBuf]) -> Option<PathBuf> {
    let command = match line {
        [env, words] if env.ends_with("/env") => {
            words.split_whitespace().find(|word| !word.starts_with('-') && !word.contains('='))?
        }
        _ => line.first()?,
    };
    find(command, directory, searched).ok()
}

/// Fails if a binary cannot run in the simulator. Without this check, the shell that starts the binary would
/// mistake it for a script.
fn check_loadable(program: &Path) -> Result<()> {
    let mut magic = [0; 4];
    if File::open(program).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"\x7fELF" {
        let executable = Executable::installed(program).named(&program.to_string_lossy());
        executable.prepare().map_err(|error| BadInput::error("the command cannot be simulated", error.to_string()))?;
    }
    Ok(())
}
