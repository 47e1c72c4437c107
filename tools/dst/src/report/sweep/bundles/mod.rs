//! `--bundles DIR`: a directory for each distinct failure, with everything about the run that shows it best.
//!
//! A worker repeats that run with a recorder. Each directory is written under a temporary name, and then replaces the
//! older directory of the same failure. Its name depends only on the system and the identity and, for a further run of
//! the same failure, on the scenario. The bundles of other failures stay: a sweep that does not find a bug again has
//! not shown that the bug is gone.
//!
//! A bundle is written up to three times, so that a sweep that is killed still leaves something to replay:
//!
//! 1. When a failure is first seen, [`Bundles::write_early`] writes only its scenario and a README.
//! 2. The same method may then repeat the run, and add its trace and the other files.
//! 3. After the sweep, [`Bundles::write`] replaces this *early* bundle by that of the best run, and may shrink it.

mod directory;
mod readme;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use seedbed::Report;
use seedbed::scenario::Replay;
use tempfile::TempDir;
use twox_hash::XxHash3_64;

use crate::analysis::failing::FailingRun;
use crate::analysis::shrink;
use crate::base::command_line::CommandLine;
use crate::base::{files, output};
use crate::catalog::inputs::{Inputs, private};
use crate::catalog::saved::store::{self, Key};
use crate::catalog::saved::{self, SavedRun};
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::report::bundle::{self, FROZEN, MINIMAL, SCENARIO};
use crate::report::markup::code;
use crate::report::shrink::Output;
use crate::sweep::bugs::bugs_of;
use crate::sweep::failure::Failure;
use crate::sweep::summary::Summary;
use directory::{Version, beside, bundles_in, replace, version_of};

/// The most letters of a signature that go into a directory's name.
const LONGEST_SLUG: usize = 60;

/// One failure gets a bundle for each of this many scenarios, since it may have another cause in each.
const MAX_PER_FAILURE: usize = 5;

/// The note in the README of a run that has not reached its end.
const PARTIAL: &str = "The run terminates its process or exceeds a limit: its trace and its history are partial.";

/// Where the bundles go.
pub struct Bundles {
    directory: PathBuf,
    /// Whether a bundle also gets the smallest scenario with its failure.
    shrinks: bool,
    /// Whether runs of programs get no bundle, since it has their code and their output.
    omits_programs: bool,
    /// The *early* bundles, which were written while the sweep was still running. The version of each reveals
    /// whether its directory has been replaced since.
    early: RefCell<BTreeMap<PathBuf, Version>>,
    /// The errors of Git that the user has been shown.
    git_errors: RefCell<BTreeSet<String>>,
}

impl Bundles {
    /// Creates the directory if necessary, and checks before the sweep that it is writable.
    ///
    /// # Errors
    ///
    /// If the directory is not writable.
    pub(crate) fn create(directory: &Path, shrinks: bool) -> Result<Bundles> {
        output::prepare_directory(directory)?;
        Ok(Bundles {
            directory: directory.to_owned(),
            shrinks,
            omits_programs: false,
            early: RefCell::default(),
            git_errors: RefCell::default(),
        })
    }

    /// The same bundles, but only for native systems.
    pub(crate) fn without_programs(self) -> Bundles {
        Bundles { omits_programs: true, ..self }
    }

    fn omits(&self, subject: &RunSubject<'_>) -> bool {
        self.omits_programs && !subject.task().system.description().executables.is_empty()
    }

