//! The CPU seconds until `dst sweep` first finds a planted bug, with and without `--search`: the tables of
//! `sim/guide/search.md`. The time is that of the whole command, with its start and its workers.
//!
//! Run it in the root of the repository, with the path of a `dst`, and `rare` or `no-expert` for one table alone.

#![allow(clippy::disallowed_methods, reason = "it runs on the machine")]

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, exit};
use std::{env, fs};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use serde_json::Value as Json;
use sim::Time;
use sim::scenario::search::{SEEDS, SHUFFLED};
use toml::{Table, Value};

/// The first seeds of the plain sweep, the search, and the search whose aimed faults come at random times.
const ARMS: [u64; 3] = [0, SEEDS.start, SHUFFLED.start];

/// Of the twenty bugs with the highest seeds in `found.lock`, the ten whose names have the highest SHA-256. The search
/// was developed with the other ten.
const WITHHELD: [&str; 10] = [
    "cache.old-copy-taken",
    "dfs.copies-without-the-source",
    "kv.scan-in-pages",
    "mapreduce.counters-added-again",
    "mapreduce.unknown-is-failed",
    "raft.no-fast-backup",
    "raft.snapshot-forgets-members",
    "raft.snapshot-part-stored-twice",
    "txn.earlier-coordinator-obeyed",
    "txn.snapshot-from-any-leader",
];

/// A planted bug, and where to look for it.
#[derive(Clone, Copy)]
struct Bug<'a> {
    dst: &'a str,
    name: &'a str,
    swarm: &'a str,
}

/// The result of one search.
#[derive(Default)]
struct Searched {
    seconds: f64,
    is_found: bool,
    /// Whether a run came to the line of the bug.
    is_reached: bool,
}

