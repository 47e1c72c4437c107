//! A store of words, whose variants differ in how they react to a disk error or to the end of a connection.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process;
use std::thread::sleep;
use std::time::{Duration, Instant};

use seedbed_test::{Cluster, FaultPoints};
use serde::{Deserialize, Serialize};

use super::no_faults;
use crate::reports::assert_contains;
use crate::server::SECOND;
use crate::verdicts::{assert_signature, pass};

/// What the server does when it cannot save a word.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Reaction {
    /// It replies with an error, and goes on.
    Refuses,
    /// The same, but it has advanced its offset, which it asserts at the next request.
    KeepsWrongOffset,
    SyncsAgain,
    /// It replies with an error. When the client repeats the request, it only syncs what it has written before.
    SyncsAtRetry,
    WritesAgain,
    Panics,
    Aborts,
    /// It replies with an error, and then fails an assertion without a message.
    RefusesAndAsserts,
    /// It replies with an error, closes its port, and takes a minute to stop.
    DrainsAndExits,
    DrainsAndPanics,
}

fn serve(reaction: Reaction) -> io::Result<()> {
    let mut log = File::options().append(true).create(true).open("/log")?;
    File::open("/")?.sync_all()?;
    let mut offset = log.metadata()?.len();
    let listener = TcpListener::bind("0.0.0.0:7000")?;

    let error = loop {
        let (mut stream, _) = listener.accept()?;
        let Some(Ok(word)) = BufReader::new(&stream).lines().next() else { continue };
        if reaction == Reaction::KeepsWrongOffset {
            assert!(offset == log.metadata()?.len(), "the offset is wrong");
        }
        if word == "LIST" {
            _ = stream.write_all(format!("{}\n", fs::read("/log")?.escape_ascii()).as_bytes());
            continue;
        }

        offset += word.len() as u64;
        let saved = save(&mut log, &word, reaction);
        _ = stream.write_all(if saved.is_ok() { b"OK\n" } else { b"NO\n" });
        assert!(saved.is_ok() || reaction != Reaction::RefusesAndAsserts);
        if let (Err(error), Reaction::DrainsAndExits | Reaction::DrainsAndPanics) = (saved, reaction) {
            break error;
        }
    };

    drop(listener);
    sleep(60 * SECOND);
    assert!(reaction != Reaction::DrainsAndPanics, "cannot save: {error}");
    process::exit(1)
}

fn save(log: &mut File, word: &str, reaction: Reaction) -> io::Result<()> {
    if reaction == Reaction::SyncsAtRetry && log.metadata()?.len() > 0 {
        return log.sync_all();
    }
    let mut append = || log.write_all(word.as_bytes()).and_then(|()| log.sync_all());
    match (append(), reaction) {
        (Err(_), Reaction::WritesAgain) => append(),
        (Err(_), Reaction::SyncsAgain) if log.metadata()?.len() > 0 => log.sync_all(),
        (Err(_), Reaction::Panics) => panic!("the disk is broken"),
        (Err(_), Reaction::Aborts) => process::abort(),
        (result, _) => result,
    }
}

/// Returns the reply, which is empty if the stream has ended without one.
fn call(request: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect("a:7000")?;
    stream.write_all(format!("{request}\n").as_bytes())?;
    let mut reply = String::new();
    BufReader::new(stream).read_line(&mut reply)?;
    Ok(reply)
}

fn keeps_a_word(cluster: &Cluster, reaction: Reaction, points: FaultPoints, is_confirmation: fn(&str) -> bool) {
    cluster.node_with("a", reaction, serve);
    let reply = cluster.fault_points(points).blocking_during(|| {
        let reply = call("apple")?;
        Ok(if reply == "NO\n" && reaction == Reaction::SyncsAtRetry { call("apple")? } else { reply })
    });
    let words = call("LIST").unwrap();
    assert!(words.contains("apple") || !reply.is_some_and(|reply| is_confirmation(&reply)), "the word is lost");
}

fn meets_disk_errors(cluster: &Cluster, reaction: Reaction) {
    keeps_a_word(cluster, reaction, FaultPoints::new().bad_links(false), |reply| reply == "OK\n");
}

