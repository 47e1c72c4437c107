//! Steps that run once, in order.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::scenario::Diagnostic;
use seedbed::system::{fault_free_since, run_on};
use seedbed::time::{self, Instant};
use seedbed::{Time, history, node, task};

use super::MORE_TIME;
use crate::programs::base::PAUSE;
use crate::programs::base::template::{CLIENT, Node, Values};
use crate::programs::config::params::Params;
use crate::programs::config::request::{Request, Requests};
use crate::programs::session::Session;
use crate::programs::wire::Problem;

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
}

/// A step that has not succeeded.
pub(super) struct Failed {
    pub error: Diagnostic,
    /// Whether it got an answer that no pattern allows, although no fault was active.
    pub is_unexpected: bool,
}

impl Steps<'_> {
    /// Runs the steps from the one at `first` on. A server runs them itself, and other nodes leave them to `client-0`.
    pub(super) async fn run(&self, steps: &Requests, first: usize) -> Result<(), Failed> {
        let this = self.params.nodes().iter().find(|known| known.id == node::this());
        let home = this.unwrap_or(self.params.named(CLIENT)[0]);
        let mut values = Values::new();
        for (index, step) in steps.iter().enumerate().skip(first) {
            let targets = step.on.as_ref().map(|on| self.params.named(on).into_iter().map(Some).collect());
            for target in targets.unwrap_or(vec![None]) {
                let place = if step.run.is_some() { target.unwrap_or(home) } else { home };
                let began_ns = history::now_ns();
                let was_undisturbed = || fault_free_since().is_some_and(|since| since <= began_ns);
                values = self.persist(step, place, target, &values).await.map_err(|problem| Failed {
                    is_unexpected: matches!(problem, Problem::Unmatched(_)) && was_undisturbed(),
                    error: self.error(step, target.unwrap_or(home), &problem).key(steps.key(&self.table, index)),
                })?;
            }
        }
        Ok(())
    }

    /// Runs the steps on the running server, which also receives their requests. Each is repeated until it succeeds.
    pub(super) async fn run_here(&self, steps: &Requests) -> Result<(), Failed> {
        let (this, mut values) = (self.params.this(), Values::new());
        for (index, step) in steps.iter().enumerate() {
            let step = Request { retry: true, ..step.clone() };
            values = self.persist(&step, this, Some(this), &values).await.map_err(|problem| Failed {
                is_unexpected: true,
                error: self.error(&step, this, &problem).key(steps.key(&self.table, index)),
            })?;
        }
        Ok(())
    }

    /// Attempts a step, and with `retry` again until it succeeds.
    async fn persist(
        &self,
        step: &Request,
        place: &Node,
        target: Option<&Node>,
        values: &Values,
    ) -> Result<Values, Problem> {
        let (mut earlier, left) = (None, Rc::new(Cell::new(step.repeat.unwrap_or(1))));
        loop {
            let problem = match self.attempt(step, place, target, values, &left).await {
                Ok(values) => return Ok(values),
                Err(problem) => problem,
            };
            if !step.retry {
                return Err(problem);
            } else if self.deadline.is_some_and(|deadline| time::now() + PAUSE >= deadline) {
                // The deadline may have cut the last attempt short.
                return Err(earlier.filter(|_| matches!(problem, Problem::NoReply(_))).unwrap_or(problem));
            }
            earlier = Some(problem);
            time::sleep(PAUSE).await;
        }
    }

    async fn attempt(
        &self,
        step: &Request,
        place: &Node,
        target: Option<&Node>,
        values: &Values,
        successes_needed: &Rc<Cell<u64>>,
    ) -> Result<Values, Problem> {
        let left = self.deadline.map(|deadline| deadline.saturating_duration_since(time::now()));
        // A command may take long. A request has the timeout of its connection.
        let default =
            if step.run.is_some() { left.unwrap_or(TIMEOUT) } else { self.params.connect().timeout.duration() };
        let timeout = step.timeout.map_or(default, Time::duration).min(left.unwrap_or(Duration::MAX));
        let step = Request { timeout: Some(Time::new(timeout)), ..step.clone() };
        let sender = Sender {
            params: self.params.clone(),
            server: target.cloned(),
            step,
            values: values.clone(),
            unsent: successes_needed.clone(),
        };
        let attempt = sender.send_all();
        run_on(place.id, attempt).await.unwrap_or_else(|| Err(Problem::NotSent(format!("{} is down", place.name))))
    }

    fn error(&self, step: &Request, node: &Node, problem: &Problem) -> Diagnostic {
        let mut help = match (step.retry, self.deadline) {
            (true, _) => MORE_TIME,
            (false, Some(_)) => "a step that must wait for a server needs `retry = true`",
            (false, None) => "if a fault can cause this, match the reply with `fail`, or set `retry = true`",
        }
        .to_owned();
        if step.run.is_some() && !self.params.packages.is_empty() {
            help += &format!("\nthe scenario needs the packages {}", self.params.packages.join(" "));
        }
        Diagnostic::error(format!("this step failed on {}", node.name)).help(format!("{problem}\n{help}"))
    }
}

/// One attempt of a step.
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
        // The attempt before may have been cut short by the crash of its node.
        self.unsent.set(self.unsent.get().max(1));
        if self.step.repeat.is_none() {
            return self.send().await;
        }
        let senders: Vec<_> = (0..CONNECTIONS).map(|_| task::spawn(self.clone().send())).collect();
        let mut results = Vec::new();
        for sender in senders {
            results.extend(sender.await);
        }
        // The others have taken over the requests of a connection that has failed, unless they had finished by then.
        let wanted = results.iter().position(|result| result.is_ok() == (self.unsent.get() == 0));
        results.swap_remove(wanted.expect("a request remains unsent only after a problem"))
    }

    /// Sends requests on one connection, until none remains or one does not succeed.
    async fn send(mut self) -> Result<Values, Problem> {
        let mut session = Session::new(&self.params, self.server.as_ref());
        while let Some(unsent) = self.unsent.get().checked_sub(1) {
            self.unsent.set(unsent);
            session.step(&self.step, &mut self.values).await.inspect_err(|_| self.unsent.update(|it| it + 1))?;
        }
        Ok(self.values)
    }
}
