//! `--bundles DIR`: a directory for each distinct failure, with everything about the run that shows it best.
//!
//! A worker repeats that run with a recorder. Each directory is written under a temporary name, and then replaces the
//! older directory of the same failure. Its name depends only on the system and the identity. The bundles of other
//! failures stay: a sweep that does not find a bug again has not shown that the bug is gone.

mod directory;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use seedbed::Report;
use tempfile::TempDir;
use twox_hash::XxHash3_64;

use crate::analysis::failing::FailingRun;
use crate::analysis::shrink;
use crate::base::{output, text};
use crate::catalog::bundled;
use crate::exec::batch::Batch;
use crate::exec::subject::Subject;
use crate::exec::worker::Run;
use crate::exec::worker::remote::Remote;
use crate::exec::worker::task::Task;
use crate::report::bundle::{self, DETAILS, FILES, MINIMAL, PAGE};
use crate::report::markup::{block, code};
use crate::report::partial;
use crate::report::shrink::Output;
use crate::sweep::bugs::bugs_of;
use crate::sweep::failure::Failure;
use crate::sweep::summary::Summary;
use directory::{Version, beside, bundles_in, replace, version_of};

/// The most letters of a signature that go into a directory's name.
const LONGEST_SLUG: usize = 60;

/// Where the bundles go.
pub(crate) struct Bundles {
    directory: PathBuf,
    /// Whether a bundle also gets the smallest scenario with its failure.
    shrinks: bool,
    /// The *early* bundles, which were written while the sweep was still running.
    early: RefCell<BTreeMap<PathBuf, Version>>,
}

impl Bundles {
    /// Creates the directory if necessary, and checks before the sweep that it is writable.
    ///
    /// # Errors
    ///
    /// If the directory is not writable.
    pub(crate) fn create(directory: &Path, shrinks: bool) -> Result<Bundles> {
        output::prepare_directory(directory)?;
        Ok(Bundles { directory: directory.to_owned(), shrinks, early: RefCell::default() })
    }