/// Refuses all requests for a minute after a disk error.
fn serve_with_a_break() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7000")?;
    let (mut stream, _) = listener.accept()?;
    let mut resumes = Instant::now();
    for _ in BufReader::new(stream.try_clone()?).lines() {
        if Instant::now() >= resumes && File::create("/log").is_err() {
            resumes = Instant::now() + 60 * SECOND;
        }
        stream.write_all(if Instant::now() >= resumes { b"OK\n" } else { b"NO\n" })?;
    }
    // A node must not exit.
    listener.accept().map(drop)
}

/// Repeats a request until it is confirmed.
fn retry(cluster: &Cluster, delay: Duration) -> io::Result<()> {
    cluster.node("a", serve_with_a_break);
    let mut stream = TcpStream::connect("a:7000")?;
    let mut replies = BufReader::new(stream.try_clone()?).lines();
    let faults = cluster.fault_points(no_faults().disk_errors(true));
    stream.write_all(b"apple\n")?;
    while replies.next().transpose()?.as_deref() != Some("OK") {
        sleep(delay);
        stream.write_all(b"apple\n")?;
    }
    faults.heal();
    Ok(())
}

ignored! {
    fn trusts_a_closed_connection(cluster: Cluster) {
        keeps_a_word(&cluster, Reaction::Refuses, no_faults().bad_links(true), |reply| reply != "NO\n");
    }
    fn trusts_a_killed_server(cluster: Cluster) {
        cluster.node("a", || -> io::Result<()> {
            for mut stream in TcpListener::bind("0.0.0.0:7000")?.incoming().flatten() {
                BufReader::new(&stream).lines().next();
                stream.write_all(b"apple ")?;
                stream.write_all(b"pear\n")?;
            }
            Ok(())
        });
        let words = cluster.fault_points(no_faults().crashes(true)).blocking_during(|| Ok(call("LIST")?));
        assert!(words.is_none_or(|words| words == "apple pear\n"));
    }
    fn refuses(cluster: Cluster) {
        keeps_a_word(&cluster, Reaction::Refuses, FaultPoints::new(), |reply| reply == "OK\n");
    }

    fn syncs_again(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::SyncsAgain);
    }
    fn syncs_at_a_retry(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::SyncsAtRetry);
    }
    fn writes_again(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::WritesAgain);
    }
    fn keeps_a_wrong_offset(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::KeepsWrongOffset);
    }
    fn refuses_and_asserts(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::RefusesAndAsserts);
    }
    fn aborts(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::Aborts);
    }
    fn panics(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::Panics);
    }
    fn drains_and_exits(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::DrainsAndExits);
    }
    fn drains_and_panics(cluster: Cluster) {
        meets_disk_errors(&cluster, Reaction::DrainsAndPanics);
    }

    fn retries_without_a_delay(cluster: Cluster) -> io::Result<()> {
        retry(&cluster, Duration::ZERO)
    }
    fn retries_with_a_delay(cluster: Cluster) -> io::Result<()> {
        retry(&cluster, SECOND / 100)
    }
}

fn path(name: &str) -> String {
    format!("fault_points::words::{name}")
}

#[test]
fn the_end_of_a_stream_is_no_confirmation() {
    assert_signature(&path("trusts_a_closed_connection"), "test:failed");
    assert_signature(&path("trusts_a_killed_server"), "test:failed");
    pass(&path("refuses"));
}

#[test]
fn a_second_sync_does_not_save_what_the_first_has_dropped() {
    assert_signature(&path("syncs_again"), "test:failed");
    assert_signature(&path("syncs_at_a_retry"), "test:failed");
    pass(&path("writes_again"));
}

#[test]
fn an_assertion_after_a_handled_disk_error_fails() {
    assert_contains(&assert_signature(&path("keeps_a_wrong_offset"), "program:"), &["the offset is wrong"]);
    assert_signature(&path("refuses_and_asserts"), "program:");
}

#[test]
fn a_node_may_stop_at_a_disk_error_and_its_panics_are_listed() {
    pass(&path("aborts"));
    let result = pass(&path("drains_and_exits"));
    assert!(result["excuses"]["panic-at-disk-error"].is_null(), "{result}");

    for (name, message) in [("panics", "the disk is broken"), ("drains_and_panics", "cannot save")] {
        let result = pass(&path(name));
        assert!(result["excuses"]["panic-at-disk-error"].as_u64() >= Some(2), "{result}");
        assert_contains(&result["notes"].to_string(), &["words.rs:", message]);
    }
}

#[test]
fn a_retry_without_a_delay_is_a_runaway_loop() {
    assert_signature(&path("retries_without_a_delay"), "runaway");
    pass(&path("retries_with_a_delay"));
}
