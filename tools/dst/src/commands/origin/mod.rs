//! Resolves the run that a command names. All commands accept the same forms:
//!
//! | arguments | scenario and inputs | the run must have |
//! |---|---|---|
//! | `SCENARIO SEED` | today's | |
//! | `SCENARIO SEED@DIGEST` | those in the store, or else today's | that digest |
//! | the file of a saved run | those in the store, or else today's | the digest in the file |
//! | a bundle, or a file in it | those in the bundle | the digest in the file |
//!
//! The *inputs* are the files of the host that the programs of a run have read. The *store* is the user's cache of
//! reported runs with copies of their inputs, and a *bundle* is a directory with one such run. With `--current-build`,
//! today's files are used in all forms.
//!
//! `differences` says what has changed since the run was saved, and `logs` gives a test another `RUST_LOG`.

mod differences;
mod logs;

use std::cell::Cell;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;
use seedbed::fs::FileSystem;
use seedbed::host::{Executables, Fallback};
use seedbed::scenario::{Draft, Replay, ScenarioFile, Source};

use crate::analysis::failing::FailingRun;
use crate::base::command_line::{CommandLine, DST};
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::lines::Lines;
use crate::base::output::Destination;
use crate::base::{files, text};
use crate::catalog::inputs::{self, Inputs};
use crate::catalog::presets::presets;
use crate::catalog::registry::Registry;
use crate::catalog::saved::name::{self, RunName};
use crate::catalog::saved::store::{self, Key};
use crate::catalog::saved::{self, SavedRun, Variant};
use crate::catalog::scenarios::{self, Loaded};
use crate::catalog::{executables, programs};
use crate::commands::console::Console;
use crate::commands::flags::RunArgs;
use crate::exec::batch::Batch;
use crate::exec::recording::Recording;
use crate::exec::subject::RunSubject;
use crate::exec::worker::task::Task;
use crate::report::bundle::SCENARIO;

/// The run that a command names.
///
/// Resolving it selects the inputs for all later runs of this process, so only the latest `Origin` can be run.
pub(crate) struct Origin<'a> {
    pub subject: RunSubject<'a>,
    pub seed: u64,
    /// What is recorded of the run, unless it was named by a bare seed.
    pub record: Option<Replay>,
    /// The run as the store has it.
    pub stored: Option<SavedRun>,
    /// The directory of the bundle whose copies of the inputs belong to the run.
    bundle: Option<PathBuf>,
    /// Today's text of the scenario.
    today: Draft,
    args: RunArgs,
    /// Whether a replay has turned out to be another run, or could not be compared. [`Origin::compare`] sets it, and
    /// [`Origin::exit`] reads it.
    is_other_run: Cell<bool>,
    /// Whether the planted bugs of the saved run are disabled.
    differs_on_purpose: bool,
    /// The value of `RUST_LOG` that has replaced the saved one.
    new_rust_log: Option<String>,
}

