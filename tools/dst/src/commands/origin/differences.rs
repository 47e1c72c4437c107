//! What has changed since a run was saved: before its replay, and after one that has turned out to be another run.

use std::path::PathBuf;

use owo_colors::OwoColorize;
use seedbed::Report;
use seedbed::host::image::{digest_of, image_named};
use seedbed::host::{Executables, HostFiles, Places};
use seedbed::scenario::{Draft, Replay};

use super::Origin;
use crate::catalog::inputs::changes::{self, Change, ChangeKind};
use crate::catalog::inputs::{self, Inputs};
use crate::catalog::saved::file::BUILD;
use crate::catalog::saved::{self, SavedRun, name};

/// The most changes that are listed. A new checkout has changed the time of every file.
const MAX_LISTED: usize = 5;

/// A line for each of the files of a scenario that has changed.
pub(super) fn changed_sources(run: &SavedRun, today: &Draft) -> Vec<String> {
    let source = today.source();
    let changed = saved::files_of(source).iter().filter(|file| !run.has_source(file));
    let mut lines = Vec::from_iter(changed.map(|file| format!("`{}` has other contents", file.path())));
    if source.text().is_empty() {
        lines = vec![format!("`{}` is missing", source.path())];
    } else if lines.is_empty() && today.system().is_none() {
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
    pub(super) fn announcement(&self) -> String {
        let copies = Executables::provided().copies;
        let mut changes = self.changed_sources();
        if copies.is_none() && changes.is_empty() {
            return String::new();
        }
        let of_files = copies.iter().flat_map(|copies| changed_files(&copies.files, &copies.places));
        changes.extend(of_files.filter(|it| it.kind != ChangeKind::TimeOfDirectory).map(|it| it.to_string()));
        let mut text = match &self.bundle {
            Some(bundle) => format!("using the inputs stored in `{}`", bundle.display()),
            None => "using the saved inputs of this run".to_owned(),
        };
        // The sources of a build are no inputs, so an edit of them is not among the changes.
        let is_built =
            copies.is_some() && self.subject.loaded.entry.description.executables.iter().any(|it| it.is_built());
        if is_built {
            text += ", with the build that it had";
        }
        text += if changes.is_empty() { "\n" } else { "; since then:\n" };
        text.extend(changes.iter().take(MAX_LISTED).map(|change| format!("  {change}\n")));
        if changes.len() > MAX_LISTED {
            text += &format!("  and {} more\n", changes.len() - MAX_LISTED);
        }
        if is_built || !changes.is_empty() {
            text += &format!("--current-build uses today's files; to test a fix: {}\n", self.command("retest"));
        }
        text
    }

    /// The first of the causes, and else of the effects, in which a replay is known to differ from the saved run.
    pub(super) fn first_difference(&self, report: &Report) -> String {
        let cause = self.other_planted().or_else(|| self.other_input()).or_else(|| self.other_build());
        let effect = self.stored.as_ref().filter(|run| run.replay.frozen.is_none()).and_then(|run| {
            let (then, now) = run.outline.iter().zip(saved::outline(report)).find(|(then, now)| *then != now)?;
            Some(format!("the saved run has `{then}`, and this one `{now}`"))
        });
        let known = Vec::from_iter(cause.into_iter().chain(effect));
        if !known.is_empty() {
            known.join("; ")
        } else if inputs::are_copies() {
            "the inputs are the saved ones, so the scenario or a variable of `pass_env` has changed".to_owned()
        } else {
            "the store does not have this run; the scenario, the code or a file of the host has changed".to_owned()
        }
    }

    fn other_planted(&self) -> Option<String> {
        let then = &self.stored.as_ref().map(|run| &run.replay).or(self.subject.loaded.saved_run())?.planted;
        let now = &self.subject.planted;
        (then != now).then(|| format!("the planted bugs were {then:?}, and are {now:?}"))
    }

    fn other_input(&self) -> Option<String> {
        if self.args.build.is_current
            && let Some(first) = self.changed_sources().into_iter().next()
        {
            return Some(first);
        }
        if inputs::are_copies() {
            return None;
        }
        let of_bundle = self.bundle.as_ref().and_then(|bundle| Inputs::read(bundle).ok());
        let saved = self.stored.as_ref().and_then(|run| run.inputs.as_ref()).or(of_bundle.as_ref());
        let changes = match saved {
            Some(inputs) => changed_files(&inputs.files, &inputs.places),
            None => {
                let hashes =
                    self.subject.loaded.inputs.iter().filter(|(name, _)| *name != BUILD && image_named(name).is_none());
                let read = hashes.map(|(path, hash)| (path.into(), hash.clone())).collect();
                changed_files(&HostFiles { read, ..HostFiles::default() }, &Places::current())
            }
        };
        self.other_executable(saved).or(changes.first().map(Change::to_string))
    }

    /// An image that was rebuilt, or a command that is now found elsewhere. The old files may well be unchanged.
    fn other_executable(&self, saved: Option<&Inputs>) -> Option<String> {
        let version = |path: &PathBuf| digest_of(path).unwrap_or_else(|| path.display().to_string());
        Executables::provided().paths.iter().find_map(|(name, path)| {
            let then = match saved {
                Some(inputs) => version(inputs.executables.get(name)?),
                None => image_named(name).and(self.subject.loaded.inputs.get(name))?.clone(),
            };
            let now = version(path);
            (then != now).then(|| format!("`{name}` was {then}, and is {now}"))
        })
    }

    fn other_build(&self) -> Option<String> {
        let then = self.stored.as_ref().map(|run| &run.build).or(self.subject.loaded.inputs.get(BUILD))?;
        let now = saved::this_build();
        (*then != now).then(|| format!("`dst` is another build, with its native systems (was {then}, is {now})"))
    }

    pub(super) fn describe_other_run(&self, record: &Replay, found: &str, difference: &str) -> String {
        let expected = name::recorded(record).unwrap_or_default();
        let title = "NOT THE SAME RUN".yellow().bold().to_string();
        let mut text = format!("{title}: expected the digest {expected}, found {found}\n  {difference}\n");
        text += &format!("  one run does not show that a bug is fixed; a search does: {}\n", self.command("retest"));
        text
    }
}
