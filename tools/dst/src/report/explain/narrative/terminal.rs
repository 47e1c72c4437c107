//! The colours of a narrative in a terminal. As in a trace, the failure is red and faults are yellow. The console
//! removes the colours where they are not wanted.

use owo_colors::{OwoColorize, Style};
use seedbed::Outcome;

use super::emphasis::{self, Tone};
use super::sentences::Sentence;

/// Colours the words that state the outcome of a run.
pub(super) fn verdict(text: &str, outcome: Outcome) -> String {
    match outcome {
        Outcome::Pass => text.green().bold().to_string(),
        Outcome::Fail => text.red().bold().to_string(),
        Outcome::Unknown | Outcome::Skipped => text.yellow().bold().to_string(),
    }
}

/// Renders the line of a sentence, with its time aligned in `time_width` columns.
pub(super) fn line(sentence: &Sentence, time_width: usize) -> String {
    let style = match sentence.tone {
        Tone::Plain => Style::new(),
        Tone::Fault => Style::new().yellow(),
        Tone::Loss => Style::new().red(),
        Tone::Failure => Style::new().red().bold(),
    };
    // The padding has no colour, because wrapping finds the columns by their spaces.
    let mark = if sentence.is_loss { "x".red().bold().to_string() } else { " ".to_owned() };
    let padding = " ".repeat(time_width.saturating_sub(sentence.time.len()));
    let mut line = format!("{mark}  {padding}{}  ", sentence.time.dimmed());

    // In a line that a program has coloured, a subject could match within an escape sequence.
    let subjects = if sentence.text.contains('\x1b') { &[] } else { sentence.subjects.as_slice() };
    for part in emphasis::split(&sentence.text, subjects) {
        let style = if part.is_subject { Style::new().cyan().bold() } else { style };
        line += &style.style(part.text).to_string();
    }
    line + "\n"
}

#[cfg(test)]
mod tests {
    use anstream::adapter::strip_str;

    use super::*;

    /// The line of a fault whose subjects are all occurrences of `1`.
    fn fault(text: &str) -> String {
        let subjects = text.match_indices('1').map(|(at, _)| at..at + 1).collect();
        let time = "2s".to_owned();
        line(&Sentence { event: 0, time, text: text.to_owned(), is_loss: false, tone: Tone::Fault, subjects }, 3)
    }

    #[test]
    fn the_colour_of_a_sentence_resumes_after_a_subject() {
        assert!(fault("a 1 b").ends_with("\x1b[33ma \x1b[0m\x1b[36;1m1\x1b[0m\x1b[33m b\x1b[0m\n"));
    }

    #[test]
    fn emphasis_does_not_change_the_plain_text() {
        for text in ["a 1 b", "\x1b[1ma\x1b[0m 1 b"] {
            assert_eq!(strip_str(&fault(text)).to_string(), "    2s  a 1 b\n");
        }
    }
}
