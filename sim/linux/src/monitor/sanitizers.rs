//! Parses the reports of Go's race detector, AddressSanitizer and UndefinedBehaviorSanitizer in a program's output.
//!
//! A sanitizer may let its program go on, or exit with an ordinary code. So a report fails the node as soon as its
//! thread has written it. Only the output of an executable that was built with a sanitizer is read.

use loader::Sanitizer;
use seedbed_core::base::failure::ProgramFailure;

use super::failures::{fail_node_without_output, shown_line};
use crate::process::{ExitStatus, Thread};

/// The line before and after each report of a data race, and the write with which the report itself begins.
const RACE_RULE: &str = "==================\n";
const RACE: &str = "WARNING: DATA RACE";

/// A part of the first line of a report of AddressSanitizer, and the beginning of its last line that is of interest.
const ADDRESS_ERROR: &str = "==ERROR: AddressSanitizer: ";
const ADDRESS_SUMMARY: &str = "SUMMARY: AddressSanitizer: ";

/// What stands between the place and the message in the one line of UndefinedBehaviorSanitizer.
const UNDEFINED: &str = ": runtime error: ";

/// The packages whose functions access memory on behalf of their callers, as for a map or a slice.
const GO_RUNTIME: [&str; 5] = ["runtime.", "internal/", "sync.", "sync/atomic.", "reflect."];

/// The most bytes of a report that are kept, and the most lines that a failure shows.
const MAX_REPORT: usize = 256 << 10;
const MAX_LINES: usize = 60;

/// The exit code of the race detector. The node has failed by then, so only a parent process could see it.
const EXIT_CODE: u8 = 66;

/// A parsed report.
#[derive(Debug, PartialEq)]
struct Finding {
    how: ProgramFailure,
    /// What the identity adds to the signature.
    place: String,
    /// What has happened, as the rest of a sentence that begins with the program's name.
    what: String,
}

/// Takes bytes that a thread has printed, and fails its node if they complete a report.
pub(super) fn read(thread: &Thread, bytes: &[u8]) {
    let process = &thread.process;
    let Some(sanitizer) = process.exe().file.contents.sanitizer() else { return };
    if process.program().allows_crashes || process.has_ended() {
        return;
    }

    let text = String::from_utf8_lossy(bytes);
    let mut report = thread.unfinished.sanitizer_report.borrow_mut();
    let begins = match sanitizer {
        Sanitizer::GoRace => text == RACE,
        // A program with AddressSanitizer often has UndefinedBehaviorSanitizer too.
        _ => text.contains(ADDRESS_ERROR) || text.contains(UNDEFINED),
    };
    if begins {
        report.clear();
    } else if report.is_empty() || report.len() > MAX_REPORT {
        return;
    }
    report.push_str(&text);

    let finding = match sanitizer {
        Sanitizer::GoRace => report.strip_suffix(RACE_RULE).map(parse_race),
        _ if report.contains(ADDRESS_ERROR) => parse_address_error(&report),
        _ => parse_undefined_behavior(&report),
    };
    if let Some(Finding { how, place, what }) = finding {
        let lines: Vec<String> = what.lines().filter(|line| !line.is_empty()).take(MAX_LINES).map(shown_line).collect();
        fail_node_without_output(process, how, Some(&place), &lines.join("\n  "));
        process.end(ExitStatus::Exited(EXIT_CODE));
    }
}

/// `FILE:LINE` without its directory, which differs between hosts.
fn without_directory(place: &str) -> &str {
    place.rsplit('/').next().unwrap_or(place)
}

/// A frame in the report of a data race.
struct RaceFrame<'a> {
    function: &'a str,
    /// `FILE:LINE`.
    place: &'a str,
}

/// Parses a stack with two lines for each frame: `FUNCTION()`, and `FILE:LINE +0xOFFSET`. The outer frames of the
/// package `testing`, in which every test begins, are left out.
fn parse_race_stack<'a>(lines: &[&'a str]) -> Vec<RaceFrame<'a>> {
    let (pairs, _) = lines.as_chunks();
    let frames = pairs.iter().map(|&[function, place]| RaceFrame {
        function: function.trim_end_matches("()"),
        place: place.split(" +0x").next().unwrap_or(place),
    });
    frames.take_while(|frame| frame.function != "testing.tRunner").collect()
}