    /// Repeats the run of each failure in a fresh process, writes its bundle, and records the path in the summary. A
    /// run that does not repeat, or a bundle that cannot be written, is added to the summary's errors. A signal ends
    /// the work, and leaves the [early](Bundles::write_early) bundles in place.
    pub(crate) fn write(&self, summary: &mut Summary, subjects: &[Subject<'_>], batch: &Batch) {
        if let Err(error) = self.write_all(summary, subjects, batch) {
            summary.errors.push(format!("{error:#}"));
        }
    }

    fn write_all(&self, summary: &mut Summary, subjects: &[Subject<'_>], batch: &Batch) -> Result<()> {
        let may_shrink = !summary.interrupted;
        for failure in &mut summary.failures {
            let Some(subject) = subject_of(failure, subjects) else { continue };
            summary.errors.extend(self.write_one(failure, subject, batch, may_shrink)?);
            if batch.stop.is_interrupted() {
                return Ok(());
            }
        }

        // An early bundle that has not been replaced by now belongs to a failure that is not in the final summary.
        for (place, version) in &*self.early.borrow() {
            if version_of(place) == Some(*version) {
                directory::remove(place, &self.directory)
                    .with_context(|| format!("cannot remove `{}`", place.display()))?;
            }
        }
        Ok(())
    }

    /// Writes the bundle of one failure, and records its path there. Returns a message if the run did not repeat.
    ///
    /// # Errors
    ///
    /// If the bundle cannot be written.
    pub(crate) fn write_one(
        &self,
        failure: &mut Failure,
        subject: &Subject<'_>,
        batch: &Batch,
        may_shrink: bool,
    ) -> Result<Option<String>> {
        let place = self.directory.join(name(failure));
        let mut shrunk = None;
        if self.shrinks && may_shrink && failure.shrink().is_some() {
            match minimal(subject, failure.seed, batch, &place.join(MINIMAL)) {
                Ok(found) => shrunk = Some(found),
                Err(why) => batch.observer.say(&format!("not shrunk: {why:#}\n")),
            }
        }
        let (minimal_scenario, replay) = shrunk.unzip();
        failure.minimal = replay;

        let written = bundle(&self.directory, &place, failure, subject, batch, minimal_scenario.as_deref());
        if written.is_err() || batch.stop.is_interrupted() {
            // The summary must not offer a command for a file that was not written.
            failure.minimal = None;
        } else {
            failure.bundle = Some(place.display().to_string());
        }
        let note = written.with_context(|| format!("cannot write the bundle `{}`", place.display()))?;
        Ok(note.map(|note| format!("{}: {note}", place.display())))
    }

    /// Writes a preliminary bundle while the sweep is still running, at most once for each failure. The first version
    /// has only the scenario and the replay line. If a `batch` is given, the run is then repeated to add its files,
    /// unless it ends its process, since it might hang.
    ///
    /// # Errors
    ///
    /// If the bundle cannot be written.
    pub(crate) fn write_early(&self, failure: &Failure, subjects: &[Subject<'_>], batch: Option<&Batch>) -> Result<()> {
        let place = self.directory.join(name(failure));
        let mut early = self.early.borrow_mut();
        let Some(subject) = subject_of(failure, subjects) else { return Ok(()) };
        if early.contains_key(&place) {
            return Ok(());
        }

        let new = begin(&self.directory, subject)?;
        let note = "The sweep ended before it had written the files of the run.";
        let has_run = false;
        fs::write(new.path().join("README.md"), readme(failure, &place, new.path(), Some(note), has_run))?;
        replace(new, &place, &self.directory)?;
        if let Some(batch) = batch
            && !failure.kind.ends_process()
        {
            bundle(&self.directory, &place, failure, subject, batch, None)?;
        }
        if let Some(version) = version_of(&place) {
            early.insert(place, version);
        }
        Ok(())
    }
}

fn subject_of<'t, 'a>(failure: &Failure, subjects: &'t [Subject<'a>]) -> Option<&'t Subject<'a>> {
    subjects.iter().find(|subject| subject.loaded.scenario.path() == failure.scenario)
}

/// A new bundle with its scenario, under a temporary name.
fn begin(out: &Path, subject: &Subject<'_>) -> io::Result<TempDir> {
    let new = beside(out)?;
    fs::write(new.path().join("scenario.toml"), subject.loaded.scenario.source())?;
    Ok(new)
}

/// Shrinks the run of `seed`. Returns the text for `file`, and its replay line.
fn minimal(subject: &Subject<'_>, seed: u64, batch: &Batch, file: &Path) -> Result<(String, String)> {
    let failing = FailingRun::of(&subject.task(), seed, batch)?;
    let (original, shrunk) = shrink::smallest(failing, subject, batch, None, None)?;
    let output = Output { subject, original: &original, shrunk: &shrunk, cpu: Duration::ZERO };
    Ok((output.scenario(Some(file)), output.replay(Some(file))))
}

/// The name of a failure's directory: readable, and different for different failures.
fn name(failure: &Failure) -> String {
    let Failure { system, signature, identity, .. } = failure;
    let words = signature.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let slug: String = words.collect::<Vec<_>>().join("-").to_lowercase().chars().take(LONGEST_SLUG).collect();
    let hash = XxHash3_64::oneshot(format!("{system}\0{signature}\0{identity}").as_bytes()) >> 32;
    let slug = if slug.is_empty() { "failure" } else { slug.trim_end_matches('-') };
    format!("{slug}-{hash:08x}")
}

/// Repeats the run of a failure, and writes its bundle to `place` in the directory `out`. Returns a message if the run
/// could not be repeated, was different, or its programs could not be stored.
fn bundle(
    out: &Path,
    place: &Path,
    failure: &Failure,
    subject: &Subject<'_>,
    batch: &Batch,
    minimal: Option<&str>,
) -> Result<Option<String>> {
    let new = begin(out, subject)?;
    let directory = new.path();
    if let Some(minimal) = minimal {
        fs::write(directory.join(MINIMAL), minimal)?;
    }
    // The files of the run go to a temporary directory first, so that a bundle never has only some of them.
    let run = beside(directory)?;
    let tasks = [subject.task()];
    let runners = batch.runners(&tasks)?;
    let worker = runners.remote(&batch.stop);
    let seed = failure.seed;
    let (note, has_run) = if failure.kind.ends_process() {
        let note = match worker {
            Some(mut worker) => {
                worker.write_partial(Run { scenario: 0, seed }, run.path());
                "The run terminates its process or exceeds a limit: its trace and its history are partial."
            }
            None => {
                "The run terminates its process or exceeds a limit, so it was not repeated here: there is no trace, no \
                 history and no frozen run."
            }
        };
        for file in partial::FILES {
            if run.path().join(file).exists() {
                fs::rename(run.path().join(file), directory.join(file))?;
            }
        }
        (Some(note.to_owned()), false)
    } else {
        match write_run(worker, &tasks[0], seed, run.path()) {
            Err(_) if batch.stop.is_interrupted() => return Ok(None),
            Err(error) => (Some(format!("The run could not be repeated: {error}")), false),
            Ok(report) => {
                for file in FILES {
                    fs::rename(run.path().join(file), directory.join(file))?;
                }
                if run.path().join(DETAILS).exists() {
                    fs::rename(run.path().join(DETAILS), directory.join(DETAILS))?;
                }
                let others: Vec<PathBuf> = bundles_in(out);
                let note = match bundled::write(directory, tasks[0].system, &report, &others) {
                    Ok(()) => difference(failure, &report),
                    Err(error) => Some(format!("The programs could not be stored: {error:#}.")),
                };
                (note, true)
            }
        }
    };
    drop(run);

    fs::write(directory.join("README.md"), readme(failure, place, directory, note.as_deref(), has_run))?;
    replace(new, place, out)?;
    // The note about a run that ends its process is expected, and is not an error of the sweep.
    Ok(if failure.kind.ends_process() { None } else { note })
}

/// Repeats a run and writes its files: in the worker, or without one in this process.
fn write_run(worker: Option<Remote<'_>>, task: &Task<'_>, seed: u64, directory: &Path) -> Result<Box<Report>, String> {
    match worker {
        Some(mut worker) => worker.write_bundle(Run { scenario: 0, seed }, directory),
        None => bundle::write(task, seed, directory).map(Box::new).map_err(|error| format!("{error:#}")),
    }
}

/// Describes how the repeated run differs from the failure that the sweep has seen, if it does.
fn difference(failure: &Failure, report: &Report) -> Option<String> {
    let again = bugs_of(report).find(|it| it.identity == failure.identity).or(report.failure.as_ref());
    let what = if again.map(|again| &again.identity) != Some(&failure.identity) {
        match again {
            None => "the run did not fail".to_owned(),
            Some(again) => format!("the run failed with {}", code(&again.identity)),
        }
    } else if (again.map(|again| again.at_ns), report.events) != (failure.at_ns, failure.events) {
        "the run failed in the same way, but not at the same time".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "In the sweep this was {}, but when it was repeated {what}: it depends on more than its seed.",
        code(&failure.identity)
    ))
}

/// The README of a bundle whose files are still in `directory`, and will be moved to `place`.
fn readme(failure: &Failure, place: &Path, directory: &Path, note: Option<&str>, has_run: bool) -> String {
    let Failure { signature, system, scenario, seed, explanation, replay, .. } = failure;
    let mut text = format!("# {}\n\nSystem {system}, scenario {}, seed {seed}. ", code(signature), code(scenario));
    text += &format!("To replay it:\n\n{}\n", block("console", replay));
    if let Some(note) = note {
        text += &format!("{note}\n\n");
    }
    text += "| file | contents |\n|---|---|\n| `scenario.toml` | the scenario as it was run |\n";
    if let Some(minimal) = &failure.minimal {
        text += &format!("| `{MINIMAL}` | the smallest scenario with the same failure: `{minimal}` |\n");
    }
    let files = [
        ("trace.txt", "every event, one line each: time, node, kind"),
        ("history.jsonl", "the invocations and responses of clients, one operation per line"),
    ];
    for (file, what) in files.iter().filter(|(file, _)| directory.join(file).exists()) {
        text += &format!("| `{file}` | {what} |\n");
    }
    if has_run {
        text += &format!(
            "| `{PAGE}` | an HTML page with the narrative of the failure, and every event with its causes |\n"
        );
        let frozen = text::quoted(&place.join("frozen.toml").display().to_string());
        text += &format!("| `frozen.toml` | the run with all draws fixed: `{} replay {frozen}` |\n", text::dst());
        text += "| `report.json` | verdict, digests, faults and counters |\n";
    }
    if directory.join(bundled::MANIFEST).exists() {
        let what =
            "the executables and libraries of the run, which the scenarios here use unless `--current-build` is given";
        text += &format!("| `{}`, `{}/` | {what} |\n", bundled::MANIFEST, bundled::ROOT);
    }
    if directory.join(DETAILS).exists() {
        text += &format!("| `{DETAILS}` | the linearizability violation, as JSON |\n");
    }
    text + "\nThe check reported:\n\n" + &block("text", explanation)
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
    fn a_name_is_readable_and_its_own() {
        let of = |system: &str, signature: &str, scenario: &str, seed| {
            let failure = failure(signature, seed);
            super::name(&Failure { system: system.to_owned(), scenario: scenario.to_owned(), ..failure })
        };
        let name = |system, signature| of(system, signature, "a.toml", 1);
        let one =
            name("kv", "panic:src/server.rs:index out of bounds: the len is # but the index is #, which is too much");
        assert!(one.starts_with("panic-src-server-rs-index-out-of-bounds-"), "{one}");
        assert!(one.len() <= LONGEST_SLUG + 9, "{one}");
        assert_ne!(name("kv", "linearizable"), name("kw", "linearizable"));
        assert_eq!(name("kv", "linearizable"), name("kv", "linearizable"));
        assert!(name("kv", "../..").starts_with("failure-"));
        assert_eq!(name("kv", "expect:crash"), of("kv", "expect:crash", "b.toml", 2));
    }

    fn failure(signature: &str, seed: u64) -> Failure {
        let replay = "cargo dst replay x.toml 3".to_owned();
        let (signature, explanation) = (signature.to_owned(), "stderr:\nlast words".to_owned());
        Failure {
            node: None,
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
            repeats: false,
            file_systems: None,
            scenarios: BTreeMap::new(),
            examples: Vec::new(),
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
        fn build(&self, _: &seedbed::NoArgs, cluster: &mut seedbed::Cluster) {
            cluster.nodes("server", 1);
        }
    }

    #[test]
    fn a_run_that_ends_its_process_is_not_made_again() {
        let systems: [Box<dyn seedbed::DynSystem>; 1] = [Box::new(Idle)];
        let registry = Registry::new(&systems);
        let out = tempfile::tempdir().unwrap();
        let path = out.path().join("idle.toml");
        fs::write(&path, "[system]\nname = \"idle\"\n[run]\nmain = \"1s\"\n").unwrap();
        let loaded = scenarios::load_one(&path, &registry).unwrap();
        let subject = Subject { loaded, planted: Vec::new() };
        let place = out.path().join("hang");
        let batch = Batch::new(Workers::Threads, Limits::default(), Arc::new(Silent));
        let note = bundle(out.path(), &place, &failure("process:hang", 3), &subject, &batch, None).unwrap();
        assert_eq!(note, None, "that it is not made again is as it should be");
        let mut files: Vec<_> = fs::read_dir(&place).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        files.sort();
        assert_eq!(files, [directory::MANIFEST, "README.md", "scenario.toml"]);
        let readme = fs::read_to_string(place.join("README.md")).unwrap();
        for text in ["cargo dst replay x.toml 3", "it was not repeated here", "last words"] {
            assert!(readme.contains(text), "{readme}");
        }
    }
}
