//! A service that keeps a list of items in a log and a snapshot, with a client that retries. Each planted bug needs
//! another kind of fault point.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use crate::server::SECOND;

pub(super) const NO_BUG: &str = "";
pub(super) const REPEATS_RETRIES: &str = "repeats retries";
pub(super) const REPLIES_BEFORE_SYNC: &str = "replies before sync";
pub(super) const IGNORES_WRITE_ERRORS: &str = "ignores write errors";
pub(super) const IGNORES_READ_ERRORS: &str = "ignores read errors";
pub(super) const TRUNCATES_EARLY: &str = "truncates early";
pub(super) const REFUSES_LEFTOVERS: &str = "refuses leftovers";

/// Exits at any disk error.
pub(super) fn serve(bug: String) -> io::Result<()> {
    assert!(bug != REFUSES_LEFTOVERS || !fs::exists("/new")?, "a compaction is under way");
    let mut log = File::options().append(true).create(true).open("/log")?;
    File::open("/")?.sync_all()?;
    for mut stream in TcpListener::bind("0.0.0.0:7000")?.incoming().flatten() {
        stream.set_read_timeout(Some(SECOND))?;
        let Some(Ok(request)) = BufReader::new(&stream).lines().next() else { continue };
        let reply = perform(&request, &mut log, &bug)?;
        if bug != REPLIES_BEFORE_SYNC {
            log.sync_all()?;
        }
        _ = stream.write_all(format!("{reply}\n").as_bytes());
        if bug == REPLIES_BEFORE_SYNC {
            log.sync_all()?;
        }
    }
    Ok(())
}

fn perform(request: &str, log: &mut File, bug: &str) -> io::Result<String> {
    match request.split_once(' ') {
        Some((_, item)) => {
            let written = log.write_all(format!("\nitem {item}.\n").as_bytes());
            if bug != IGNORES_WRITE_ERRORS {
                written?;
            }
        }
        None if request == "COMPACT" => compact(log, bug)?,
        None => return Ok(load(bug)?.join(" ")),
    }
    Ok("OK".to_owned())
}

fn load(bug: &str) -> io::Result<Vec<String>> {
    let mut bytes = if fs::exists("/snapshot")? { fs::read("/snapshot")? } else { Vec::new() };
    let log = fs::read("/log");
    bytes.extend(if bug == IGNORES_READ_ERRORS { log.unwrap_or_default() } else { log? });
    let text = String::from_utf8_lossy(&bytes);
    let whole = text.lines().filter_map(|line| line.strip_prefix("item ")?.strip_suffix('.'));
    let mut items = Vec::from_iter(whole.map(str::to_owned));
    if bug != REPEATS_RETRIES {
        items.dedup();
    }
    Ok(items)
}

fn compact(log: &File, bug: &str) -> io::Result<()> {
    let mut new = File::create("/new")?;
    for item in load(bug)? {
        new.write_all(format!("item {item}.\n").as_bytes())?;
    }
    new.sync_all()?;
    if bug == TRUNCATES_EARLY {
        log.set_len(0)?;
    }
    fs::rename("/new", "/snapshot")?;
    File::open("/")?.sync_all()?;
    log.set_len(0)
}

/// Sends a request, and once more after an error. It has no timeout.
pub(super) fn call(request: &str) -> io::Result<String> {
    let try_once = || {
        let mut stream = TcpStream::connect("basket:7000")?;
        stream.write_all(format!("{request}\n").as_bytes())?;
        BufReader::new(stream).lines().next().ok_or(io::ErrorKind::UnexpectedEof)?
    };
    try_once().or_else(|_| try_once())
}
