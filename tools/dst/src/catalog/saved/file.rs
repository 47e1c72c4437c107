//! Writes the file of a saved run: its scenario, followed by the tables `[replay]` and, for programs, `[inputs]`.
//!
//! The file may be committed, so all its paths are relative to the project.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use seedbed::host::image::digest_of;
use seedbed::scenario::{Presets, Replay, ScenarioFile, Source};

use super::spans::{Include, find_includes, value_span, with_entry, without_table};
use super::store::{self, Key};
use super::{SavedRun, hash_of_text};
use crate::base::observer::Observer;
use crate::base::output::{Destination, Kind};
use crate::base::{files, format};
use crate::catalog::inputs::private;

/// The entry of `[inputs]` that has the build of `dst`. All others are images or paths.
pub(crate) const BUILD: &str = "dst";

/// The version of Seedbed, for which the digests that it writes hold.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A scenario with a new table `[replay]` at its end, for a run that this `dst` has made.
pub(crate) fn with_replay(scenario: &str, replay: &Replay) -> String {
    let tables = without_table(&without_table(scenario, "replay"), "inputs");
    let replay = Replay { format: Some(Replay::FORMAT), version: Some(VERSION.to_owned()), ..replay.clone() };
    format!("{}\n\n{replay}", tables.trim())
}

/// Checks the format of a saved run without loading it, if the file exists.
///
/// # Errors
///
/// If the format is unknown.
pub(crate) fn check_format(file: &Path) -> Result<()> {
    let source = files::read_text(file).unwrap_or_default();
    value_span(&source, "format").map_or(Ok(()), |span| format::check(&source[span], Replay::FORMAT, file))
}

/// Whether a text has the key `seeds` in its table `[replay]`, as a regression scenario does.
pub(crate) fn has_seeds(source: &str) -> bool {
    value_span(source, "seeds").is_some()
}

/// The text of a saved run that needs no other file. For programs it ends with the hashes of the files that were read,
/// by which a host without the saved inputs can name a difference.
pub(crate) fn text(run: &SavedRun) -> String {
    let text = with_replay(&run.scenario, &run.replay);
    let Some(inputs) = &run.inputs else { return text };

    let mut hashes = BTreeMap::from([(BUILD.to_owned(), run.build.clone())]);
    for (name, path) in &inputs.executables {
        if let Some(image_digest) = digest_of(path) {
            hashes.insert(name.clone(), image_digest);
        }
    }
    for (path, hash) in inputs.files.contents() {
        let path = match path.strip_prefix(&inputs.places.project) {
            Ok(within_project) => Path::new(".").join(within_project),
            Err(_) => path.clone(),
        };
        // Leave out other files in the home directory, whose paths would mean nothing to another user.
        if !path.starts_with(&inputs.places.home) {
            hashes.insert(path.display().to_string(), hash.clone());
        }
    }
    format!("{text}\n{}", ScenarioFile { inputs: hashes, ..ScenarioFile::default() })
}

/// Writes the file of a saved run, and puts its inputs in the store.
///
/// `sources` are the files of the original scenario. The new file includes them by their paths, as the original did.
/// With copies of their texts, a corpus entry would keep testing the code of the day on which it was saved.
///
/// # Errors
///
/// If the file cannot be written.
pub(crate) fn write(file: &Destination, mut run: SavedRun, sources: &[Source], observer: &dyn Observer) -> Result<()> {
    // The store gets the self-contained text, and the file gets the version with paths.
    run.scenario = text(&run);
    let text = with_paths_of_includes(&run.scenario, sources, files::directory(file.path()));
    file.write(text.as_str())?;

    // The new file becomes a source of the run, so that a replay does not report it as changed.
    run.sources.insert(hash_of_text(&Source::new("", &text)));
    store::save(&Key::of_file(&text), &run, observer);
    Ok(())
}

/// Replaces each embedded copy of a [`private`] file by the path that leads to it from `directory`. `scenario` is
/// the one from which the text was made.
pub(crate) fn without_private_includes(text: &str, scenario: &Source, directory: &Path) -> String {
    let named = scenario.files().iter().skip(1);
    let private = Vec::from_iter(named.filter(|file| private::is_private(file.path().as_ref())).cloned());
    with_paths_of_includes(text, &private, directory)
}

/// Replaces each embedded copy of one of `sources` by the path that leads to it from `directory`.
fn with_paths_of_includes(scenario: &str, sources: &[Source], directory: &Path) -> String {
    let mut text = scenario.to_owned();
    // Editing from the end keeps the earlier spans valid.
    for include in find_includes(scenario).into_iter().rev() {
        let Some(source) = find_source(&include, sources) else { continue };
        // The files of presets have no path on the host, so their copies stay.
        if source.path().starts_with(Presets::DIRECTORY) {
            continue;
        }
        let path = relative(source.path().as_ref(), directory);
        let quoted = toml::Value::from(path.display().to_string()).to_string();
        text.replace_range(include.span, &quoted);
    }
    text
}

/// Finds the file from which an include was copied. Among files with its name, one with the same text is preferred. The
/// texts differ if the run was replayed from its saved inputs, after a fix.
fn find_source<'a>(include: &Include, sources: &'a [Source]) -> Option<&'a Source> {
    let mut same_name = sources.iter().filter(|source| Path::new(source.path()).ends_with(&include.path));
    let same_text = same_name.clone().find(|source| source.text() == include.text);
    same_text.or_else(|| same_name.next())
}

/// The path of a scenario from the working directory.
pub(crate) fn in_project(scenario: &str) -> String {
    if Path::new(scenario).is_relative() {
        scenario.to_owned()
    } else {
        relative(scenario.as_ref(), ".".as_ref()).display().to_string()
    }
}

/// The path that leads from a directory to a file, if both exist.
fn relative(file: &Path, directory: &Path) -> PathBuf {
    let Ok(to) = file.canonicalize() else { return file.to_owned() };
    let Ok(from) = directory.canonicalize() else { return file.to_owned() };
    pathdiff::diff_paths(to, from).expect("both paths are absolute")
}

/// Replaces the digest in the file of a corpus entry, with its format and version, and leaves the rest of its text as
/// it is.
///
/// # Errors
///
/// If the file cannot be read or written, or no longer has a digest.
pub(crate) fn record_digest(file: &Path, digest: &str) -> Result<()> {
    let mut source = files::read_text(file).with_context(|| format!("cannot read `{}`", file.display()))?;
    // A frozen run has its world digest under another key.
    let key = ["digest", "frozen"].into_iter().find(|key| value_span(&source, key).is_some());
    let key = key.with_context(|| format!("`{}` no longer has a digest", file.display()))?;
    source = with_entry(&source, key, &format!("\"{digest}\""), key);
    source = with_entry(&source, "version", &format!("\"{VERSION}\""), key);
    source = with_entry(&source, "format", &Replay::FORMAT.to_string(), "seed");
    destination(file)?.write(source)
}

/// Checks that the digest of a corpus entry can be replaced. If the entry is a symbolic link, its target is edited.
///
/// # Errors
///
/// If the file cannot be written.
pub(crate) fn destination(file: &Path) -> Result<Destination> {
    let target = if file.is_symlink() { file.canonicalize()? } else { file.to_owned() };
    let force = true;
    Destination::check_or_force(&target, Kind::Record, force)
}
