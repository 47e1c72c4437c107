//! A node for each workload of Maelstrom. It reads only compact JSON.
//!
//! | mode | the node |
//! |---|---|
//! | `central` | lets `n0` serve all requests, and passes broadcasts on to its neighbours once |
//! | `alone` | serves its clients from its own memory, and echoes in upper case |
//! | `lin-kv`, `seq-kv`, `lww-kv` | passes each request on to that service |
//! | `on:TYPE` | is as `central`, but answers that type with its further arguments; `ID` is the `msg_id` |
//! | `large` | is as `central`, and sends 2 MiB with each broadcast |
//! | `storm` | is as `central`, but returns all gossip to its sender |
//!
//! With a further argument, the keys of transactions are registers and not lists, and a read is that of a set.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// The text of the value of the first field of that name.
fn field<'a>(json: &'a str, name: &str) -> &'a str {
    let rest = json.split_once(&format!("\"{name}\":")).map_or("", |(_, rest)| rest);
    let mut depth = 0;
    let is_end = |c| {
        depth += i32::from("[{".contains(c)) - i32::from("]}".contains(c));
        depth < 0 || (depth == 0 && c == ',')
    };
    rest.split(is_end).next().unwrap()
}

pub fn node(mode: &str, lines: &[String]) {
    let mut neighbours = String::new();
    let mut messages = BTreeSet::new();
    let mut count = 0;
    let mut lists = BTreeMap::<String, Vec<String>>::new();
    for line in io::stdin().lines().map(Result::unwrap) {
        let [src, dest, body] = ["src", "dest", "body"].map(|name| field(&line, name));
        let kind = field(body, "type").trim_matches('"');
        let msg_id = field(body, "msg_id");
        let send = |src: &str, dest: &str, body: &str| println!(r#"{{"src":{src},"dest":{dest},"body":{body}}}"#);
        let reply =
            |fields: &str| send(dest, src, &format!(r#"{{"type":"{kind}_ok","in_reply_to":{msg_id}{fields}}}"#));
        match kind {
            _ if mode.strip_prefix("on:") == Some(kind) => {
                lines.iter().for_each(|line| println!("{}", line.replace("ID", msg_id)));
            }
            "gossip" if mode == "storm" => send(dest, src, body),
            "init" => reply(""),
            "topology" => {
                neighbours = field(field(body, "topology"), dest.trim_matches('"')).replace(['[', ']'], "");
                reply("");
            }
            "broadcast" | "gossip" => {
                let message = field(body, "message");
                let padding = " ".repeat(if mode == "large" { 2 << 20 } else { 0 });
                if messages.insert(message.to_owned()) && mode != "alone" {
                    let gossip = format!(r#"{{"type":"gossip","message":{message}}}{padding}"#);
                    neighbours.split_terminator(',').filter(|id| *id != src).for_each(|id| send(dest, id, &gossip));
                }
                if kind == "broadcast" {
                    reply("");
                }
            }
            "read" if !neighbours.is_empty() => {
                reply(&format!(r#","messages":[{}]"#, Vec::from_iter(messages.iter().cloned()).join(",")));
            }
            _ if mode.ends_with("-kv") => send(src, &format!("{mode:?}"), body),
            _ if mode != "alone" && dest != r#""n0""# => send(src, r#""n0""#, body),
            "echo" if mode == "alone" => reply(&format!(r#","echo":{}"#, field(body, "echo").to_uppercase())),
            "echo" => reply(&format!(r#","echo":{}"#, field(body, "echo"))),
            "generate" => {
                count += 1;
                reply(&format!(r#","id":{count}"#));
            }
            "add" if body.contains("element") => {
                messages.insert(field(body, "element").to_owned());
                reply("");
            }
            "read" if !lines.is_empty() => {
                reply(&format!(r#","value":[{}]"#, Vec::from_iter(messages.iter().cloned()).join(",")));
            }
            "send" => {
                let log = lists.entry(field(body, "key").to_owned()).or_default();
                reply(&format!(r#","offset":{}"#, log.len()));
                log.push(format!("[{},{}]", log.len(), field(body, "msg")));
            }
            "poll" => reply(&format!(r#","msgs":{{{}}}"#, poll(field(body, "offsets"), &lists))),
            "commit_offsets" => reply(""),
            "list_committed_offsets" => reply(r#","offsets":{}"#),
            "add" => {
                count += field(body, "delta").parse::<i64>().unwrap();
                reply("");
            }
            "read" => reply(&format!(r#","value":{count}"#)),
            "txn" => reply(&format!(r#","txn":[{}]"#, transact(field(body, "txn"), &mut lists, lines.is_empty()))),
            _ => std::process::exit(7),
        }
    }
}

/// At most three messages of each log.
fn poll(offsets: &str, logs: &BTreeMap<String, Vec<String>>) -> String {
    let batch = |(key, from): (&str, &str)| {
        let messages = logs.get(key).into_iter().flatten().skip(from.parse().unwrap()).take(3);
        format!("{key}:[{}]", Vec::from_iter(messages.cloned()).join(","))
    };
    offsets
        .trim_matches(['{', '}'])
        .split(',')
        .filter_map(|it| it.split_once(':'))
        .map(batch)
        .collect::<Vec<_>>()
        .join(",")
}

/// A register is the last value of its list.
fn transact(txn: &str, lists: &mut BTreeMap<String, Vec<String>>, has_lists: bool) -> String {
    let execute = |access: &str| {
        let [f, key, value] = access.split(',').collect::<Vec<_>>()[..] else { panic!("{access}") };
        let list = lists.entry(key.to_owned()).or_default();
        let value = match f {
            r#""r""# if has_lists => format!("[{}]", list.join(",")),
            r#""r""# => list.last().map_or("null", |last| last).to_owned(),
            _ => {
                list.push(value.to_owned());
                value.to_owned()
            }
        };
        format!("[{f},{key},{value}]")
    };
    txn.trim_matches(['[', ']']).split("],[").map(execute).collect::<Vec<_>>().join(",")
}
