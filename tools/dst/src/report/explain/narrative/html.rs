//! The texts of a narrative in HTML. `page/diagram.js` draws the diagram beside them.

use super::emphasis;
use super::sentences::Sentence;
use crate::report::markup::escaped;
use seedbed::trace::escape;

/// Renders a sentence as a list item, a click on which selects its event.
pub(super) fn item(sentence: &Sentence) -> String {
    let mut html = format!("<li data-event=\"{}\"><time>{}</time><span>", sentence.event, sentence.time);
    for part in emphasis::split(&sentence.text, &sentence.subjects) {
        let text = printable(part.text);
        html += &if part.is_subject { format!("<mark>{text}</mark>") } else { text };
    }
    html + "</span></li>"
}

/// Renders each line as a paragraph. Its indentation becomes a margin, so that it also applies where the line wraps.
pub(super) fn paragraphs(lines: &[String]) -> String {
    let mut html = String::new();
    for line in lines.iter().flat_map(|text| text.lines()) {
        let text = line.trim_start();
        html += &format!("<p style=\"--indent: {}\">{}</p>", line.len() - text.len(), printable(text));
    }
    html
}

/// Escapes a text, and removes the colour codes that a program has printed.
pub(super) fn printable(text: &str) -> String {
    escaped(&escape::for_file(text))
}
