//! A server that keeps a list of numbers in a log, and moves them to a snapshot once the log is long.
//!
//! `add NUMBER` appends to the list, and `count` returns its length. Either may be refused, and can then be repeated.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpListener;
use std::thread::sleep;
use std::time::Duration;

use seedbed_test::{buggify, knob};
use serde::{Deserialize, Serialize};

pub(super) const REFUSAL: &str = "busy";

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Version {
    Correct,
    /// The snapshot lacks the entry that has set it off. Only a restart shows that.
    ShortSnapshot,
}

struct Ledger {
    version: Version,
    entries: Vec<String>,
    /// The number of the entries that are in the log.
    logged: usize,
}

fn read_entries(file: &str) -> Vec<String> {
    fs::read_to_string(file).unwrap_or_default().lines().map(|line| format!("{line}\n")).collect()
}

impl Ledger {
    fn open(version: Version) -> Ledger {
        let log = read_entries("log");
        Ledger { version, logged: log.len(), entries: [read_entries("snapshot"), log].concat() }
    }

    fn add(&mut self, entry: &str) -> io::Result<()> {
        File::options().create(true).append(true).open("log")?.write_all(entry.as_bytes())?;
        self.entries.push(entry.to_owned());
        self.logged += 1;
        if self.logged >= knob!("ledger.snapshot-after", 5_000, 1..=50) {
            self.take_snapshot()?;
        }
        Ok(())
    }

    /// The test kills the server only while it is idle, so this needs to be neither atomic nor synced.
    fn take_snapshot(&mut self) -> io::Result<()> {
        let len = self.entries.len() - usize::from(self.version == Version::ShortSnapshot);
        fs::write("snapshot", self.entries[..len].concat())?;
        self.logged = 0;
        fs::remove_file("log")
    }

    fn answer(&mut self, request: &str) -> io::Result<String> {
        if buggify!("ledger.needless-refusal") {
            return Ok(REFUSAL.to_owned());
        }
        if let Some(entry) = request.strip_prefix("add ") {
            self.add(entry)?;
        }
        Ok(format!("OK {}\n", self.entries.len()))
    }
}

pub(super) fn serve(version: Version) -> io::Result<()> {
    let mut ledger = Ledger::open(version);
    for stream in TcpListener::bind("0.0.0.0:7000")?.incoming() {
        let mut stream = stream?;
        let mut request = String::new();
        BufReader::new(&stream).read_line(&mut request)?;
        sleep(knob!("ledger.delay", Duration::ZERO, Duration::from_millis(1)..=Duration::from_millis(20)));
        stream.write_all(ledger.answer(&request)?.as_bytes())?;
    }
    Ok(())
}
