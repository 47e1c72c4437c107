//! Runs the steps of `init`, `after_start`, `setup` and actions in order, with their keys `on`, `retry` and `repeat`.
//!
//! A step involves up to two nodes: it *runs on* one, and its requests go to a *target*. With `on = "server-1"`, a
//! command runs on that server, whereas an HTTP request runs on the client and has the server as its target.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::scenario::Diagnostic;
use seedbed::system::{Excuse, note_excuse, run_on};
use seedbed::time::{self, Instant};
use seedbed::{OpError, Time, node, task};

use super::MORE_TIME;
use crate::servers::base::template::{CLIENT, Node, Values};
use crate::servers::base::{PAUSE, record};
use crate::servers::config::params::Params;
use crate::servers::config::request::{Request, Requests, Retry};
use crate::servers::session::Session;
use crate::servers::wire::Problem;

/// The time for one attempt of a step, if neither the step nor its phase has a limit.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The number of connections over which a step with `repeat` is sent.
const CONNECTIONS: usize = 32;

/// How a list of steps runs.
pub(super) struct Steps<'a> {
    pub params: &'a Rc<Params>,
    /// The key of the list in `[system]`.
    pub table: String,
    /// When a step must have succeeded. Without it, `retry` has no limit.
    pub deadline: Option<Instant>,
    /// The index of this execution in the recording, if it is recorded.
    pub recorded: Option<usize>,
}

/// A step that has not succeeded.
pub(super) struct StepError {
    pub error: Diagnostic,
    pub problem: Problem,
}

impl Steps<'_> {
    /// Runs all the steps. See [`Steps::run_from`].
    pub(super) async fn run(&self, steps: &Requests) -> Result<(), StepError> {
        self.run_from(steps, 0).await
    }

    /// Runs the steps from the one at index `first` on. A server or a client runs them itself. The operator that
    /// performs an action has no role in the scenario, and leaves them to `client-0`.
    pub(super) async fn run_from(&self, steps: &Requests, first: usize) -> Result<(), StepError> {
        let this = self.params.nodes().iter().find(|known| known.id == node::this());
        let default_node = this.unwrap_or(self.params.named(CLIENT)[0]);
        let mut values = Values::new();
        for (index, step) in steps.iter().enumerate().skip(first) {
            // Without `on`, the step runs once and has no particular target.
            let targets = match &step.on {
                Some(on) => self.params.named(on).into_iter().map(Some).collect(),
                None => vec![None],
            };
            for target in targets {
                // A command runs on its target, whereas `send` and `http` are sent to it.
                let node = target.unwrap_or(default_node);
                let runs_on = if step.run.is_some() { node } else { default_node };
                let result = self.attempt_with_retries(step, runs_on, target, &values).await;
                values = result.map_err(|problem| self.error(step, steps.key(&self.table, index), node, problem))?;
            }
        }
        Ok(())
    }

    /// Runs the steps on the running server, which also receives their requests. Each is repeated until it succeeds.
    pub(super) async fn run_for_this_server(&self, steps: &Requests) -> Result<(), StepError> {
        let this = self.params.this();
        let mut values = Values::new();
        for (index, step) in steps.iter().enumerate() {
            let step = Request { retry: Retry::Switch(true), ..step.clone() };
            // A `call` needs the client program, which only a client has.
            let runs_on = if step.call.is_some() { self.params.named(CLIENT)[0] } else { this };
            let result = self.attempt_with_retries(&step, runs_on, Some(this), &values).await;
            values = result.map_err(|problem| self.error(&step, steps.key(&self.table, index), this, problem))?;
        }
        Ok(())
    }

    /// Attempts a step once, or with `retry` until it succeeds. Returns `values` with the groups of its reply.
    async fn attempt_with_retries(
        &self,
        step: &Request,
        runs_on: &Node,
        target: Option<&Node>,
        values: &Values,
    ) -> Result<Values, Problem> {
        // The successes of all attempts count towards `repeat`.
        let unsent = Rc::new(Cell::new(step.repeat.unwrap_or(1)));
        let mut earlier_problem = None;
        loop {
            let problem = match self.attempt(step, runs_on, target, values, &unsent).await {
                Ok(values) => return Ok(values),
                Err(problem) => problem,
            };
            if step.retry.is_off() {
                return Err(problem);
            }
            if self.deadline.is_some_and(|deadline| time::now() + PAUSE >= deadline) {
                // The deadline may have cut the last attempt short. The previous problem is then more informative.
                if matches!(problem, Problem::NoReply(_))
                    && let Some(earlier) = earlier_problem
                {
                    return Err(earlier);
                }
                return Err(problem);
            }

            self.record_retry(&problem);
            earlier_problem = Some(problem);
            time::sleep_until(self.time_of_next_attempt(step)).await;
        }
    }

    fn record_retry(&self, problem: &Problem) {
        // Only the setup has a deadline. Its steps are expected to fail until the servers are up, and need no excuse.
        if self.deadline.is_none() {
            note_excuse(Excuse::RetriedStep);
        }
        if let Some(index) = self.recorded {
            let setback = Some((record::now(), problem.failure(OpError::Unknown)));
            record::with(|recording| recording.steps[index].setback = setback);
        }
    }

    fn time_of_next_attempt(&self, step: &Request) -> Instant {
        let after_pause = time::now() + step.retry.pause_or(PAUSE);
        let Some(deadline) = self.deadline else { return after_pause };
        // A long pause is cut short, so that the last attempt precedes the deadline.
        let last_chance = (deadline - PAUSE).max(time::now() + PAUSE);
        after_pause.min(last_chance)
    }

    /// The time limit for an attempt that begins now.
    fn timeout(&self, step: &Request) -> Duration {
        let time_left = self.deadline.map(|deadline| deadline.saturating_duration_since(time::now()));
        let timeout = match step.timeout {
            Some(timeout) => timeout.duration(),
            // A command may take long, whereas a request has the timeout of its connection.
            None if step.run.is_some() => time_left.unwrap_or(TIMEOUT),
            None => self.params.connect().timeout.duration(),
        };
        timeout.min(time_left.unwrap_or(Duration::MAX))
    }

    /// Attempts a step once on the node `runs_on`. Requests go to `target`, if that is given.
    async fn attempt(
        &self,
        step: &Request,
        runs_on: &Node,
        target: Option<&Node>,
        values: &Values,
        unsent: &Rc<Cell<u64>>,
    ) -> Result<Values, Problem> {
        let step = Request { timeout: Some(Time::new(self.timeout(step))), ..step.clone() };
        let sender = Sender {
            params: self.params.clone(),
            server: target.cloned(),
            step,
            values: values.clone(),
            unsent: unsent.clone(),
        };
        match run_on(runs_on.id, sender.send_all()).await {
            Some(result) => result,
            None => Err(Problem::NotSent(format!("{} is down", runs_on.name))),
        }
    }

    /// Describes the failure of the step at `key` in the scenario.
    fn error(&self, step: &Request, key: String, node: &Node, problem: Problem) -> StepError {
        let advice =
            if step.retry.is_off() { "a step that must wait for a server needs `retry = true`" } else { MORE_TIME };
        let mut help = format!("{problem}\n{advice}");
        if step.run.is_some() && !self.params.packages.is_empty() {
            help += &format!("\nthe scenario needs the packages {}", self.params.packages.join(" "));
        }
        let error = Diagnostic::error(format!("this step failed on {}", node.name)).help(help).key(key);
        StepError { error, problem }
    }
}

