//! Tells the user what has changed since a run was saved.
//!
//! Before a replay, [`Origin::announcement`] lists the files that differ from the saved copies which the replay uses.
//! If the replay then has another digest, [`Origin::first_difference`] looks for the cause in the planted bugs, the
//! scenario, the files of the host and the build of `dst`.
//!
//! What can be compared depends on where the run was saved. The store has its scenario and its *inputs*, which are the
//! files of the host that it has read. A bundle has the inputs. A file alone has only their hashes, in its table
//! `[inputs]`.

use std::path::{Path, PathBuf};

use owo_colors::OwoColorize;
use seedbed::Report;
use seedbed::host::image::{digest_of, image_named};
use seedbed::host::{Executables, HostFiles, Places};
use seedbed::scenario::{Draft, Replay};

use super::Origin;
use crate::base::command_line::CommandLine;
use crate::base::lines::Lines;
use crate::catalog::inputs::changes::{self, Change, ChangeKind};
use crate::catalog::inputs::{self, Inputs};
use crate::catalog::saved::file::{BUILD, VERSION};
use crate::catalog::saved::{self, SavedRun, name, store};

/// A line for each of the files of a scenario that has changed.
pub(super) fn changed_sources(run: &SavedRun, today: &Draft) -> Vec<String> {
    let source = today.source();
    // A file that cannot be read gives an empty draft.
    if source.text().is_empty() {
        return vec![format!("`{}` is missing", source.path())];
    }

    let changed = saved::files_of(source).iter().filter(|file| !run.has_source(file));
    let mut lines = Vec::from_iter(changed.map(|file| format!("`{}` has other contents", file.path())));
    // If no text has changed, and the draft still lacks its system, a base or an included file could not be read.
    if lines.is_empty() && today.system().is_none() {
        lines.push(format!("a file that `{}` names is missing", source.path()));
    }
    lines
}

fn changed_files(files: &HostFiles, then: &Places) -> Vec<Change> {
    // The command may run in another directory, or the project may have moved.
    let project = if then.project.is_dir() { then.project.clone() } else { Places::current().project };
    changes::since(files, &project)
}