impl<'a> Origin<'a> {
    /// Loads the run, chooses its inputs, and says which of them have changed since.
    ///
    /// # Errors
    ///
    /// If the input is missing, is invalid, or names no run, or the programs cannot be prepared.
    pub(crate) fn resolve(args: &RunArgs, registry: &'a Registry<'_>, console: &Console) -> Result<Origin<'a>> {
        let origin = Origin::load(args, registry, console)?;
        origin.note_ignored_rust_log(console);
        Ok(origin)
    }

    fn load(args: &RunArgs, registry: &'a Registry<'_>, console: &Console) -> Result<Origin<'a>> {
        let path = file_to_load(&args.scenario)?;
        let today = scenarios::draft(&path);
        let stored = find_in_store(args, &path, &today, console)?;
        let bundle = if stored.is_none() { enclosing_bundle(&path) } else { None };
        if let Some(bundle) = &bundle {
            // The scenario is loaded only after the inputs, whose form depends on its format.
            saved::file::check_format(&bundle.join(SCENARIO))?;
            Inputs::check_format(bundle)?;
        }
        if bundle.is_some() || stored.as_ref().is_some_and(|run| run.inputs.is_some()) {
            // Only runs of programs have inputs. If this `dst` cannot run programs, one that can may take over here.
            programs::prefer("this run")?;
        }

        // Select the inputs before the scenario is loaded, because loading checks that its commands exist.
        inputs::forget();
        let is_current = args.build.is_current;
        if !is_current {
            provide_inputs(stored.as_ref(), bundle.as_deref(), console)?;
        }

        // If the scenario has changed, its saved text is loaded. With --current-build that happens only if the file is
        // gone, as the scenarios of `dst test` are after `cargo clean`.
        let prefers_saved_text = !is_current || !path.exists();
        let draft = match &stored {
            Some(run) if prefers_saved_text && !differences::changed_sources(run, &today).is_empty() => {
                &Draft::new(Source::new(&path.to_string_lossy(), &run.scenario))
            }
            _ => &today,
        };
        let loaded = scenarios::load_draft(draft, registry).map_err(BadScenarios::from)?;
        registry.check_planted(&args.planted.names)?;
        let (seed, planted) = seed_and_planted(args, &loaded)?;
        executables::prepare([loaded.entry.system], console)?;

        let record = record_of(args, &loaded, stored.as_ref());
        let origin = Origin {
            subject: RunSubject { loaded, planted },
            seed,
            record,
            stored,
            bundle,
            today,
            args: args.clone(),
            is_other_run: Cell::new(false),
            differs_on_purpose: false,
            new_rust_log: None,
        };
        if !is_current {
            console.say(origin.announcement());
        }
        Ok(origin)
    }

    /// Disables the planted bugs of the run. If it had any, a replay is another run on purpose, and is not compared.
    ///
    /// # Errors
    ///
    /// If a frozen run was edited so that it cannot be written again.
    pub(crate) fn without_planted(self) -> Result<Origin<'a>> {
        let RunSubject { mut loaded, planted } = self.subject;
        let was_saved_with_bugs = self.record.as_ref().is_some_and(|record| !record.planted.is_empty());

        // A frozen scenario enables its bugs itself.
        if loaded.frozen().is_some() && !planted.is_empty() {
            let path = loaded.scenario.path();
            let mut file = ScenarioFile::read(path, loaded.scenario.source()).map_err(BadScenarios::from)?;
            if let Some(replay) = &mut file.replay {
                replay.planted.clear();
            }
            let draft = Draft::new(Source::new(path, &file.to_string()));
            loaded = scenarios::load_derived(&draft, loaded).map_err(BadScenarios::from)?;
        }

        let subject = RunSubject { loaded, planted: Vec::new() };
        Ok(Origin { subject, differs_on_purpose: was_saved_with_bugs, ..self })
    }

    /// Makes later runs use the saved inputs, and returns whether there are any.
    ///
    /// # Errors
    ///
    /// If the bundle is damaged.
    pub(crate) fn provide_saved_inputs(&self, console: &Console) -> Result<bool> {
        provide_inputs(self.stored.as_ref(), self.bundle.as_deref(), console)
    }

    /// Calls `work` with a batch that runs the code in which the bug was found. Returns `None` if that is not available.
    /// `planted` are the bugs that are on today.
    ///
    /// The saved inputs replace the executables of this whole process meanwhile, and today's are restored afterwards.
    ///
    /// # Errors
    ///
    /// If the bundle is damaged.
    pub(crate) fn with_old_code<T>(
        &self,
        planted: &[String],
        batch: &Batch,
        console: &Console,
        work: impl FnOnce(&Batch) -> T,
    ) -> Result<Option<T>> {
        if self.stored.as_ref().is_some_and(|run| run.has_passed) {
            return Ok(None);
        }
        let executables = Executables::provided();
        // The old code is available if its programs or its executable were saved, if it is a native system of this very
        // build, or if it differs only by a planted bug.
        let is_same_native =
            self.stored.as_ref().is_some_and(|run| run.inputs.is_none() && run.build == saved::this_build());
        let was_planted = self.record.iter().flat_map(|bug| &bug.planted).any(|name| !planted.contains(name));
        let has_saved_inputs = self.provide_saved_inputs(console)?;
        let of_old_build = self.old_executable().map(|executable| batch.with_executable(executable));
        if !has_saved_inputs && of_old_build.is_none() && !is_same_native && !was_planted {
            return Ok(None);
        }
        let result = work(of_old_build.as_ref().unwrap_or(batch));
        executables.provide();
        Ok(Some(result))
    }

    /// The saved `dst` with which a native run has failed, if it is another build that can make runs for this one.
    fn old_executable(&self) -> Option<PathBuf> {
        let executable = self.stored.as_ref()?.executable.as_ref()?;
        if executable.is_running() || !executable.can_be_worker() {
            return None;
        }
        store::copy_of(executable)
    }

    /// The text of the scenario in which the failure was found, as it was then.
    pub(crate) fn original_text(&self) -> Option<String> {
        if let Some(run) = &self.stored {
            return run.original_text().map(str::to_owned);
        }
        // The bundle of a native run has no inputs, so only the argument names it.
        let directory = self.bundle.as_ref().unwrap_or(&self.args.scenario);
        files::read_text(&directory.join(SCENARIO)).ok()
    }

    /// The command that applies a subcommand to this run.
    pub(crate) fn command(&self, subcommand: &str) -> CommandLine {
        let RunArgs { scenario, seed, planted, build } = &self.args;
        let build = (build.is_current && subcommand != "retest").then_some("--current-build");
        self.with_rust_log(CommandLine::new(subcommand, scenario).words(seed).planted(&planted.names).words(build))
    }

    /// Compares a replay with the run that was named. If their digests differ, tells the user, and returns the first
    /// known difference. Nothing is compared for a bare seed, or for a replay that was stopped and so has no digest.
    pub(crate) fn compare(&self, report: &Report, console: &Console) -> Option<String> {
        let record = self.record.as_ref().filter(|_| !self.differs_on_purpose)?;
        if let Some(value) = &self.new_rust_log {
            return self.compare_failures(value, record, report, console);
        }
        if name::digest(report).is_none() {
            console.say("the run was stopped before its end, so it is unknown whether it is the one that was named\n");
            self.is_other_run.set(true);
        }
        let found = name::differing_digest(record, report)?;
        self.is_other_run.set(true);
        let difference = self.first_difference(report);
        console.say(self.describe_other_run(record, &found, &difference));
        Some(difference)
    }

    /// As [`Origin::compare`], for a replay whose flags may change the run on purpose. It is then compared only with a
    /// run that was saved with the same flags.
    pub(crate) fn compare_variant(&self, variant: Variant, report: &Report, console: &Console) -> Option<String> {
        if variant == Variant::default() || self.stored.as_ref().is_some_and(|run| run.variant == variant) {
            return self.compare(report, console);
        }
        // Without the saved run, it is unknown whether the digest is that of the variant.
        let is_missing = self.args.seed.is_some() && self.stored.is_none() && self.bundle.is_none();
        if is_missing && name::differing_digest(self.record.as_ref()?, report).is_some() {
            console.say("the named run has no saved inputs, so the current files are used\n");
        }
        None
    }

    /// The exit code of a command that shows the run, whatever its verdict is.
    pub(crate) fn exit(&self) -> Exit {
        if self.is_other_run.get() && !self.args.build.is_current { Exit::Inconclusive } else { Exit::Passed }
    }

    /// Makes the run, which must fail.
    ///
    /// # Errors
    ///
    /// As [`FailingRun::of`].
    pub(crate) fn failing(&self, batch: &Batch, console: &Console) -> Result<FailingRun> {
        let task = self.subject.task();
        let report = FailingRun::freeze(&task, self.seed, batch)?;
        self.compare(&report, console);
        FailingRun::of_report(&task, report)
    }

    /// Makes the run on another file system, where it must fail. Also returns the frozen scenario, which has that file
    /// system.
    ///
    /// # Errors
    ///
    /// As [`FailingRun::of`].
    pub(crate) fn failing_on(
        &self,
        model: FileSystem,
        batch: &Batch,
        console: &Console,
    ) -> Result<(RunSubject<'a>, FailingRun)> {
        self.require_choice_of_file_system()?;
        let task = Task { model: Some(model), ..self.subject.task() };
        let report = FailingRun::freeze(&task, self.seed, batch)?;
        self.compare_variant(Variant { file_system: Some(model), reseed: None }, &report, console);
        let failing = FailingRun::of_report(&task, report)?;

        let draft = Draft::new(Source::new(self.subject.loaded.scenario.path(), &failing.frozen.to_string()));
        let loaded = scenarios::load_derived(&draft, self.subject.loaded.clone()).map_err(BadScenarios::from)?;
        Ok((RunSubject { loaded, planted: self.subject.planted.clone() }, failing))
    }

    /// Checks that `--file-system` can apply to this run.
    ///
    /// # Errors
    ///
    /// If the run is that of a fault point.
    pub(crate) fn require_choice_of_file_system(&self) -> Result<()> {
        let plan = self.subject.loaded.plan(self.seed).map_err(BadScenarios::from)?;
        if plan.system_params().get("fault_points") == Some(&true.into()) {
            return Err(BadInput::error(
                "--file-system would give this seed another fault point, since the crash states differ",
                "call `Cluster::file_system` in the test, and run it again",
            ));
        }
        Ok(())
    }

    /// Makes the run, and keeps its events.
    ///
    /// # Errors
    ///
    /// As [`Recording::make`].
    pub(crate) fn recording(&self, batch: &Batch, console: &Console) -> Result<Recording> {
        let run = Recording::make(&self.subject.task(), self.seed, batch, |_| {})?;
        self.compare_recorded(&run.report, batch, console);
        let loaded = &self.subject.loaded;
        let may_be_shrunk = loaded.only_seed() == Some(self.seed) && loaded.frozen().is_none();
        Ok(Recording { may_be_shrunk, replay: self.command("replay"), ..run })
    }

    /// Tells the user if the run that was recorded is not the one that was named, or is incomplete.
    pub(crate) fn compare_recorded(&self, report: &Report, batch: &Batch, console: &Console) {
        self.compare(report, console);
        if batch.stop.is_interrupted() {
            console.say("the run was interrupted, so it is shown only up to that point\n");
        }
    }

    /// A replay of this run as a saved run. It keeps what is known about the bug, even if the replay has passed.
    pub(crate) fn saved_run(&self, report: &Report) -> SavedRun {
        let RunSubject { loaded, planted } = &self.subject;
        let of_replay = saved::replay_table(report, planted);
        let mut replay = match &self.record {
            Some(record) if record.failure.is_some() => Replay {
                seed: report.seed,
                seeds: None,
                planted: of_replay.planted,
                digest: of_replay.digest,
                ..record.clone()
            },
            _ => of_replay,
        };
        // A frozen run is recognized by its world digest, which it has under the key `frozen`.
        replay.frozen = loaded.frozen().map(|_| report.world.clone());

        let mut run = SavedRun::new(&loaded.scenario, loaded.entry.system, replay, report);
        if !self.args.build.is_current {
            run.original = self.original_text();
        }
        run
    }

    /// Makes the text of a saved run that was made from this one fit to be printed, and then saved in the project.
    pub(crate) fn without_private_includes(&self, text: &str) -> String {
        saved::file::without_private_includes(text, self.today.source(), ".".as_ref())
    }

    /// Writes a saved run that was made from this one.
    ///
    /// # Errors
    ///
    /// If the file cannot be written.
    pub(crate) fn write(&self, file: &Destination, run: SavedRun, console: &Console) -> Result<()> {
        let mut sources = self.today.source().files().to_vec();
        // A bundle has only copies of the included files, whereas its original scenario has their paths.
        if let Some(from) = &run.replay.from {
            sources.extend_from_slice(Draft::load(from.as_ref(), presets()).source().files());
        }
        saved::file::write(file, run, &sources, console)
    }
}

