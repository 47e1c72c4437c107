//! The replicated state: who holds which lock, until when.

use std::time::Duration;

use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::{planted, sometimes};
use serde::{Deserialize, Serialize};

/// The bound on clock drift, as a fraction. A holder shortens its lease accordingly.
pub const CLOCK_DRIFT: f64 = 0.05;

/// Identifies a grant: the index of its entry in the log.
pub type Token = u64;

/// A command to the table.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    /// Grant the lock of that name for that long, if it is free.
    Acquire(String, Duration),
    /// Free the lock, if the grant with that token holds it.
    Release(String, Token),
}

/// The locks that are held: the token of the grant, and when its lease expires, in the log time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Table(Map<String, (Token, Duration)>);

impl StateMachine for Table {
    type Command = Command;
    /// The token, if the lock is granted.
    type Reply = Option<Token>;
    /// The token of the grant that holds the lock of that name.
    type Query = String;
    type Answer = Option<Token>;

    fn apply(&mut self, at: &At, command: Command) -> Option<Token> {
        let held = self.0.len();
        self.0.retain(|_, (_, until)| at.now < *until);
        sometimes!(self.0.len() < held, "lock: a lease expires");
        match command {
            Command::Acquire(name, _) if self.0.contains_key(&name) => None,
            Command::Acquire(name, lease) => {
                let mut token = at.index;
                if planted!("lock.tokens-reused") {
                    token = self.0.values().map(|(token, _)| *token).max().unwrap_or(0) + 1;
                }
                self.0.insert(name, (token, at.now + lease));
                Some(token)
            }
            Command::Release(name, token) => {
                sometimes!(
                    self.query(&name).is_some_and(|held| held != token),
                    "lock: a release arrives after the next grant"
                );
                let mut may_release = self.query(&name) == Some(token);
                if planted!("lock.anyone-releases") {
                    may_release = true;
                }
                if may_release {
                    self.0.remove(&name);
                }
                None
            }
        }
    }

    fn query(&self, name: &String) -> Option<Token> {
        self.0.get(name).map(|(token, _)| *token)
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }
}
