//! The requests of programs that the simulator has declined, for a reader who wants to know why a setup has failed.

use std::cmp::Reverse;
use std::path::Path;

use check::sort;

/// The most lines of the list.
const MAX_LINES: usize = 8;

/// From this number on, the paths in one directory share a line.
const GROUP: usize = 3;

/// Lists the requests with the likeliest cause first, or returns `None` if there are none. `declined` has the most
/// recent request last, and `output` is what the program has said about its failure.
///
/// A program that gives up often names what it lacks, and otherwise does so soon after the request. Most programs look
/// for many optional files, so a missing one says less than a declined call.
pub(super) fn describe(declined: &[String], output: &str) -> Option<String> {
    let is_named = |request: &str| output.contains(request.split('(').next().unwrap_or(request));
    let mut ranked: Vec<&str> = declined.iter().rev().map(String::as_str).collect();
    sort::by_key(&mut ranked, |request| (Reverse(is_named(request)), Path::new(request).is_absolute()));

    let directory = |request: &'_ str| {
        let path = Some(Path::new(request)).filter(|path| path.is_absolute() && !is_named(request));
        path.and_then(Path::parent).map(Path::to_owned)
    };
    let mut lines: Vec<String> = Vec::new();
    while let Some(&request) = ranked.first() {
        let parent = directory(request);
        let is_sibling = |other: &&str| parent.is_some() && directory(other) == parent;
        match ranked.iter().copied().filter(is_sibling).count() {
            siblings @ GROUP.. => {
                lines.push(format!("{request}, and {} more in that directory", siblings - 1));
                ranked.retain(|other| !is_sibling(other));
            }
            _ => lines.push(ranked.remove(0).to_owned()),
        }
    }
    if let Some(more @ 1..) = lines.len().checked_sub(MAX_LINES) {
        lines.splice(MAX_LINES.., [format!("and {more} more")]);
    }
    let title = "programs made requests that the simulator declined, the likeliest cause first:";
    (!lines.is_empty()).then(|| format!("{title}\n  {}", lines.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use super::describe;

    #[test]
    fn what_the_program_names_comes_first_and_then_recent_calls() {
        let declined = ["io_setup", "/etc/app.conf", "prctl(PR_X)", "/sys/a", "/sys/b", "unshare", "/sys/c", "/opt/x"];
        let text = describe(&declined.map(str::to_owned), "io_setup failed; see /etc/app.conf").unwrap();
        let lines: Vec<&str> = text.lines().skip(1).map(str::trim).collect();
        let grouped = "/sys/c, and 2 more in that directory";
        assert_eq!(lines, ["io_setup", "/etc/app.conf", "unshare", "prctl(PR_X)", "/opt/x", grouped]);
        assert_eq!(describe(&[], "anything"), None);
    }
}
