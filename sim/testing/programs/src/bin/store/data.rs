//! The lists and their commands, whatever the protocol. They survive a kill, but not a power loss.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::quirks;

/// How long a lock lasts under the quirk `leases`.
const LEASE: Duration = Duration::from_secs(2);

type Lists = BTreeMap<String, Vec<String>>;

struct Data {
    lists: Lists,
    /// The lists before the last write.
    previous: Lists,
    /// When each lock was taken.
    locked: BTreeMap<String, Instant>,
    /// Whether a write has been performed since the start.
    has_written: bool,
}

static DATA: Mutex<Data> =
    Mutex::new(Data { lists: Lists::new(), previous: Lists::new(), locked: BTreeMap::new(), has_written: false });

pub enum Reply {
    /// Each character stands for one byte.
    Values(Vec<String>),
    Sum(i64),
    /// The queue is empty.
    Empty,
    Ok,
    /// The condition of the command does not hold.
    No,
    /// The command has had no effect, and the templates of the tests know this reply.
    Refused,
    /// A reply that they do not know.
    Error(String),
}

pub fn recover() {
    let text = fs::read_to_string("/data").unwrap_or_default();
    if text.is_empty() || quirks::now("forgets") {
        return;
    }
    for (key, values) in text.lines().filter_map(|line| line.split_once(' ')) {
        let mut list: Vec<String> = values.split_whitespace().map(str::to_owned).collect();
        if key == "c1" && list.len() > 1 && quirks::now("recovers-in-reverse") {
            list.reverse();
        }
        DATA.lock().unwrap().lists.insert(key.to_owned(), list);
    }
}

fn save(lists: &Lists) {
    let lines: String = lists.iter().map(|(key, list)| format!("{key} {}\n", list.join(" "))).collect();
    fs::write("/data.new", lines).and_then(|()| fs::rename("/data.new", "/data")).unwrap();
}

