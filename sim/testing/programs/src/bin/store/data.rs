//! The data of the store and its commands, independent of the protocol.
//!
//! Each key has a list of values, which serves as a register, a set, a counter, a queue or a lock. A command is a list
//! of words, such as `push k000 v1`. The lists survive a kill, but not a power loss.
//!
//! The tests of Seedbed's checks need a server that misbehaves on request. A *quirk* is such a planted defect or
//! oddity, which is enabled by its name on the command line. Without the branches that [`quirks::now`] guards, this is
//! a correct server. A quirk can be limited to every n-th call of that function, so the call comes last in a condition.
//!
//! Some quirks concern particular keys. The clients use `k000`, `k001` and so on for the operations of their model, and
//! `c0` to `c2` for custom commands.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::quirks;

/// How long a lock lasts under the quirk `leases`.
const LEASE: Duration = Duration::from_secs(2);

/// The length of the clients' short values. Some quirks affect only these, and some only longer ones.
const SHORT_VALUE_LEN: usize = 8;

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
    /// The values that were read. Each character stands for one byte, so that a quirk can send invalid UTF-8.
    Values(Vec<String>),
    Sum(i64),
    /// The queue is empty.
    Empty,
    Ok,
    /// The condition of the command does not hold.
    No,
    /// The command has had no effect. The clients in the tests recognise this reply.
    Refused,
    /// An error that the clients in the tests do not recognise.
    Error(String),
}

/// Loads the lists that the previous process has saved.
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

/// Replaces the file `/data` without a sync. It has a line `KEY VALUE...` for each list.
fn save(lists: &Lists) {
    let lines: String = lists.iter().map(|(key, list)| format!("{key} {}\n", list.join(" "))).collect();
    fs::write("/data.new", lines).and_then(|()| fs::rename("/data.new", "/data")).unwrap();
}

/// An open transaction. It holds the lock on all data, so transactions are serial.
struct Transaction {
    data: MutexGuard<'static, Data>,
    /// A copy of the lists, with the changes of the transaction.
    lists: Lists,
}

/// The state of one connection.
#[derive(Default)]
pub struct Session {
    transaction: Option<Transaction>,
    /// The number of reads and writes since the last `begin`.
    steps: usize,
}

impl Session {
    /// Performs one command. Outside of a transaction, it is committed at once.
    pub fn execute(&mut self, words: &[&str]) -> Reply {
        if let Some(reply) = refusal(words) {
            return reply;
        }
        // Registers with revisions have their own commands and data.
        if let Some(reply) = crate::changes::execute(words) {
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
            (["begin"], _) => self.begin(),
            (["commit"], _) => self.commit(),
            (_, Some(Transaction { data, lists })) => data.apply(lists, words),
            (_, None) => {
                let mut data = DATA.lock().unwrap();
                let mut lists = data.lists.clone();
                let reply = data.apply(&mut lists, words);
                data.commit(lists);
                reply
            }
        };

        // The command has had its effect, but a quirk may still falsify the reply.
        match reply {
            Reply::Values(values) if !values.is_empty() => Reply::Values(damage(values)),
            Reply::Ok if quirks::now("refuses-after-writing") => Reply::Refused,
            Reply::Ok if quirks::now("times-out-after-writing") => Reply::Error("timeout".to_owned()),
            reply => reply,
        }
    }

    fn begin(&mut self) -> Reply {
        let data = DATA.lock().unwrap();
        let lists = data.lists.clone();
        self.transaction = Some(Transaction { data, lists });
        Reply::Ok
    }