/// Sends the requests of one attempt. With `repeat`, each connection has a clone, and all clones share `unsent`.
#[derive(Clone)]
struct Sender {
    params: Rc<Params>,
    server: Option<Node>,
    step: Request,
    values: Values,
    /// How many more requests must succeed, apart from those that are under way.
    unsent: Rc<Cell<u64>>,
}

impl Sender {
    /// Sends the step as often as it needs to succeed. Returns the placeholders after a reply.
    async fn send_all(self) -> Result<Values, Problem> {
        // A crash of the node may have ended the previous attempt while its last requests were under way. At least one
        // reply is still needed.
        self.unsent.set(self.unsent.get().max(1));
        if self.step.repeat.is_none() {
            return self.send().await;
        }

        let senders: Vec<_> = (0..CONNECTIONS).map(|_| task::spawn(self.clone().send())).collect();
        let mut results: Vec<Result<Values, Problem>> = Vec::new();
        for sender in senders {
            results.extend(sender.await);
        }

        // If a connection has failed, the others have taken over its requests, unless they had finished by then. So the
        // step has succeeded if nothing remains unsent.
        let has_succeeded = self.unsent.get() == 0;
        let representative = results.into_iter().find(|result| result.is_ok() == has_succeeded);
        representative.expect("a request remains unsent only after a problem")
    }

    /// Sends requests on one connection, until none remains or one does not succeed.
    async fn send(mut self) -> Result<Values, Problem> {
        let mut session = Session::new(&self.params, self.server.as_ref());
        while self.unsent.get() > 0 {
            self.unsent.update(|unsent| unsent - 1);
            if let Err(problem) = session.step(&self.step, &mut self.values).await {
                // Another connection, or the next attempt, must send this request again.
                self.unsent.update(|unsent| unsent + 1);
                return Err(problem);
            }
        }
        Ok(self.values)
    }
}
