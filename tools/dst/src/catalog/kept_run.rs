//! Corpus entries: scenario files whose `[replay]` table has a digest.
//!
//! A sweep makes only one run of such a file, the one that the table names. A seed gives the same run only with the
//! same code, so the run has *drifted* when its digest differs from the recorded one.

use std::fs;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result};
use seedbed::scenario::Replay;
use seedbed::{DynSystem, Report, Scenario};
use toml::de::DeTable;

use crate::base::output::{Destination, Kind};
use crate::base::text;
use crate::catalog::inputs;

/// The text of a new corpus entry for a run: its scenario, with a new `[replay]` table at the end.
pub(crate) fn text(scenario: &Scenario, system: &dyn DynSystem, planted: &[String], report: &Report) -> String {
    let origin = text::toml_comment(&format!("Kept from {}.", scenario.path()));
    let tables = without_table(&without_table(scenario.source(), "replay"), "inputs");
    let replay =
        Replay { seed: report.seed, planted: planted.to_vec(), frozen: None, digest: Some(report.digest.clone()) };
    let text = format!("{origin}\n{}\n\n{replay}", tables.trim());
    // The only input of a native system is its build, which the entry is meant to outlive.
    if report.has_programs() { inputs::append(&text, system, report) } else { text }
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
    Some(document.get_ref().get("replay")?.get_ref().get("digest")?.span())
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