impl Origin<'_> {
    fn changed_sources(&self) -> Vec<String> {
        self.stored.as_ref().map_or(Vec::new(), |run| changed_sources(run, &self.today))
    }

    /// Says that saved inputs are used, and which of them have changed since. It is empty if today's are used.
    pub(super) fn announcement(&self) -> Lines {
        let copies = Executables::provided().copies;
        let mut changes = self.changed_sources();
        if copies.is_none() && changes.is_empty() {
            return Lines::default();
        }
        if let Some(copies) = &copies {
            for change in changed_files(&copies.files, &copies.places) {
                if change.kind != ChangeKind::TimeOfDirectory {
                    changes.push(change.to_string());
                }
            }
        }

        let mut text = Lines::from(match &self.bundle {
            Some(bundle) => format!("using the inputs stored in `{}`", bundle.display()),
            None => "using the saved inputs of this run".to_owned(),
        });
        // If `dst` builds a program, only the executable was saved. An edit of its source code is then not among the
        // changes, so the user must be told that the old build runs.
        let executables = &self.subject.loaded.entry.description.executables;
        let is_built = copies.is_some() && executables.iter().any(|executable| executable.is_built());
        if is_built {
            text += ", with the build that it had";
        }

        text += if changes.is_empty() { "\n" } else { "; since then:\n" };
        text += &changes::list(&changes);
        if is_built || !changes.is_empty() {
            text +=
                Lines::from("--current-build uses the current files; to test a fix: ") + self.command("retest") + "\n";
        }
        text
    }

    /// Explains why a replay is not the saved run: with the first known cause, and the first point at which the runs
    /// differ.
    pub(super) fn first_difference(&self, report: &Report) -> String {
        let cause = self
            .describe_changed_planted()
            .or_else(|| self.describe_changed_version())
            .or_else(|| self.describe_changed_input())
            .or_else(|| self.describe_changed_build());
        let mut known = Vec::from_iter(cause);
        known.extend(self.describe_changed_outline(report));
        if !known.is_empty() {
            known.join("; ")
        } else if inputs::are_copies() {
            "the inputs are the saved ones, so the scenario or an environment variable that it names has changed"
                .to_owned()
        } else if self.stored.is_some() && self.subject.task().is_native() {
            "the scenario and the build are the saved ones, so the code depends on an environment variable, on heap \
             addresses, or on whether its logs are recorded"
                .to_owned()
        } else {
            "this run has no saved inputs; the scenario, the code, a host file or Seedbed itself has changed".to_owned()
        }
    }

    /// Describes the first draw or fault that differs. A frozen run has no draws to compare.
    fn describe_changed_outline(&self, report: &Report) -> Option<String> {
        let run = self.stored.as_ref()?;
        if run.replay.frozen.is_some() {
            return None;
        }
        let (then, now) = run.outline.iter().zip(saved::outline(report)).find(|(then, now)| *then != now)?;
        Some(format!("the saved run has `{then}`, and this one `{now}`"))
    }

    fn describe_changed_planted(&self) -> Option<String> {
        let record = match &self.stored {
            Some(run) => &run.replay,
            None => self.subject.loaded.saved_run()?,
        };
        let then = &record.planted;
        let now = &self.subject.planted;
        (then != now).then(|| format!("the planted bugs were {then:?}, and are {now:?}"))
    }

    /// Describes the first changed file that the replay has used, whether of the scenario or of the host.
    fn describe_changed_input(&self) -> Option<String> {
        // A changed file can be the cause only if the replay has used it, and not a saved copy.
        if self.args.build.is_current
            && let Some(first) = self.changed_sources().into_iter().next()
        {
            return Some(first);
        }
        if let Some(copies) = Executables::provided().copies {
            let is_other = |(path, file): &(&PathBuf, &PathBuf)| {
                copies.files.read.get(*path).is_some_and(|hash| !inputs::is_intact(file, hash))
            };
            let (_, file) = copies.substitutes.iter().find(is_other)?;
            return Some(format!("`{}` has other contents", file.display()));
        }

        let in_store = self.stored.as_ref().and_then(|run| run.inputs.as_ref());
        let in_bundle = self.bundle.as_ref().and_then(|bundle| Inputs::read(bundle).ok());
        let saved = in_store.or(in_bundle.as_ref());
        let changes = match saved {
            Some(inputs) => changed_files(&inputs.files, &inputs.places),
            None => changed_files(&self.files_in_inputs_table(), &Places::current()),
        };
        self.describe_changed_executable(saved).or(changes.first().map(Change::to_string))
    }

    /// The files whose hashes the scenario has in `[inputs]`. Without saved inputs, only these can be compared.
    fn files_in_inputs_table(&self) -> HostFiles {
        let mut files = HostFiles::default();
        for (name, hash) in &self.subject.loaded.inputs {
            let is_path = name != BUILD && image_named(name).is_none();
            if is_path {
                files.read.insert(name.into(), hash.clone());
            }
        }
        files
    }

    /// Describes an image that was rebuilt, or a command that is now found elsewhere. The old files may well be
    /// unchanged.
    fn describe_changed_executable(&self, saved: Option<&Inputs>) -> Option<String> {
        for (name, path) in &Executables::provided().paths {
            let then = match saved {
                Some(inputs) => inputs.executables.get(name).map(|path| executable_version(path)),
                // The table `[inputs]` has the digests of images, but not the paths of commands.
                None if image_named(name).is_some() => self.subject.loaded.inputs.get(name).cloned(),
                None => None,
            };
            let now = executable_version(path);
            if let Some(then) = then
                && then != now
            {
                return Some(format!("`{name}` was {then}, and is {now}"));
            }
        }
        None
    }

    fn describe_changed_version(&self) -> Option<String> {
        let then = self.subject.loaded.saved_run()?.version.as_deref()?;
        (then != VERSION).then(|| format!("the digest holds for Seedbed {then}, and this is {VERSION}"))
    }

    fn describe_changed_build(&self) -> Option<String> {
        let then = match &self.stored {
            Some(run) => &run.build,
            None => self.subject.loaded.inputs.get(BUILD)?,
        };
        let now = saved::this_build();
        (*then != now).then(|| format!("`dst` is another build, with its native systems (was {then}, is {now})"))
    }

    /// The message for a replay whose digest is `found`, and not the recorded one.
    pub(super) fn describe_other_run(&self, record: &Replay, found: &str, difference: &str) -> Lines {
        let expected = name::recorded(record).unwrap_or_default();
        let title = "NOT THE SAME RUN".yellow().bold().to_string();
        let mut text = Lines::from(format!("{title}: expected the digest {expected}, found {found}\n  {difference}\n"));
        if let Some(command) = self.replay_with_saved_executable() {
            text += "  the executable that made the run is saved, and can also shrink and explain it:\n";
            text += Lines::from("    ") + command + "\n";
        }
        text + "  one run does not show that a bug is fixed; a search does: " + self.command("retest") + "\n"
    }

    /// The command that repeats a native run with the code that it had, if that is another build and is in the store.
    fn replay_with_saved_executable(&self) -> Option<CommandLine> {
        let run = self.stored.as_ref()?;
        let copy = store::copy_of(run.executable.as_ref().filter(|it| !it.is_running())?)?;
        let command = CommandLine::new("replay", &self.args.scenario).of_program(&copy);
        // The file of a saved run has its own seed and planted bugs.
        let Some(name) = &self.args.seed else { return Some(command) };
        Some(command.word(name).planted(&run.replay.planted))
    }
}

/// The digest of an image, or the path of any other executable.
fn executable_version(path: &Path) -> String {
    digest_of(path).unwrap_or_else(|| path.display().to_string())
}