fn main() {
    let args: Vec<String> = env::args().skip(1).collect();
    let (dst, tables): (_, &[fn(&[Bug<'_>])]) = match &args[..] {
        [dst] => (dst, &[rare, no_expert]),
        [dst, table] if table == "rare" => (dst, &[rare]),
        [dst, table] if table == "no-expert" => (dst, &[no_expert]),
        _ => {
            eprintln!("error: expected `DST [rare|no-expert]`, found {args:?}");
            exit(2)
        }
    };
    let lock: BTreeMap<String, BTreeMap<String, u64>> = read("seeds/found.lock").try_into().unwrap();
    let swarms = lock.iter().filter(|(path, _)| path.ends_with("swarm.toml"));
    let mut bugs: Vec<_> = swarms.flat_map(|(swarm, bugs)| bugs.keys().map(|name| Bug { dst, name, swarm })).collect();
    bugs.sort_by_key(|bug| Reverse(lock[bug.swarm][bug.name]));
    tables.iter().for_each(|table| table(&bugs));
    println!("{:.0} CPU minutes", cpu_seconds() / 60.0);
}

/// Five searches of each arm for each withheld bug. One that runs out counts with its 20 seconds.
fn rare(bugs: &[Bug<'_>]) {
    println!("| bug | plain | search | shuffled | gain |\n|---|--:|--:|--:|--:|");
    let mut products = [1.0; 3];
    for name in WITHHELD {
        let bug = bugs.iter().find(|bug| bug.name == name).expect("a swarm finds each bug");
        print!("| `{name}` |");
        let means = ARMS.map(|arm| {
            let all = [1, 2, 3, 4, 5].map(|nth| bug.search(arm, nth, 20.0));
            let mean = all.iter().map(|one| one.seconds).sum::<f64>() / all.len() as f64;
            match all.iter().filter(|one| !one.is_found).count() {
                0 => print!(" {mean:.1} |"),
                missed => print!(" {mean:.1} ({missed}) |"),
            }
            mean
        });
        println!(" {:.1} |", means[0] / means[1]);
        products.iter_mut().zip(means).for_each(|(product, mean)| *product *= mean);
    }
    let [plain, search, shuffled] = products.map(|product| product.powf(1.0 / WITHHELD.len() as f64));
    println!("| geometric mean | {plain:.1} | {search:.1} | {shuffled:.1} | {:.1} |\n", plain / search);
}

/// One search of each arm for twenty bugs that a swarm without triggers has missed: first in the swarm that is declared
/// for the bug, then in its system's. Some were missed by chance, so the plain sweep gets a second try.
fn no_expert(bugs: &[Bug<'_>]) {
    println!("| bug | plain again | search | shuffled |\n|---|--:|--:|--:|");
    let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
    let declared = bugs.iter().map(|bug| (bug, Path::new(bug.swarm).to_owned()));
    let special = bugs.iter().filter(|bug| !bug.swarm.ends_with("/swarm.toml"));
    let (mut missed, mut found) = (BTreeSet::new(), [0; 3]);
    for (bug, swarm) in declared.chain(special.map(|bug| (bug, Path::new(bug.swarm).with_file_name("swarm.toml")))) {
        if missed.len() == 20 || missed.contains(bug.name) {
            continue;
        }
        fs::write(&file, without_triggers(read(&swarm)).to_string()).unwrap();
        let plain = Bug { swarm: file.path().to_str().unwrap(), ..*bug };
        let first = plain.search(ARMS[0], 6, 10.0);
        // A system's swarm may not even have the protocol of the bug.
        if first.is_found || !first.is_reached && swarm != Path::new(bug.swarm) {
            continue;
        }
        missed.insert(bug.name);
        let all = ARMS.map(|arm| plain.search(arm, 7, 10.0));
        found.iter_mut().zip(&all).for_each(|(found, one)| *found += u32::from(one.is_found));
        let cells = all.map(|one| if one.is_found { format!("{:.1}", one.seconds) } else { "–".to_owned() });
        println!("| `{}` | {} |", bug.name, cells.join(" | "));
    }
    println!("| found, of {} | {} |\n", missed.len(), found.map(|found| found.to_string()).join(" | "));
}

/// Removes each fault with `when`. One whose kind no periodic fault has becomes periodic, on a random server.
fn without_triggers(mut swarm: Table) -> Table {
    let kinds = |rule: &Table| -> BTreeSet<String> {
        let all = rule["do"].get("one_of").and_then(Value::as_array).cloned().unwrap_or(vec![rule["do"].clone()]);
        all.iter().flat_map(|what| what.as_table().unwrap().keys()).filter(|key| *key != "weight").cloned().collect()
    };
    let main = swarm.get("run").and_then(|run| run.get("main")?.as_str()).unwrap_or("6s");
    let main = main.parse::<Time>().unwrap().nanos();
    let mut rules: Vec<Table> = swarm["fault"].clone().try_into().unwrap();
    let allowed = rules.iter().filter(|rule| rule.contains_key("every")).flat_map(kinds).collect();
    rules.retain(|rule| !rule.contains_key("when") || !kinds(rule).is_subset(&allowed));
    for rule in &mut rules {
        let Some(when) = rule.remove("when") else { continue };
        let nodes = when.get("node").and_then(Value::as_str).unwrap_or("!client");
        rule.retain(|key, _| key != "times" && key != "delay");
        let text = format!("every.draw = ['{}ns', '{}ns']\n{rule}", main / 20, main / 2);
        *rule = text.replace("\"self\"", &format!("\"random({nodes})\"")).parse().unwrap();
    }
    swarm["fault"] = rules.into();
    swarm
}

impl Bug<'_> {
    /// Sweeps the n-th range of an arm's seeds, for at most `limit` CPU seconds. `--for` counts real time, so on a busy
    /// machine that takes several commands.
    fn search(&self, arm: u64, nth: u64, limit: f64) -> Searched {
        let (mut seed, mut result) = (arm + nth * 1_000_000, Searched::default());
        while result.seconds < limit && !result.is_found {
            let (before, left) = (cpu_seconds(), (limit - result.seconds).max(1.0));
            let flags = format!("--seeds {seed}..{} --for {left:.3}s --planted {}", seed + 1_000_000, self.name);
            let summary = self.dst("sweep", &format!("{flags} --jobs 1 --expect-found"));
            result.seconds += cpu_seconds() - before;
            result.is_reached |= summary["dose"]["planted"].as_u64() > Some(0);
            seed += summary["runs"].as_u64().unwrap();
            // A failure counts only if it needs the bug.
            let Json::Bool(true) = summary["planted"][0]["found"] else { continue };
            let hit = &summary["planted"][0]["first"];
            result.is_found = self.dst("replay", &hit["seed"].to_string())["signature"] != hit["signature"];
        }
        Searched { seconds: result.seconds.min(limit), is_found: result.is_found && result.seconds <= limit, ..result }
    }

    /// The last line of a command on the swarm.
    fn dst(&self, command: &str, flags: &str) -> Json {
        let output = Command::new(self.dst).args([command, self.swarm, "--json"]).args(flags.split(' ')).output();
        let output = output.unwrap_or_else(|error| panic!("cannot run `{}`: {error}", self.dst));
        assert!(matches!(output.status.code(), Some(0 | 1)), "{}: {output:?}", self.name);
        serde_json::from_str(String::from_utf8_lossy(&output.stdout).lines().last().unwrap()).unwrap()
    }
}

fn read(path: impl AsRef<Path>) -> Table {
    fs::read_to_string(path).expect("run this in the root of the repository").parse().unwrap()
}

/// The CPU time of all commands so far.
fn cpu_seconds() -> f64 {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).unwrap();
    (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6
}