    /// Repeats the run of each failure in a fresh process, writes its bundle, and records the path in the summary. A
    /// run that does not repeat, or a bundle that cannot be written, is added to the summary's errors. A signal ends
    /// the work, and leaves the [early](Bundles::write_early) bundles in place.
    pub(crate) fn write(&self, summary: &mut Summary, subjects: &[RunSubject<'_>], batch: &Batch) {
        if let Err(error) = self.write_all(summary, subjects, batch) {
            summary.errors.push(format!("{error:#}"));
        }
    }

    fn write_all(&self, summary: &mut Summary, subjects: &[RunSubject<'_>], batch: &Batch) -> Result<()> {
        let may_shrink = !summary.interrupted;
        for failure in &mut summary.failures {
            let Some(subject) = subject_of(failure, subjects) else { continue };
            let problem = self.write_one(failure, subject, batch, may_shrink)?;
            summary.errors.extend(problem);
            for other in failure.elsewhere.iter_mut().take(MAX_PER_FAILURE - 1) {
                if let Some(subject) = subject_of(other, subjects).filter(|_| !batch.stop.is_interrupted()) {
                    summary.errors.extend(self.write_one(other, subject, batch, may_shrink)?);
                }
            }
            if batch.stop.is_interrupted() {
                break;
            }
        }
        if batch.stop.is_interrupted() {
            self.report_unwritten(&summary.failures, subjects, batch);
            return Ok(());
        }

        // An early bundle that has not been replaced by now belongs to a failure that is not in the final summary.
        for (destination, version) in &*self.early.borrow() {
            if version_of(destination) == Some(*version) {
                directory::remove(destination, &self.directory)
                    .with_context(|| format!("cannot remove `{}`", destination.display()))?;
            }
        }
        Ok(())
    }

    /// Tells the user which bundles an interruption has prevented, since the exit code is still that of the verdict.
    fn report_unwritten(&self, failures: &[Failure], subjects: &[RunSubject<'_>], batch: &Batch) {
        let needs_bundle = |failure: &Failure| subject_of(failure, subjects).is_some_and(|it| !self.omits(it));
        for failure in failures.iter().filter(|failure| failure.bundle.is_none() && needs_bundle(failure)) {
            let has_early_bundle = self.early.borrow().contains_key(&self.directory.join(directory_name(failure)));
            let written = if has_early_bundle { "only a preliminary bundle" } else { "no bundle" };
            batch.observer.say(&format!("interrupted: wrote {written} for {}\n", failure.signature));
        }
    }

    /// Writes the bundle of one failure, and records its path there. Returns a message if the run did not repeat.
    ///
    /// # Errors
    ///
    /// If the bundle cannot be written.
    pub fn write_one(
        &self,
        failure: &mut Failure,
        subject: &RunSubject<'_>,
        batch: &Batch,
        may_shrink: bool,
    ) -> Result<Option<String>> {
        if self.omits(subject) {
            return Ok(None);
        }
        // Repeat the run with its saved inputs, because writing bundles may have changed a directory that it lists.
        let digest = failure.record.digest.as_deref().unwrap_or_default();
        let key = Key::of_name(failure.scenario.as_ref(), failure.seed, digest);
        store::with_inputs_of(&key, &*batch.observer, || self.shrink_and_write(failure, subject, batch, may_shrink))?
    }

    fn shrink_and_write(
        &self,
        failure: &mut Failure,
        subject: &RunSubject<'_>,
        batch: &Batch,
        may_shrink: bool,
    ) -> Result<Option<String>> {
        let destination = self.directory.join(directory_name(failure));
        check_format(&destination)?;
        let mut minimal_scenario = None;
        failure.minimal = None;
        if self.shrinks && may_shrink && failure.shrink().is_some() {
            match shrink_run(subject, failure, batch, &destination.join(MINIMAL)) {
                Ok((saved_run, replay_line)) => {
                    minimal_scenario = Some(saved_run);
                    failure.minimal = Some(replay_line);
                }
                Err(why) => batch.observer.say(&format!("not shrunk: {why:#}\n")),
            }
        }

        let written = write_bundle(&self.directory, &destination, failure, subject, batch, minimal_scenario.as_ref());
        if written.is_err() || batch.stop.is_interrupted() {
            // The summary must not offer a command for a file that was not written.
            failure.minimal = None;
        } else {
            failure.bundle = Some(destination.display().to_string());
            self.report_git_errors(&destination, batch);
        }
        let note = written.with_context(|| format!("cannot write the bundle `{}`", destination.display()))?;
        Ok(note.map(|note| format!("{}: {note}", destination.display())))
    }

    /// Tells the user why a bundle lacks files that may be public, once for each reason.
    fn report_git_errors(&self, bundle: &Path, batch: &Batch) {
        for error in Inputs::read(bundle).unwrap_or_default().git_errors {
            if self.git_errors.borrow_mut().insert(error.clone()) {
                batch.observer.say(&format!("note: bundles leave out even committed files, because {error}\n"));
            }
        }
    }

    /// Writes a preliminary bundle while the sweep is still running, at most once for each failure. The first version
    /// has only the scenario and the replay line. If a `batch` is given, the run is then repeated to add its files,
    /// unless it ends its process, since it might hang.
    ///
    /// # Errors
    ///
    /// If the bundle cannot be written.
    pub fn write_early(&self, failure: &Failure, subjects: &[RunSubject<'_>], batch: Option<&Batch>) -> Result<()> {
        let destination = self.directory.join(directory_name(failure));
        let mut early = self.early.borrow_mut();
        let Some(subject) = subject_of(failure, subjects) else { return Ok(()) };
        if early.contains_key(&destination) || self.omits(subject) {
            return Ok(());
        }

        if check_format(&destination).is_err() {
            // The final bundle reports this.
            return Ok(());
        }
        let draft = create_draft(&self.directory, failure, subject)?;
        let note = "The sweep ended before it had written the files of the run.";
        fs::write(draft.path().join("README.md"), readme::render(failure, &destination, draft.path(), Some(note)))?;
        publish(draft, &destination, subject)?;
        if let Some(batch) = batch
            && !failure.kind.ends_process()
        {
            write_bundle(&self.directory, &destination, failure, subject, batch, None)?;
        }
        if let Some(version) = version_of(&destination) {
            early.insert(destination, version);
        }
        Ok(())
    }
}

/// Refuses to replace a bundle that a later version has written.
fn check_format(bundle: &Path) -> Result<()> {
    saved::file::check_format(&bundle.join(SCENARIO))?;
    Inputs::check_format(bundle)
}

fn subject_of<'t, 'a>(failure: &Failure, subjects: &'t [RunSubject<'a>]) -> Option<&'t RunSubject<'a>> {
    subjects.iter().find(|subject| subject.loaded.scenario.path() == failure.scenario)
}

/// The table `[replay]` of the files in a bundle.
fn replay_table(failure: &Failure) -> Replay {
    let mut replay = failure.record.clone();
    replay.from.get_or_insert_with(|| saved::file::in_project(&failure.scenario));
    replay
}

/// Creates a bundle that has only its scenario, under a temporary name.
fn create_draft(parent: &Path, failure: &Failure, subject: &RunSubject<'_>) -> io::Result<TempDir> {
    let draft = beside(parent)?;
    fs::write(
        draft.path().join(SCENARIO),
        saved::file::with_replay(subject.loaded.scenario.source(), &replay_table(failure)),
    )?;
    Ok(draft)
}

/// Makes a draft the bundle at `destination`. Its saved runs name the private files that they include, and lose their
/// copies of these.
fn publish(draft: TempDir, destination: &Path, subject: &RunSubject<'_>) -> io::Result<()> {
    let source = subject.loaded.scenario.draft().source();
    for file in [SCENARIO, FROZEN, MINIMAL].map(|name| draft.path().join(name)).iter().filter(|file| file.exists()) {
        fs::write(file, saved::file::without_private_includes(&fs::read_to_string(file)?, source, draft.path()))?;
    }
    replace(draft, destination, files::directory(destination))
}

/// Shrinks the run of a failure. Returns the saved run for `file`, and its replay line.
fn shrink_run(
    subject: &RunSubject<'_>,
    failure: &Failure,
    batch: &Batch,
    file: &Path,
) -> Result<(SavedRun, CommandLine)> {
    let task = subject.task();
    let failing = FailingRun::of(&task, failure.seed, batch)?;
    let whole = SavedRun::new(&task.scenario, task.system, replay_table(failure), &failing.report);
    let (original, shrunk) = shrink::smallest(failing, subject, batch, None, None)?;
    let output = Output { subject, original: &original, shrunk: &shrunk, cpu: Duration::ZERO };
    let saved_run = output.saved_run(whole, Some(file), batch)?;
    Ok((saved_run, output.replay(Some(file))))
}

/// The name of a failure's directory: readable, and different for different failures.
fn directory_name(failure: &Failure) -> String {
    let Failure { system, signature, identity, .. } = failure;
    let words = signature.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let slug: String = words.collect::<Vec<_>>().join("-").to_lowercase().chars().take(LONGEST_SLUG).collect();
    let mut name = failure.lasting_name();
    if failure.is_elsewhere {
        name += &failure.scenario;
    }
    let hash = XxHash3_64::oneshot(format!("{system}\0{name}\0{identity}").as_bytes()) >> 32;
    let slug = if slug.is_empty() { "failure" } else { slug.trim_end_matches('-') };
    format!("{slug}-{hash:08x}")
}

/// Repeats the run of a failure, and writes its bundle to `destination` in the directory `parent`. Returns a message if
/// the run could not be repeated, was different, or its inputs could not be stored. After a signal, `destination`
/// stays as it was and there is no message, so a caller that needs to know must ask `batch.stop`.
fn write_bundle(
    parent: &Path,
    destination: &Path,
    failure: &Failure,
    subject: &RunSubject<'_>,
    batch: &Batch,
    minimal: Option<&SavedRun>,
) -> Result<Option<String>> {
    let draft = create_draft(parent, failure, subject)?;
    let directory = draft.path();
    if let Some(minimal) = minimal {
        fs::write(directory.join(MINIMAL), saved::file::text(minimal))?;
    }

    // The files of the run go to a temporary directory first, so that a bundle never has only some of them.
    let run_files = beside(directory)?;
    let task = subject.task();
    let repeated = bundle::write(&task, &replay_table(failure), run_files.path(), batch);
    if batch.stop.is_interrupted() {
        return Ok(None);
    }

    let note = match repeated {
        Err(error) => Some(format!("The run could not be repeated: {error:#}")),
        Ok(report) => {
            move_files(run_files.path(), directory)?;
            match store_inputs(Inputs::of_run(task.system, &report), minimal, directory, parent) {
                Err(error) => Some(format!("The inputs could not be stored: {error:#}.")),
                Ok(()) if failure.kind.ends_process() => Some(PARTIAL.to_owned()),
                Ok(()) => describe_difference(failure, &report),
            }
        }
    };
    // This deletes the temporary directory, which would otherwise become a part of the bundle.
    drop(run_files);

    fs::write(directory.join("README.md"), readme::render(failure, destination, directory, note.as_deref()))?;
    publish(draft, destination, subject)?;
    // The note about a run that ends its process is expected, and is not an error of the sweep.
    Ok(if failure.kind.ends_process() { None } else { note })
}

fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    for file in fs::read_dir(from)? {
        let file = file?;
        fs::rename(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

/// Copies the inputs of a run, and of its shrunk version, to a new bundle in `parent`. Private files stay behind.
fn store_inputs(inputs: Option<Inputs>, minimal: Option<&SavedRun>, bundle: &Path, parent: &Path) -> Result<()> {
    let Some(mut inputs) = inputs else { return Ok(()) };
    if let Some(of_minimal) = minimal.and_then(|run| run.inputs.as_ref()) {
        inputs.files.include(&of_minimal.files);
    }
    let private = private::find(&inputs);
    inputs.omitted = private.files;
    inputs.git_errors = private.git_errors;
    inputs.make_portable();
    inputs.copy_to(bundle, &bundles_in(parent))?;
    inputs.write(bundle)
}

/// Describes how the repeated run differs from the failure that the sweep has seen, if it does.
fn describe_difference(failure: &Failure, report: &Report) -> Option<String> {
    let same_bug = bugs_of(report).find(|bug| bug.identity == failure.identity);
    let repeated = same_bug.or(report.failure.as_ref());
    let is_identical = repeated.is_some_and(|again| {
        again.identity == failure.identity && Some(again.at_ns) == failure.at_ns && report.events == failure.events
    });
    if is_identical {
        return None;
    }

    let what = match repeated {
        None => "the run did not fail".to_owned(),
        Some(other) if other.identity != failure.identity => format!("the run failed with {}", code(&other.identity)),
        Some(_) => "the run failed in the same way, but not at the same time".to_owned(),
    };
    Some(format!(
        "In the sweep this was {}, but when it was repeated {what}: it depends on more than its seed.",
        code(&failure.identity)
    ))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::base::observer::Silent;
    use crate::catalog::registry::Registry;
    use crate::catalog::scenarios;
    use crate::exec::worker::Workers;
    use crate::exec::worker::limits::Limits;

    #[test]
    fn a_directory_name_is_readable_and_independent_of_scenario_and_seed() {
        let name_in = |system: &str, signature: &str, scenario: &str, seed| {
            let failure = failure(signature, seed);
            directory_name(&Failure { system: system.to_owned(), scenario: scenario.to_owned(), ..failure })
        };
        let name = |system, signature| name_in(system, signature, "a.toml", 1);
        let one =
            name("kv", "panic:src/server.rs:index out of bounds: the len is # but the index is #, which is too much");
        assert!(one.starts_with("panic-src-server-rs-index-out-of-bounds-"), "{one}");
        assert!(one.len() <= LONGEST_SLUG + "-01234567".len(), "{one}");

        // The hash tells systems apart, and a signature cannot lead out of the directory.
        assert_ne!(name("kv", "linearizable"), name("kw", "linearizable"));
        assert_eq!(name("kv", "linearizable"), name("kv", "linearizable"));
        assert!(name("kv", "../..").starts_with("failure-"));
        assert_eq!(name("kv", "expect:crash"), name_in("kv", "expect:crash", "b.toml", 2));
    }

    /// The failure of a run that has hung, and so has ended its process.
    fn failure(signature: &str, seed: u64) -> Failure {
        let replay = CommandLine::new("replay", "x.toml").word(3);
        let signature = signature.to_owned();
        let explanation = "stderr:\nlast words".to_owned();
        Failure {
            node: None,
            test: None,
            mentions: Default::default(),
            notes: Vec::new(),
            kind: crate::exec::worker::death::HANG,
            signature,
            identity: String::new(),
            system: String::new(),
            count: 1,
            scenario: String::new(),
            seed,
            at_ns: Some(0),
            events: 0,
            explanation,
            replay,
            is_later: false,
            record: Replay::default(),
            repeats: false,
            file_systems: None,
            scenarios: BTreeMap::new(),
            examples: Vec::new(),
            elsewhere: Vec::new(),
            is_elsewhere: false,
            bundle: None,
            minimal: None,
        }
    }

    struct Idle;

    impl seedbed::System for Idle {
        type Params = seedbed::NoArgs;
        fn describe(m: &mut seedbed::Manifest<Self>) {
            m.name("idle", "A server that does nothing.").role("server", async |_| {});
        }
        fn build(&self, _: &seedbed::NoArgs, cluster: &mut seedbed::Topology) {
            cluster.nodes("server", 1);
        }
    }

    #[test]
    fn a_run_that_ends_its_process_has_a_partial_trace() {
        let systems: [Box<dyn seedbed::DynSystem>; 1] = [Box::new(Idle)];
        let registry = Registry::new(&systems);
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("idle.toml");
        fs::write(&path, "[system]\nname = \"idle\"\n[run]\nmain = \"1s\"\n").unwrap();
        let loaded = scenarios::load_one(&path, &registry).unwrap();
        let subject = RunSubject { loaded, planted: Vec::new() };

        // The repeated run does not hang, but the note depends only on the kind of the original failure.
        let destination = parent.path().join("hang");
        let batch = Batch::new(Workers::Threads, Limits::default(), Arc::new(Silent));
        let note =
            write_bundle(parent.path(), &destination, &failure("process:hang", 3), &subject, &batch, None).unwrap();
        assert_eq!(note, None, "this is no error of the sweep");
        assert!(destination.join("trace.txt").exists());
        let readme = fs::read_to_string(destination.join("README.md")).unwrap();
        for text in ["cargo dst replay x.toml 3", PARTIAL, "last words"] {
            assert!(readme.contains(text), "{readme}");
        }
    }
}
