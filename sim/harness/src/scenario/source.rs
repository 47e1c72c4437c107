//! The path and the text of a scenario file.
//!
//! A scenario that extends or includes other files is *composed* into one text. A diagnostic must still point into the
//! file that the user wrote, so a composed source also keeps the original files, and the origin of each span.
//!
//! The original files share one range of offsets. If the scenario has 100 bytes, it takes the offsets 0 to 100, and its
//! base begins at 101. A span is therefore located in two steps: from the composed text to that range, and from there
//! to a file.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use check::sort;
use seedbed_core::base::text_file;
use serde::{Deserialize, Serialize};

use super::error::Diagnostic;

/// The maximum size of a scenario. Even a frozen run with thousands of faults stays far below it.
const MAX_MIB: u64 = 16;

/// The path and the text of a scenario file. It is cheap to clone.
///
/// If the file extends or includes others, the text is composed of them all, and no longer refers to them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    path: Arc<str>,
    text: Arc<str>,
    /// The offset of each line feed in the text.
    line_ends: Arc<[usize]>,
    /// The files of which the text is composed, or none.
    files: Arc<[Source]>,
    /// The origin of each key and value, in the order of the text. If this is empty, all spans refer to the original
    /// files already.
    spans: Arc<[SpanOrigin]>,
}

/// The place from which a key or a value of a composed text comes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpanOrigin {
    pub composed: Range<usize>,
    /// The span in the original files, counted as if their texts followed each other: see [`offset_after`].
    pub original: Range<usize>,
}

impl Source {
    /// Creates a source with this path and text, without reading from disk.
    pub fn new(path: &str, text: &str) -> Source {
        Source::composed(path, text, Vec::new(), Vec::new())
    }

    pub(super) fn composed(path: &str, text: &str, files: Vec<Source>, mut spans: Vec<SpanOrigin>) -> Source {
        sort::by_key(&mut spans, |origin| origin.composed.start);
        let line_ends = text.match_indices('\n').map(|(offset, _)| offset).collect();
        Source { path: path.into(), text: text.into(), line_ends, files: files.into(), spans: spans.into() }
    }

    /// Reads a scenario file. An unreadable file gives an empty text and a diagnostic.
    pub(super) fn read(path: &Path) -> (Source, Vec<Diagnostic>) {
        let name = path.display().to_string();
        let problem = match read_bytes(path).map(|bytes| text_file::decode(&bytes)) {
            Ok(Ok(text)) => return (Source::new(&name, &text), Vec::new()),
            Ok(Err(error)) => Diagnostic::error(format!("cannot read the scenario: {error}")),
            Err(error) => Diagnostic::error(format!("cannot read the scenario: {error}"))
                .help("give the path of a scenario file; `dst list scenarios` lists them"),
        };
        (Source::new(&name, ""), vec![problem])
    }

    /// The path of the file, as shown in errors.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The text of the file.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The files of which the text is composed, beginning with the scenario's own. It is empty if that names no other.
    pub fn files(&self) -> &[Source] {
        &self.files
    }

    /// Returns this source with another text in place of the value at `span`.
    #[must_use]
    pub fn replacing(&self, span: Range<usize>, new: &str) -> Source {
        let text = [&self.text[..span.start], new, &self.text[span.end..]].concat();
        let moved = |at: usize| if at < span.end { at } else { at + new.len() - span.len() };
        let spans = self.spans.iter().map(|SpanOrigin { composed, original }| SpanOrigin {
            composed: moved(composed.start)..moved(composed.end),
            original: original.clone(),
        });
        Source::composed(&self.path, &text, self.files.to_vec(), spans.collect())
    }

    /// The file from which a span of the text comes, and the span in that file.
    pub(super) fn locate(&self, span: &Range<usize>) -> (&Source, Range<usize>) {
        let span = self.original_span(span);
        for (index, file) in self.files.iter().enumerate().rev() {
            let offset = offset_after(&self.files[..index]);
            if offset <= span.start {
                return (file, span.start - offset..span.end - offset);
            }
        }
        (self, span)
    }

    /// Returns the original span of the smallest key or value that contains a span of the text.
    fn original_span(&self, span: &Range<usize>) -> Range<usize> {
        if self.spans.is_empty() {
            return span.clone();
        }

        // A list such as `[[fault]]` has the same span as its first entry. Searching backwards prefers the entry.
        let contains = |origin: &&SpanOrigin| origin.composed.start <= span.start && span.end <= origin.composed.end;
        let earlier = &self.spans[..self.spans.partition_point(|origin| origin.composed.start <= span.start)];
        let start = earlier.iter().rfind(contains).map(|origin| origin.composed.start);
        let innermost = earlier.iter().rev().take_while(|origin| Some(origin.composed.start) >= start);
        let smallest = innermost.filter(contains).min_by_key(|origin| origin.composed.len());
        match smallest {
            Some(origin) if !span.is_empty() => origin.original.clone(),
            // A span without an origin is shown at the beginning of the scenario's own file.
            _ => 0..0,
        }
    }

    /// The path of the file in which a span of the text begins, and its line there, from 1.
    pub(crate) fn line_of(&self, span: &Range<usize>) -> (&str, usize) {
        let (file, span) = self.locate(span);
        (file.path(), file.line_at(span.start))
    }

    /// The line of an offset in this source's own text, from 1.
    pub(super) fn line_at(&self, offset: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < offset)
    }
}

/// The offset at which the spans of the next file begin. The end of a file is a position of its own.
pub(super) fn offset_after(files: &[Source]) -> usize {
    files.iter().map(|file| file.text.len() + 1).sum()
}

/// Reads a file that a scenario names. Anything but a regular file, such as a pipe, might never open.
pub(super) fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    if path.metadata()?.is_file() { read_bytes(path) } else { Err(io::Error::other("it is not a regular file")) }
}

/// Reads at most [`MAX_MIB`], since the path may be that of a disk image or of a device without an end.
fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let limit = MAX_MIB << 20;
    let mut bytes = Vec::new();
    File::open(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("expected at most {MAX_MIB} MiB, found more")));
    }
    Ok(bytes)
}