/// The file to load. A directory stands for the saved run of a bundle.
fn file_to_load(path: &Path) -> Result<PathBuf> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let scenario = path.join(SCENARIO);
    if scenario.is_file() {
        return Ok(scenario);
    }
    let title = format!("`{}` is a directory, but not a bundle: it has no `{SCENARIO}`", path.display());
    Err(BadInput::error(
        title,
        format!("specify a directory that `{DST} sweep --bundles` wrote, or a scenario and a seed"),
    ))
}

/// The directory of a file, if that is a bundle with inputs.
fn enclosing_bundle(file: &Path) -> Option<PathBuf> {
    let is_in_bundle = file.with_file_name(inputs::MANIFEST).exists() && file.with_file_name(SCENARIO).exists();
    is_in_bundle.then(|| files::directory(file).to_owned())
}

/// Looks up the run by `SEED@DIGEST`, or by the text of its file if no seed is given. A bare seed is never in the
/// store.
fn find_in_store(args: &RunArgs, path: &Path, today: &Draft, console: &Console) -> Result<Option<SavedRun>> {
    let Some(RunName { seed, digest }) = &args.seed else {
        let own_file = &saved::files_of(today.source())[0];
        return store::load(&Key::of_file(own_file.text()), console);
    };
    let Some(digest) = digest else { return Ok(None) };
    store::load(&Key::of_name(path, *seed, digest), console)
}