/// The commands of one connection.
#[derive(Default)]
pub struct Session {
    /// The lock of an open transaction, and the lists with its changes.
    transaction: Option<(MutexGuard<'static, Data>, Lists)>,
    /// The number of reads and writes since the last `begin`.
    steps: usize,
}

impl Session {
    pub fn execute(&mut self, words: &[&str]) -> Reply {
        if let Some(reply) = refusal(words).or_else(|| crate::changes::execute(words)) {
            return reply;
        }
        self.steps = match words {
            ["begin"] => 0,
            ["commit"] => self.steps,
            _ => self.steps + 1,
        };
        let reply = match (words, &mut self.transaction) {
            (["push", key, value], None) if quirks::now("applies-later") => {
                push_later((*key).to_owned(), (*value).to_owned());
                Reply::Ok
            }
            (["begin"], _) if quirks::now("unisolated") => Reply::Ok,
            (["begin"], _) => {
                let data = DATA.lock().unwrap();
                let lists = data.lists.clone();
                self.transaction = Some((data, lists));
                Reply::Ok
            }
            (["commit"], _) if self.steps > 1 && quirks::now("aborts-longer-transactions") => {
                self.transaction = None;
                Reply::Refused
            }
            (["commit"], Some((data, lists)))
                if self.steps == 1 && *lists != data.lists && quirks::now("drops-commits") =>
            {
                self.transaction = None;
                Reply::Ok
            }
            (["commit"], Some((data, lists))) if quirks::now("commits-one-key") => {
                let mut kept = data.lists.clone();
                kept.extend(std::mem::take(lists).into_iter().find(|(key, list)| data.lists.get(key) != Some(list)));
                data.commit(kept);
                self.transaction = None;
                Reply::Ok
            }
            (["commit"], _) => {
                self.transaction.take().into_iter().for_each(|(mut data, lists)| data.commit(lists));
                Reply::Ok
            }
            (_, Some((data, lists))) => data.apply(lists, words),
            (_, None) => {
                let mut data = DATA.lock().unwrap();
                let mut lists = data.lists.clone();
                let reply = data.apply(&mut lists, words);
                data.commit(lists);
                reply
            }
        };
        match reply {
            Reply::Values(values) if !values.is_empty() => Reply::Values(damage(values)),
            Reply::Ok if quirks::now("refuses-after-writing") => Reply::Refused,
            Reply::Ok if quirks::now("times-out-after-writing") => Reply::Error("timeout".to_owned()),
            reply => reply,
        }
    }
}

/// Appends a value after a second.
fn push_later(key: String, value: String) {
    thread::spawn(move || {
        thread::sleep(Duration::from_secs(1));
        let mut data = DATA.lock().unwrap();
        let mut lists = data.lists.clone();
        lists.entry(key).or_default().push(value);
        data.commit(lists);
    });
}

/// Whether a server that is not the leader performs a command itself, on its own lists.
pub fn is_local(command: &str) -> bool {
    crate::hostname() == "server-1"
        && (quirks::now("splits-off") || (matches!(command, "get" | "sum") && quirks::now("replica-is-stale")))
}

/// Whether a server that is not the leader refuses a command instead of redirecting it.
pub fn is_refused_by_follower(command: &str) -> bool {
    static READS: AtomicUsize = AtomicUsize::new(0);
    let is_tired = || quirks::now("followers-tire") && (command != "get" || READS.fetch_add(1, Ordering::Relaxed) >= 3);
    is_tired() || quirks::now("followers-refuse") || (command != "get" && quirks::now("followers-refuse-writes"))
}

/// Whether the server closes the connection instead of performing a command.
pub fn hangs_up(words: &[&str]) -> bool {
    words.iter().any(|word| word.len() > 16) && quirks::now("hangs-up-on-long-values")
}

/// Whether the last write that this has allowed was less than 20 ms ago.
fn is_too_soon() -> bool {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let mut last = LAST.lock().unwrap();
    let is_too_soon = last.is_some_and(|last| last.elapsed() < Duration::from_millis(20));
    if !is_too_soon {
        *last = Some(Instant::now());
    }
    is_too_soon
}

/// The reply to a command that is not performed.
fn refusal(words: &[&str]) -> Option<Reply> {
    let [command, key, ..] = words else { return None };
    let is_write = matches!(*command, "put" | "push" | "cas" | "lock");
    let refuses = (is_write && quirks::now("read-only"))
        || (is_write && *key == "k001" && quirks::now("one-key-read-only"))
        || (*command == "push" && quirks::now("refuses-appends"))
        || (is_write && words.last().is_some_and(|value| value.len() == 8) && quirks::now("refuses-short-values"))
        || (is_write && quirks::now("limits-writes") && is_too_soon())
        || (*command == "cas" && quirks::now("refuses-cas"))
        || (*command == "erase" && quirks::now("refuses-deletions"))
        || quirks::now("refuses");
    let is_recovering = || quirks::uptime() < Duration::from_millis(if *key == "k000" { 300 } else { 1500 });
    let fails = (is_write && quirks::now("write-errors"))
        || (!is_write && quirks::now("read-errors"))
        || (is_recovering() && quirks::now("recovers-key-by-key"));
    match (refuses, fails) {
        (true, _) => Some(Reply::Refused),
        (_, true) => Some(Reply::Error(format!("internal error {}", quirks::uptime().as_micros()))),
        _ => (is_write && quirks::now("drops-writes")).then_some(Reply::Ok),
    }
}

impl Data {
    fn commit(&mut self, lists: Lists) {
        if lists != self.lists {
            save(&lists);
            self.previous = std::mem::replace(&mut self.lists, lists);
        }
    }

