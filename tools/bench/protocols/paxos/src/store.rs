//! The deterministic state machine.

use std::collections::BTreeMap;

use crate::bug;
use crate::wire::Command;

#[derive(Default)]
pub struct Store {
    pub texts: BTreeMap<String, String>,
    /// The last sequence number that was executed for each client.
    sessions: BTreeMap<u64, u64>,
}

impl Store {
    pub fn execute(&mut self, command: &Command) {
        // A client retries, so a command can be chosen in several slots, even after the client's next command.
        let last = self.sessions.entry(command.client).or_default();
        let mut is_repeated = command.sequence <= *last;
        if bug("late-duplicate") {
            is_repeated = command.sequence == *last;
        }
        if is_repeated {
            return;
        }
        *last = command.sequence;
        let text = self.texts.entry(command.key.clone()).or_default();
        if !command.is_append {
            text.clear();
        }
        text.push_str(&command.text);
    }
}
