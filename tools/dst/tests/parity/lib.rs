//! A cluster test whose behaviour the file `case` selects. `../it/dst/parity.rs` has the verdict of each case.

#![cfg(test)]

use std::hash::{BuildHasher, RandomState};
use std::net::{TcpListener, TcpStream};

use seedbed_test::{Cluster, History, Model, cluster};

const OPEN_PORT: &str = "a:7000";
const CLOSED_PORT: &str = "a:7001";

fn serve() {
    TcpListener::bind("0.0.0.0:7000").unwrap().incoming().for_each(drop);
}

#[cluster]
fn subject(cluster: Cluster) {
    // The bug needs a high digit, so the seed that is saved with it is a typical one in all other cases.
    let digit = RandomState::new().hash_one(0) % 10;
    cluster.node("a", serve);
    let history = History::new(Model::Register);
    let write_to = |address| history.write("k", 1).end(TcpStream::connect(address).map(drop));

    match &*std::fs::read_to_string("case").unwrap() {
        "correct" => write_to(OPEN_PORT),
        "bug" => {
            write_to(OPEN_PORT);
            assert!(digit < 5, "as planned");
        }
        "known-bug" => {
            write_to(OPEN_PORT);
            history.read("k").ok(Some(if digit == 0 { 2 } else { 1 }));
        }
        "mostly-serves" => write_to(if digit == 0 { CLOSED_PORT } else { OPEN_PORT }),
        "rarely-serves" => write_to(if digit == 0 { OPEN_PORT } else { CLOSED_PORT }),
        "never-serves" => write_to(CLOSED_PORT),
        "empty-history" => {}
        "unmet-obligation" => {
            cluster.invariant(|_, _: u64| {});
            write_to(OPEN_PORT);
        }
        other => panic!("there is no case `{other}`"),
    }
}
