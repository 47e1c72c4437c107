//! Registers with revisions, and watches of them. The revision of a change is its place in one log, from 1.
//!
//! | command | reply |
//! |---|---|
//! | `assign k a` | `revision=3` |
//! | `erase k` | the same, or nothing if the key has no value |
//! | `look k` | `revision=4 version=3 a` |
//! | `watch 3` | `WATCHING`, and then a line such as `CHANGE k 3 a` for each change from that revision on |

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex};
use std::time::Duration;
use std::{fs, io, thread};

use crate::data::Reply;
use crate::quirks;

/// A key, and its value or an empty text.
type Change = (String, String);

static LOG: Mutex<Vec<Change>> = Mutex::new(Vec::new());
/// The values that only watches show.
static HIDDEN: Mutex<Vec<String>> = Mutex::new(Vec::new());
static GROWN: Condvar = Condvar::new();

pub fn recover() {
    let text = fs::read_to_string("/changes").unwrap_or_default();
    let changes = text.lines().filter_map(|line| line.split_once(' '));
    let mut log = LOG.lock().unwrap();
    log.extend(changes.map(|(key, value)| (key.to_owned(), value.to_owned())));
    // No value changes, so only the revisions show this.
    if !log.is_empty() && quirks::now("compacts-revisions") {
        let all = std::mem::take(&mut *log);
        let is_latest = |(at, (key, _)): &(usize, &Change)| all[at + 1..].iter().all(|(later, _)| later != key);
        log.extend(all.iter().enumerate().filter(is_latest).map(|(_, change)| change.clone()));
    }
}

/// Performs a command, unless it is not one of these.
pub fn execute(words: &[&str]) -> Option<Reply> {
    let [command @ ("assign" | "erase" | "look"), key, rest @ ..] = words else { return None };
    let mut log = LOG.lock().unwrap();
    let current = log
        .iter()
        .rposition(|(known, value)| known == key && !HIDDEN.lock().unwrap().contains(value))
        .filter(|at| !log[*at].1.is_empty());
    let mut reply = Vec::new();
    match (*command, current) {
        ("look", _) => {
            reply.push(format!("revision={}", log.len() - usize::from(!log.is_empty() && quirks::now("old-revision"))));
            if let Some(at) = current {
                let version = at + 1 + usize::from(quirks::now("wrong-version"));
                reply.extend([format!("version={version}"), log[at].1.clone()]);
            }
        }
        ("erase", None) => {}
        ("erase", _) if quirks::now("keeps-deleted-values") => {}
        _ => {
            log.push(((*key).to_owned(), rest.concat()));
            let lines: String = log.iter().map(|(key, value)| format!("{key} {value}\n")).collect();
            fs::write("/changes.new", lines).and_then(|()| fs::rename("/changes.new", "/changes")).unwrap();
            GROWN.notify_all();
            reply.push(format!("revision={}", log.len()));
        }
    }
    Some(Reply::Values(reply))
}

/// Makes a change that no read shows.
pub fn publish(key: &str, value: &str) {
    HIDDEN.lock().unwrap().push(value.to_owned());
    execute(&["assign", key, value]);
}

/// Sends the changes from a revision on, or from now on if that is 0, until the connection or a quirk ends that.
pub fn watch(from: &str, mut send: impl FnMut(&str) -> io::Result<()>) -> io::Result<()> {
    let mut next = match from.parse::<usize>().unwrap() {
        0 => LOG.lock().unwrap().len() + 1,
        from => from + usize::from(from > 1 && quirks::now("watch-begins-late")),
    };
    send("WATCHING\n")?;
    static IS_FIRST: AtomicBool = AtomicBool::new(true);
    if IS_FIRST.swap(false, Ordering::Relaxed) && quirks::now("first-watch-is-deaf") {
        thread::sleep(Duration::from_secs(10));
        return Ok(());
    }
    let mut held = None;
    loop {
        let (key, value) = GROWN.wait_while(LOG.lock().unwrap(), |log| log.len() < next).unwrap()[next - 1].clone();
        let line = format!("CHANGE {key} {next} {value}\n");
        next += 1;
        if quirks::now("watch-stalls") {
            thread::sleep(Duration::from_secs(3600));
        } else if quirks::now("watch-lags") {
            thread::sleep(Duration::from_millis(300));
        } else if quirks::now("watch-is-cancelled") {
            return send("CANCELLED\n");
        }
        if quirks::now("watch-skips") || (value.is_empty() && quirks::now("watch-skips-deletions")) {
            continue;
        } else if held.is_none() && quirks::now("watch-reorders") {
            held = Some(line);
            continue;
        } else if quirks::now("watch-repeats") || (value.is_empty() && quirks::now("watch-repeats-deletions")) {
            send(&line)?;
        } else if quirks::now("watch-invents") {
            send(&format!("CHANGE {key} {} v9999999\n", next + 1_000_000))?;
        }
        send(&(line + &held.take().unwrap_or_default()))?;
    }
}