/// Parses the report of a data race. Its first two paragraphs are the conflicting accesses, and the others tell where
/// their goroutines were created. Each paragraph has a title and a stack.
fn parse_race(report: &str) -> Finding {
    let mut places = Vec::new();
    let mut what = "has a data race".to_owned();
    for (index, paragraph) in report[RACE.len()..].trim().split("\n\n").enumerate() {
        let lines = Vec::from_iter(paragraph.lines().map(str::trim));
        let Some((title, stack)) = lines.split_first() else { continue };
        let frames = parse_race_stack(stack);

        let is_access = index < 2;
        let is_in_runtime = |frame: &RaceFrame| GO_RUNTIME.iter().any(|package| frame.function.starts_with(package));
        if is_access && let Some(caller) = frames.iter().find(|frame| !is_in_runtime(frame)) {
            places.push(without_directory(caller.place));
        }

        // The creation of a goroutine is shown only as its `go` statement, and not at all if `testing` has that.
        let max_frames = if is_access { 8 } else { 1 };
        if is_access || frames.first().is_some_and(|frame| !frame.function.starts_with("testing.")) {
            what += &format!("\n{title}");
            for RaceFrame { function, place } in frames.iter().take(max_frames) {
                what += &format!("\n  at {place} in {function}");
            }
        }
    }

    // Which of the two accesses comes first depends on the seed.
    places.sort_unstable();
    let file = places.first().and_then(|place| place.rsplit_once(':')).map(|(file, _)| file.to_owned());
    Finding { how: ProgramFailure::DataRace(file), place: places.join(":"), what }
}

/// Parses a report of AddressSanitizer, or returns `None` if its summary line, `KIND PLACE in FUNCTION`, is not
/// complete yet. The map of shadow bytes that follows the summary is left out.
fn parse_address_error(report: &str) -> Option<Finding> {
    let (_, error) = report.split_once(ADDRESS_ERROR)?;
    let (details, rest) = error.split_once(ADDRESS_SUMMARY)?;
    let (summary, _) = rest.split_once('\n')?;
    let (kind, place) = summary.split_once(' ')?;
    let how = ProgramFailure::Sanitizer(kind.trim_end_matches(':').to_owned());
    let place = without_directory(place.split(" in ").next()?).to_owned();
    Some(Finding { how, place, what: format!("was stopped by AddressSanitizer: {}", details.trim_end()) })
}

/// Parses a report of UndefinedBehaviorSanitizer, which is the line `FILE:LINE:COLUMN: runtime error: MESSAGE`.
fn parse_undefined_behavior(report: &str) -> Option<Finding> {
    let (line, _) = report.split_once('\n')?;
    let (place, message) = line.split_once(UNDEFINED)?;
    // The program's own messages may say "runtime error" too, but not after a source location.
    let (_, number) = place.rsplit_once(':')?;
    if number.parse::<u32>().is_err() {
        return None;
    }
    Some(Finding {
        how: ProgramFailure::Sanitizer("undefined-behavior".to_owned()),
        place: without_directory(place).to_owned(),
        what: format!("has undefined behaviour at {place}: {message}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_race_has_the_same_names_whichever_access_comes_first() {
        let map =
            "  runtime.mapassign()\n      /go/runtime/map.go:9 +0x0\n  kv.(*Store).Put()\n      /a/put.go:12 +0x1d\n";
        let read = "  kv.Get()\n      /a/get.go:3 +0x2\n  testing.tRunner()\n      /go/testing/testing.go:7 +0x3\n";
        for [first, second] in [[map, read], [read, map]] {
            let created = "Goroutine 8 (running) created at:\n  kv.Open()\n      /a/open.go:5 +0x4\n";
            let found = parse_race(&format!("{RACE}\nWrite by 8:\n{first}\nPrevious read by 7:\n{second}\n{created}"));
            assert_eq!((&*found.how.to_string(), &*found.place), ("race:get.go", "get.go:3:put.go:12"));
            assert!(found.what.ends_with("at /a/open.go:5 in kv.Open") && !found.what.contains("tRunner"));
        }
    }

    #[test]
    fn a_report_is_complete_only_with_its_last_line() {
        let begun = format!("==7{ADDRESS_ERROR}heap-use-after-free on address 0x10\nREAD of size 4\n\n");
        assert_eq!(parse_address_error(&begun), None);
        let found =
            parse_address_error(&format!("{begun}{ADDRESS_SUMMARY}heap-use-after-free /a/u.c:2 in main\n")).unwrap();
        assert_eq!((&*found.how.to_string(), &*found.place), ("sanitizer:heap-use-after-free", "u.c:2"));
        assert_eq!(parse_undefined_behavior("a/u.c:2:59: runtime error: overflow\n").unwrap().place, "u.c:2:59");
        assert_eq!(parse_undefined_behavior("script: runtime error: a message of the program\n"), None);
    }
}
