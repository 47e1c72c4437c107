//! What programs have asked for in vain, for a reader who wants to know why a setup has failed.

use std::cmp::Reverse;
use std::path::Path;

use check::sort;
use seedbed_core::world::{Passthrough, World};

/// The most lines of the list.
const MAX_LINES: usize = 8;

/// From this number on, the paths in one directory share a line.
const GROUP: usize = 3;

/// Lists the requests that the simulator has declined, and the paths that only the host has. `output` is what the
/// program has said about its failure.
pub(super) fn describe(world: &World, output: &str) -> Vec<String> {
    let lists = [
        list("programs requested features that are not simulated", &world.host.declined, output),
        list("programs looked for paths that the host has and their node lacks", &hidden_paths(world), output),
    ];
    lists.into_iter().flatten().collect()
}

/// The missing paths that exist on the host, each once, with the most recent last.
fn hidden_paths(world: &World) -> Vec<String> {
    let _passthrough = Passthrough::begin();
    let mut hidden: Vec<String> = Vec::new();
    for path in world.host.missing.iter().filter(|path| Path::new(path).exists()) {
        let mut path = path.clone();
        world.kernel.secrets.mask(&mut path);
        hidden.retain(|earlier| *earlier != path);
        hidden.push(path);
    }
    hidden
}

/// Lists requests with the likeliest cause first, or returns `None` if there are none. `declined` has the most recent
/// request last.
///
/// A program that gives up often names what it lacks, and otherwise does so soon after the request. Most programs look
/// for many optional files, so a missing one says less than a declined call.
fn list(title: &str, declined: &[String], output: &str) -> Option<String> {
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
    (!lines.is_empty()).then(|| format!("{title}, the likeliest cause first:\n  {}", lines.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use super::list;

    #[test]
    fn what_the_program_names_comes_first_and_then_recent_calls() {
        let declined = ["io_setup", "/etc/app.conf", "prctl(PR_X)", "/sys/a", "/sys/b", "unshare", "/sys/c", "/opt/x"];
        let text = list("title", &declined.map(str::to_owned), "io_setup failed; see /etc/app.conf").unwrap();
        let lines: Vec<&str> = text.lines().skip(1).map(str::trim).collect();
        let grouped = "/sys/c, and 2 more in that directory";
        assert_eq!(lines, ["io_setup", "/etc/app.conf", "unshare", "prctl(PR_X)", "/opt/x", grouped]);
        assert_eq!(list("title", &[], "anything"), None);
    }
}