/// Makes later runs use the inputs in a bundle or in the store. Returns whether there are any.
fn provide_inputs(stored: Option<&SavedRun>, bundle: Option<&Path>, console: &Console) -> Result<bool> {
    match (bundle, stored) {
        (Some(bundle), _) => {
            provide_bundle(bundle, console)?;
            Ok(true)
        }
        (None, Some(run)) => Ok(store::provide(run, console)),
        (None, None) => Ok(false),
    }
}

fn provide_bundle(bundle: &Path, console: &Console) -> Result<()> {
    let damaged = |error: anyhow::Error| {
        let title = format!("the bundle `{}` is damaged: {error:#}", bundle.display());
        BadInput::error(title, "copy the whole bundle directory, or run with --current-build")
    };
    let inputs = Inputs::read(bundle).map_err(damaged)?;
    inputs.verify(bundle).map_err(damaged)?;
    check_omitted(&inputs, bundle, console)?;
    inputs.provide(bundle, Fallback::Host);
    Ok(())
}

/// Checks that this host has the private files that a bundle lacks. Other contents, such as another user's token, may
/// well give the same run, which its digest will show.
fn check_omitted(inputs: &Inputs, bundle: &Path, console: &Console) -> Result<()> {
    let mut missing = Vec::new();
    for (path, hash) in inputs.files.contents().filter(|(path, _)| inputs.omitted.contains(*path)) {
        let file = inputs.on_this_host(path);
        if !file.is_file() {
            missing.push(format!("`{}` (hash {hash})", file.display()));
        } else if !inputs::is_intact(&file, hash) {
            console.say(format!("note: the bundle lacks `{}`, and this one has other contents\n", file.display()));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let title = format!("the bundle `{}` needs private files that it lacks: {}", bundle.display(), missing.join(", "));
    Err(BadInput::error(title, "put your own copies there, or replay it in a directory that has them"))
}

/// The table `[replay]` with which a replay is compared. A bare seed has none.
fn record_of(args: &RunArgs, loaded: &Loaded<'_>, stored: Option<&SavedRun>) -> Option<Replay> {
    let Some(RunName { seed, digest }) = &args.seed else { return loaded.saved_run().cloned() };
    let digest = digest.clone()?;
    let known = stored.map_or_else(Replay::default, |run| run.replay.clone());
    Some(Replay { seed: *seed, digest: Some(digest), ..known })
}

/// Combines the arguments with the table `[replay]`, which supplies the seed and the planted bugs if there is no seed.
fn seed_and_planted(args: &RunArgs, loaded: &Loaded<'_>) -> Result<(u64, Vec<String>)> {
    let path = text::quoted(loaded.scenario.path());
    let given = &args.planted.names;
    if let Some(frozen) = loaded.frozen() {
        if args.seed.as_ref().is_some_and(|name| name.seed != frozen.seed && name.digest.is_none()) {
            let title = format!("`{path}` is a frozen run of seed {}, so it takes no other seed", frozen.seed);
            return Err(BadInput::error(title, "omit the seed, or use the original scenario"));
        }
        if !given.is_empty() && *given != frozen.planted {
            let help = "the file's `planted` key lists the enabled bugs; to enable others, freeze a new run";
            return Err(BadInput::error("a frozen run takes no --planted", help));
        }
        return Ok((frozen.seed, frozen.planted.clone()));
    }

    let (seed, planted) = match (&args.seed, &loaded.replay) {
        (Some(name), _) => (name.seed, given),
        (None, Some(replay)) if given.is_empty() => (replay.seed, &replay.planted),
        (None, Some(replay)) => (replay.seed, given),
        (None, None) => {
            let title = format!("expected a seed after the scenario `{path}`, found none");
            let help = Lines::from("for example: ") + CommandLine::new("replay", &path).word(17);
            let help = help + "\n  to find a failing seed: " + CommandLine::new("sweep", path);
            return Err(BadInput::error(title, help));
        }
    };
    loaded.entry.check_planted(planted)?;
    Ok((seed, planted.clone()))
}
