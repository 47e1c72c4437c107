//! The file of a saved run. It may be committed, so all its paths are relative to the project.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use check::sort;
use seedbed::host::image::digest_of;
use seedbed::scenario::{Presets, Replay, ScenarioFile, Source};
use toml::de::{DeTable, DeValue};

use super::store::{self, Key};
use super::{SavedRun, hash_of_text};
use crate::base::files;
use crate::base::observer::Observer;
use crate::base::output::{Destination, Kind};

/// The entry of `[inputs]` that has the build of `dst`. All others are images or paths.
pub(crate) const BUILD: &str = "dst";

/// A scenario with a new table `[replay]` at its end.
pub(crate) fn with_replay(scenario: &str, replay: &Replay) -> String {
    let tables = without_table(&without_table(scenario, "replay"), "inputs");
    format!("{}\n\n{replay}", tables.trim())
}

/// The text of a saved run that needs no other file. For programs it ends with the hashes of the files that were read,
/// by which a host without the saved inputs can name a difference.
pub(crate) fn text(run: &SavedRun) -> String {
    let text = with_replay(&run.scenario, &run.replay);
    let Some(inputs) = &run.inputs else { return text };
    let mut hashes = BTreeMap::from([(BUILD.to_owned(), run.build.clone())]);
    hashes.extend(inputs.executables.iter().filter_map(|(name, path)| Some((name.clone(), digest_of(path)?))));
    for (path, hash) in inputs.files.contents() {
        let path =
            path.strip_prefix(&inputs.places.project).map_or_else(|_| path.clone(), |it| Path::new(".").join(it));
        // Nobody else has this home directory.
        if !path.starts_with(&inputs.places.home) {
            hashes.insert(path.display().to_string(), hash.clone());
        }
    }
    format!("{text}\n{}", ScenarioFile { inputs: hashes, ..ScenarioFile::default() })
}

/// Writes the file of a saved run, and puts its inputs in the store.
///
/// The file includes those of `sources` by their paths, as its scenario did. With copies of their texts, a corpus entry
/// would keep testing the code of the day on which it was saved.
///
/// # Errors
///
/// If the file cannot be written.
pub(crate) fn write(file: &Destination, mut run: SavedRun, sources: &[Source], observer: &dyn Observer) -> Result<()> {
    run.scenario = text(&run);
    let text = with_paths_of_includes(&run.scenario, sources, files::directory(file.path()));
    file.write(text.as_str())?;
    run.sources.insert(hash_of_text(&Source::new("", &text)));
    store::save(&Key::of_file(&text), &run, observer);
    Ok(())
}

/// An included file in the text of a composed scenario: `include = [PATH, TEXT]`.
struct Include<'a> {
    span: Range<usize>,
    path: &'a Path,
    text: &'a str,
}

fn find_includes<'a>(value: &'a DeValue<'_>, found: &mut Vec<Include<'a>>) {
    for element in value.as_array().into_iter().flatten() {
        find_includes(element.get_ref(), found);
    }
    for (key, inner) in value.as_table().into_iter().flatten() {
        let strings = inner.get_ref().as_array().into_iter().flatten().filter_map(|it| it.get_ref().as_str());
        match Vec::from_iter(strings)[..] {
            [path, text] if key.get_ref() == "include" => {
                found.push(Include { span: inner.span(), path: path.trim_start_matches("./").as_ref(), text })
            }
            _ => find_includes(inner.get_ref(), found),
        }
    }
}

/// Replaces each copy of one of `sources` by its path from a directory. The files of presets have no path, and stay.
fn with_paths_of_includes(scenario: &str, sources: &[Source], directory: &Path) -> String {
    let Ok(document) = DeTable::parse(scenario) else { return scenario.to_owned() };
    let document = DeValue::Table(document.into_inner());
    let mut includes = Vec::new();
    find_includes(&document, &mut includes);
    sort::by_key(&mut includes, |include| include.span.start);

    let mut text = scenario.to_owned();
    for include in includes.into_iter().rev() {
        let namesakes = sources.iter().filter(|source| Path::new(source.path()).ends_with(include.path));
        // The texts differ if the run was replayed from its saved inputs, after a fix.
        let source = namesakes.min_by_key(|source| source.text() != include.text);
        if let Some(source) = source.filter(|source| !source.path().starts_with(Presets::DIRECTORY)) {
            let path = relative(source.path().as_ref(), directory);
            text.replace_range(include.span, &toml::Value::from(path.display().to_string()).to_string());
        }
    }
    text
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
    let Some((to, from)) = file.canonicalize().ok().zip(directory.canonicalize().ok()) else { return file.to_owned() };
    let common = to.iter().zip(&from).take_while(|(one, other)| one == other).count();
    from.iter().skip(common).map(|_| "..".as_ref()).chain(to.iter().skip(common)).collect()
}

/// Removes the lines that define a table, whether it has a header, dotted keys or braces.
fn without_table(source: &str, name: &str) -> String {
    let mut spans: Vec<Range<usize>> = Vec::new();
    if let Ok(document) = DeTable::parse(source)
        && let Some((key, table)) = document.get_ref().get_key_value(name)
    {
        spans.extend([key.span(), table.span()]);
        let entries = table.get_ref().as_table().into_iter().flatten();
        spans.extend(entries.map(|(key, value)| key.span().start..value.span().end));
    }
    let mut kept = String::new();
    let mut start = 0;
    for line in source.split_inclusive('\n') {
        let end = start + line.len();
        if spans.iter().all(|span| span.end <= start || end <= span.start) {
            kept += line;
        }
        start = end;
    }
    kept
}

/// Replaces the digest in the file of a corpus entry, and leaves the rest of its text as it is.
///
/// # Errors
///
/// If the file cannot be read or written, or no longer has a digest.
pub(crate) fn record_digest(file: &Path, digest: &str) -> Result<()> {
    let mut source = fs::read_to_string(file).with_context(|| format!("cannot read `{}`", file.display()))?;
    let span = digest_span(&source).with_context(|| format!("`{}` no longer has a digest", file.display()))?;
    source.replace_range(span, &format!("\"{digest}\""));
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

fn digest_span(source: &str) -> Option<Range<usize>> {
    let document = DeTable::parse(source).ok()?;
    let replay = document.get_ref().get("replay")?.get_ref();
    Some(replay.get("digest").or(replay.get("frozen"))?.span())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_replay_table_is_removed_in_any_form() {
        let system = "[system]\nname = 'kv'\n";
        for replay in [
            "[replay]\nseed = 18446744073709551615\nplanted = [\n  'a',\n]\n",
            "replay = { seed = 1 }\n",
            "replay.seed = 1\nreplay.digest = ''\n",
            "",
        ] {
            assert_eq!(without_table(&format!("# why\n{replay}{system}"), "replay"), format!("# why\n{system}"));
        }
    }
}