    fn commit(&mut self) -> Reply {
        let transaction = self.transaction.take();
        if self.steps > 1 && quirks::now("aborts-longer-transactions") {
            return Reply::Refused;
        }

        // Under the quirk `unisolated` there is no transaction, and each command has been committed by itself.
        let Some(Transaction { mut data, mut lists }) = transaction else { return Reply::Ok };

        if self.steps == 1 && lists != data.lists && quirks::now("drops-commits") {
            return Reply::Ok;
        }
        if quirks::now("commits-one-key") {
            let first_change = lists.into_iter().find(|(key, list)| data.lists.get(key) != Some(list));
            lists = data.lists.clone();
            lists.extend(first_change);
        }
        data.commit(lists);
        Reply::Ok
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

    // Such a follower accepts only its first three reads.
    if quirks::now("followers-tire") {
        if command != "get" {
            return true;
        }
        let earlier_reads = READS.fetch_add(1, Ordering::Relaxed);
        if earlier_reads >= 3 {
            return true;
        }
    }
    quirks::now("followers-refuse") || (command != "get" && quirks::now("followers-refuse-writes"))
}

/// Whether the server closes the connection instead of performing a command.
pub fn hangs_up(words: &[&str]) -> bool {
    words.iter().any(|word| word.len() > 16) && quirks::now("hangs-up-on-long-values")
}

/// Limits the writes to one in 20 ms. Returns whether this write exceeds the limit, and otherwise records its time.
fn is_too_soon() -> bool {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let mut last = LAST.lock().unwrap();
    let is_too_soon = last.is_some_and(|last| last.elapsed() < Duration::from_millis(20));
    if !is_too_soon {
        *last = Some(Instant::now());
    }
    is_too_soon
}

/// The reply to a command that a quirk keeps from being performed, or `None` if the command goes ahead.
fn refusal(words: &[&str]) -> Option<Reply> {
    let [command, key, ..] = words else { return None };
    let is_write = matches!(*command, "put" | "push" | "cas" | "lock");

    let refuses = (is_write && quirks::now("read-only"))
        || (is_write && *key == "k001" && quirks::now("one-key-read-only"))
        || (*command == "push" && quirks::now("refuses-appends"))
        || (is_write
            && words.last().is_some_and(|value| value.len() == SHORT_VALUE_LEN)
            && quirks::now("refuses-short-values"))
        || (is_write && quirks::now("limits-writes") && is_too_soon())
        || (*command == "cas" && quirks::now("refuses-cas"))
        || (*command == "erase" && quirks::now("refuses-deletions"))
        || quirks::now("refuses");

    // Under the quirk `recovers-key-by-key`, the first key is available long before the others.
    let recovery_time = Duration::from_millis(if *key == "k000" { 300 } else { 1500 });
    let is_recovering = || quirks::uptime() < recovery_time;
    let fails = (is_write && quirks::now("write-errors"))
        || (!is_write && quirks::now("read-errors"))
        || (is_recovering() && quirks::now("recovers-key-by-key"));

    if refuses {
        Some(Reply::Refused)
    } else if fails {
        Some(Reply::Error(format!("internal error {}", quirks::uptime().as_micros())))
    } else if is_write && quirks::now("drops-writes") {
        Some(Reply::Ok)
    } else {
        None
    }
}

impl Data {
    fn commit(&mut self, lists: Lists) {
        if lists != self.lists {
            save(&lists);
            self.previous = std::mem::replace(&mut self.lists, lists);
        }
    }

    /// A copy of the list on which a command works.
    fn list_for(&mut self, lists: &Lists, command: &str, key: &str) -> Vec<String> {
        let is_read = matches!(command, "get" | "sum");
        let stored = if is_read && quirks::now("stale-reads") {
            self.previous.get(key)
        } else if is_read && quirks::now("wrong-key") {
            lists.get("k000")
        } else {
            lists.get(key)
        };
        let mut list = stored.cloned().unwrap_or_default();

        // The list of a lock holds its owner, and is empty while the lock is free.
        let locked_at = *self.locked.entry(key.to_owned()).or_insert_with(Instant::now);
        if command == "lock" && !list.is_empty() && locked_at.elapsed() > LEASE && quirks::now("leases") {
            list.clear();
        }
        list
    }

    /// Performs a read or a write on `lists`, which the caller commits.
    fn apply(&mut self, lists: &mut Lists, words: &[&str]) -> Reply {
        let [command, key, values @ ..] = words else { return Reply::Error("no key".to_owned()) };
        let mut list = self.list_for(lists, command, key);

        // A command that writes nothing returns early. The quirks of a command precede its correct behaviour.
        let mut reply = Reply::Ok;
        match (*command, values) {
            ("get", []) if list.len() > 1 && quirks::now("scans") => {
                list.reverse();
                // Like a scan of a hash table, this returns the values in another order, and one of them twice.
                list.push(list[0].clone());
                return Reply::Values(list);
            }
            ("get" | "pop", []) if list.is_empty() && quirks::now("junk-for-no-value") => {
                return Reply::Values(vec!["junk".into()]);
            }
            ("get", []) => return Reply::Values(list),
            ("sum", []) => return Reply::Sum(list.iter().map(|value| value.parse::<i64>().unwrap()).sum()),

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
            ("lock", _) if quirks::uptime() < LEASE && quirks::now("awaits-old-leases") => return Reply::No,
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

/// The value that a `put` stores. Under the quirk `stale-tail`, the end of a longer old value remains.
fn overwrite(old: Option<&String>, new: &str) -> String {
    let tail = old.and_then(|old| old.get(new.len()..)).unwrap_or_default();
    if !tail.is_empty() && quirks::now("stale-tail") { format!("{new}{tail}") } else { new.to_owned() }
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
    } else if len > SHORT_VALUE_LEN && quirks::now("truncated") {
        last.pop();
    } else if len > SHORT_VALUE_LEN && quirks::now("flipped-bit") {
        let flipped = char::from(last.pop().unwrap() as u8 ^ 1);
        last.push(flipped);
    }
    values
}

/// The bytes that the characters of a reply stand for.
pub fn bytes(text: &str) -> Vec<u8> {
    text.chars().map(|c| c as u8).collect()
}
