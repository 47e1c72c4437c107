//! The reports of Go's race detector, of AddressSanitizer and of UndefinedBehaviorSanitizer.
//!
//! A sanitizer may let its program go on, or exit with an ordinary code. So a report fails the node as soon as its
//! thread has written it. Only the output of an executable that was built with a sanitizer is read.

use platform::loader::Sanitizer;
use seedbed_core::base::failure::ProgramFailure;

use super::failures::{MAX_LINE_SHOWN, fail_node_without_output};
use crate::fd::console::printable;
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

/// A complete report, read.
#[derive(Debug, PartialEq)]
struct Finding {
    how: ProgramFailure,
    /// What the identity adds to the signature.
    place: String,
    /// What has happened, as a predicate.
    what: String,
}

/// Takes bytes that a thread has printed, and fails its node if they complete a report.
pub(super) fn read(thread: &Thread, bytes: &[u8]) {
    let process = &thread.process;
    let sanitizer = process.exe().file.contents.sanitizer();
    let Some(sanitizer) = sanitizer.filter(|_| !process.program().allows_crashes && !process.has_ended()) else {
        return;
    };
    let (text, mut report) = (String::from_utf8_lossy(bytes), thread.unfinished.sanitizer_report.borrow_mut());
    let begins = match sanitizer {
        Sanitizer::GoRace => text == RACE,
        // A program with AddressSanitizer often has the other one too.
        _ => text.contains(ADDRESS_ERROR) || text.contains(UNDEFINED),
    };
    if begins {
        report.clear();
    } else if report.is_empty() || report.len() > MAX_REPORT {
        return;
    }
    report.push_str(&text);
    let finding = match sanitizer {
        Sanitizer::GoRace => report.strip_suffix(RACE_RULE).map(of_race),
        _ if report.contains(ADDRESS_ERROR) => of_address(&report),
        _ => of_undefined(&report),
    };
    if let Some(Finding { how, place, what }) = finding {
        let lines = what
            .lines()
            .filter(|line| !line.is_empty())
            .take(MAX_LINES)
            .map(|line| printable(line).chars().take(MAX_LINE_SHOWN).collect());
        fail_node_without_output(process, how, Some(&place), &Vec::<String>::from_iter(lines).join("\n  "));
        process.end(ExitStatus::Exited(EXIT_CODE));
    }
}

/// `FILE:LINE` without its directory, which differs between hosts.
fn without_directory(place: &str) -> &str {
    place.rsplit('/').next().unwrap_or(place)
}

/// The first two paragraphs are the accesses, and the others tell where their goroutines were created. Each has a
/// title, and then two lines for each frame: the function and its place.
fn of_race(report: &str) -> Finding {
    let (mut places, mut what) = (Vec::new(), "has a data race".to_owned());
    for (index, paragraph) in report[RACE.len()..].trim().split("\n\n").enumerate() {
        let lines = Vec::from_iter(paragraph.lines().map(str::trim));
        let Some((title, frames)) = lines.split_first() else { continue };
        let frames =
            frames.as_chunks().0.iter().map(|[function, place]| {
                (function.trim_end_matches("()"), place.split(" +0x").next().unwrap_or(place))
            });
        // Every test begins in the same frames of `testing`.
        let frames = Vec::from_iter(frames.take_while(|(function, _)| *function != "testing.tRunner"));
        let is_access = index < 2;
        if is_access {
            let is_caller = |(function, _): &&(&str, &str)| !GO_RUNTIME.iter().any(|it| function.starts_with(it));
            places.extend(frames.iter().find(is_caller).map(|(_, place)| without_directory(place)));
        }
        let shown = &frames[..frames.len().min(if is_access { 8 } else { 1 })];
        if is_access || shown.first().is_some_and(|(function, _)| !function.starts_with("testing.")) {
            what += &format!("\n{title}");
            what.extend(shown.iter().map(|(function, place)| format!("\n  at {place} in {function}")));
        }
    }
    // Which of the two accesses comes first depends on the seed.
    places.sort_unstable();
    let file = places.first().and_then(|place| place.rsplit_once(':')).map(|(file, _)| file.to_owned());
    Finding { how: ProgramFailure::DataRace(file), place: places.join(":"), what }
}

/// The summary is `KIND PLACE in FUNCTION`. The map of shadow bytes that follows it is left out.
fn of_address(report: &str) -> Option<Finding> {
    let (details, summary) = report.split_once(ADDRESS_ERROR)?.1.split_once(ADDRESS_SUMMARY)?;
    let (kind, place) = summary.split_once('\n')?.0.split_once(' ')?;
    let how = ProgramFailure::Sanitizer(kind.trim_end_matches(':').to_owned());
    let place = without_directory(place.split(" in ").next()?).to_owned();
    Some(Finding { how, place, what: format!("was stopped by AddressSanitizer: {}", details.trim_end()) })
}

/// The line is `FILE:LINE:COLUMN: runtime error: MESSAGE`.
fn of_undefined(report: &str) -> Option<Finding> {
    let (place, message) = report.split_once('\n')?.0.split_once(UNDEFINED)?;
    place.rsplit_once(':').filter(|(_, number)| number.parse::<u32>().is_ok())?;
    let (how, what) = ("undefined-behavior".to_owned(), format!("has undefined behaviour at {place}: {message}"));
    Some(Finding { how: ProgramFailure::Sanitizer(how), place: without_directory(place).to_owned(), what })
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
            let found = of_race(&format!("{RACE}\nWrite by 8:\n{first}\nPrevious read by 7:\n{second}\n{created}"));
            assert_eq!((&*found.how.to_string(), &*found.place), ("race:get.go", "get.go:3:put.go:12"));
            assert!(found.what.ends_with("at /a/open.go:5 in kv.Open") && !found.what.contains("tRunner"));
        }
    }

    #[test]
    fn a_report_is_complete_only_with_its_last_line() {
        let begun = format!("==7{ADDRESS_ERROR}heap-use-after-free on address 0x10\nREAD of size 4\n\n");
        assert_eq!(of_address(&begun), None);
        let found = of_address(&format!("{begun}{ADDRESS_SUMMARY}heap-use-after-free /a/u.c:2 in main\n")).unwrap();
        assert_eq!((&*found.how.to_string(), &*found.place), ("sanitizer:heap-use-after-free", "u.c:2"));
        assert_eq!(of_undefined("a/u.c:2:59: runtime error: overflow\n").unwrap().place, "u.c:2:59");
        assert_eq!(of_undefined("script: runtime error: a message of the program\n"), None);
    }
}