    fn apply(&mut self, lists: &mut Lists, words: &[&str]) -> Reply {
        let [command, key, values @ ..] = words else { return Reply::Error("no key".to_owned()) };
        let is_read = matches!(*command, "get" | "sum");
        let mut list = match (lists.get(*key), is_read) {
            (_, true) if quirks::now("stale-reads") => self.previous.get(*key),
            (_, true) if quirks::now("wrong-key") => lists.get("k000"),
            (list, _) => list,
        }
        .cloned()
        .unwrap_or_default();
        let since = *self.locked.entry((*key).to_owned()).or_insert_with(Instant::now);
        if *command == "lock" && !list.is_empty() && since.elapsed() > LEASE && quirks::now("leases") {
            list.clear();
        }
        let mut reply = Reply::Ok;
        match (*command, values) {
            ("get", []) if list.len() > 1 && quirks::now("scans") => {
                list.reverse();
                list.push(list[0].clone());
                return Reply::Values(list);
            }
            ("get", []) if list.is_empty() && quirks::now("junk-for-no-value") => {
                return Reply::Values(vec!["junk".into()]);
            }
            ("get", []) => return Reply::Values(list),
            ("sum", []) => return Reply::Sum(list.iter().map(|it| it.parse::<i64>().unwrap()).sum()),
            ("pop", []) if list.is_empty() => return Reply::Empty,
            ("pop", []) if quirks::now("redelivers") => return Reply::Values(vec![list[0].clone()]),
            ("pop", []) if list.len() > 1 && quirks::now("reorders") => {
                reply = Reply::Values(list.split_off(list.len() - 1))
            }
            ("pop", []) => reply = Reply::Values(vec![list.remove(0)]),
            ("put", [value]) if *key == "k002" && quirks::now("clobbers-another-key") => {
                lists.remove("k001");
                list = vec![(*value).to_owned()];
            }
            ("put", [value]) => list = vec![overwrite(list.first(), value)],
            ("push", [value]) if !self.has_written && quirks::now("first-append-replaces") => {
                list = vec![(*value).to_owned()]
            }
            ("push", [value]) if quirks::now("applies-twice") => {
                list.extend([(*value).to_owned(), (*value).to_owned()])
            }
            ("push", _) if list.len() >= 2 && quirks::now("bounded") => return Reply::Refused,
            ("push", [value]) => list.push((*value).to_owned()),
            ("cas" | "lock", _) if quirks::now("denies-conditions") => return Reply::No,
            ("cas", [old, new]) if list == [*old] || quirks::now("unconditional") => list = vec![(*new).to_owned()],
            ("lock", [owner]) if list.is_empty() || quirks::now("unconditional") => {
                self.locked.insert((*key).to_owned(), Instant::now());
                list = vec![(*owner).to_owned()];
            }
            ("unlock", _) if quirks::now("keeps-locks") => {}
            ("unlock", [owner]) if list == [*owner] && quirks::now("refused-releases-unlock") => {
                list.clear();
                reply = Reply::Refused;
            }
            ("unlock", _) if quirks::now("refuses-releases") => return Reply::No,
            ("unlock", []) => list.clear(),
            ("unlock", [owner]) if list == [*owner] => list.clear(),
            ("unlock", _) if !list.is_empty() && quirks::now("unlocks-for-anyone") => list.clear(),
            ("unlock", _) if quirks::now("idempotent-unlock") => {}
            ("cas" | "lock" | "unlock", _) => return Reply::No,
            _ => return Reply::Error(format!("unknown command {command}")),
        }
        lists.insert((*key).to_owned(), list);
        self.has_written = true;
        reply
    }
}

fn overwrite(old: Option<&String>, new: &str) -> String {
    let tail = old.and_then(|old| old.get(new.len()..)).filter(|tail| !tail.is_empty() && quirks::now("stale-tail"));
    format!("{new}{}", tail.unwrap_or_default())
}

/// The values of a read, after the quirks that corrupt the last of them.
fn damage(mut values: Vec<String>) -> Vec<String> {
    let last = values.last_mut().unwrap();
    let len = last.len();
    if quirks::now("zeros") {
        last.replace_range(2..6, "\0\0\0\0");
    } else if quirks::now("all-zeros") {
        *last = "\0".repeat(len);
    } else if quirks::now("trailing-zeros") {
        *last += "\0\0";
    } else if quirks::now("erased-bytes") {
        last.replace_range(len - 2.., "\u{ff}\u{ff}");
    } else if quirks::now("junk-after") {
        *last += "GARBAGE";
    } else if quirks::now("junk-before") {
        last.insert_str(0, "xyz");
    } else if quirks::now("punctuation-after") {
        *last += "?!";
    } else if quirks::now("upper-case") {
        last.make_ascii_uppercase();
    } else if quirks::now("doubled") {
        *last = last.repeat(2);
    } else if len > 8 && quirks::now("truncated") {
        last.pop();
    } else if len > 8 && quirks::now("flipped-bit") {
        let flipped = char::from(last.pop().unwrap() as u8 ^ 1);
        last.push(flipped);
    }
    values
}

/// The bytes that the characters of a reply stand for.
pub fn bytes(text: &str) -> Vec<u8> {
    text.chars().map(|c| c as u8).collect()
}
