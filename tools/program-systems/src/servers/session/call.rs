//! Requests that a client program performs. A session has one channel to that program, which outlives its links.

use std::rc::Rc;
use std::time::Duration;

use seedbed::history::{note_request, note_unmatched_reply};
use seedbed::system::{ObligationKind, note_attempts, note_effects, quiet_time_left};
use seedbed::{rand, time};
use seedbed_linux::program::Program;
use serde_json::Value;

use super::{Address, Link, Session, silence};
use crate::servers::base::template::{CLIENT, Values};
use crate::servers::config::params::Params;
use crate::servers::wire::process::Channel;
use crate::servers::wire::program::{Call, Kind, Message};
use crate::servers::wire::{Problem, Reply, readable};

/// The Python module that implements the protocol, and the directory in which a client program finds it.
const MODULE: &str = include_str!("../../../python/seedbed.py");
const MODULE_DIRECTORY: &str = "/seedbed";

impl Session<'_> {
    /// Sends a request to the client program, for the server of the link, and waits for its `ok`.
    pub(crate) async fn call(&mut self, call: Call<'_>, timeout: Duration) -> Result<Message, Problem> {
        if self.link.is_none() {
            let address = Address { node: self.choose_entry(), port: None };
            self.link = Some(Link::new(address));
        }
        let host = &self.link().address.node.name;
        let seed = match call.seed {
            Some(seed) => seed,
            None => rand::below(1 << u32::BITS) as u32,
        };
        let call = Call { host, seed: Some(seed), is_final: quiet_time_left().is_some(), ..call };

        let result = self.exchange_line(call, timeout).await;
        if let Err(Problem::Unmatched(unmatched)) = &result {
            note_unmatched_reply(&unmatched.shape);
        }
        if result.is_err() {
            self.close();
        }
        result
    }

    /// Writes the line of a request, and reads that of its reply.
    async fn exchange_line(&mut self, mut call: Call<'_>, timeout: Duration) -> Result<Message, Problem> {
        let mut channel = self.take_channel()?;
        let host = call.host;

        // Each process counts once towards the obligation that the client program works.
        let is_new = channel.is_unused();
        note_attempts(ObligationKind::ClientProgram, CLIENT, is_new.into());

        if let Some(params) = Params::of_run()
            && channel.claim_late_variables()
        {
            call.env = params.late_variables();
        }
        let line = channel.send(call);
        note_request(Some(host), || readable(&line));
        let result = time::timeout(timeout, channel.receive(Kind::Ok)).await;
        let result = result.unwrap_or_else(|_| Err(Problem::NoReply(silence(timeout))));

        // The channel is kept only after a reply. Otherwise a late reply could be taken for that of the next request.
        if matches!(result, Ok(_) | Err(Problem::Reported(..))) {
            note_effects(ObligationKind::ClientProgram, CLIENT, is_new.into());
            self.channel = Some(channel);
        }
        result
    }

    /// Takes the channel of the session, or opens one.
    fn take_channel(&mut self) -> Result<Channel, Problem> {
        if let Some(mut channel) = self.channel.take()
            && channel.is_waiting()?
        {
            return Ok(channel);
        }
        let params = Rc::clone(self.params);
        let observe = move |line: &str| params.observe(line);
        Ok(Channel::open(|| self.client_program(), self.params.roles[CLIENT].concurrent, observe))
    }

    /// The program of the role `client`, with the module `seedbed` at the end of its `PYTHONPATH`.
    fn client_program(&self) -> Program {
        let mut python_path = MODULE_DIRECTORY.to_owned();
        if let Some(given) = self.params.of_setup().roles[CLIENT].env.get("PYTHONPATH") {
            let given = given.fill(self.params.scope(self.this, &Values::new()));
            python_path = format!("{given}:{MODULE_DIRECTORY}");
        }

        let program = self.params.program().file(&format!("{MODULE_DIRECTORY}/seedbed.py"), MODULE);
        // Python does not sync its caches, and could not import a module whose cache a power loss has torn.
        program.env("PYTHONDONTWRITEBYTECODE", "1").env("PYTHONPATH", python_path)
    }

    /// Gives away the channel that has just confirmed a subscription, and only carries its changes from now on.
    pub(crate) fn detach_channel(&mut self) -> Channel {
        self.close();
        self.channel.take().expect("a channel is kept after its reply")
    }

    /// Performs a step with `call`. The result has a line for each element or field of the reply's value.
    pub(super) async fn call_step(&mut self, f: &str, timeout: Duration) -> Result<Reply, Problem> {
        let reply = self.call(Call { f, ..Call::default() }, timeout).await?;
        let value = reply.value.unwrap_or_default();
        let lines: Vec<String> = match &value {
            Value::Array(items) => items.iter().map(Value::to_string).collect(),
            Value::Object(fields) => fields.iter().map(|(name, value)| format!("{name:?}: {value}")).collect(),
            other => vec![other.to_string()],
        };
        Ok(Reply { result: lines.join("\n"), is_empty: value.is_null(), ..Reply::default() })
    }
}
