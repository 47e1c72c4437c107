//! Steps that run once, in order.

use std::rc::Rc;
use std::time::Duration;

use seedbed::scenario::Diagnostic;
use seedbed::system::run_on;
use seedbed::time::{self, Instant};
use seedbed::{Time, node};

use super::{MORE_TIME, PAUSE};
use crate::programs::params::Params;
use crate::programs::requests::{Problem, Request, Requests, Session};
use crate::programs::template::{CLIENT, Node, Values};

/// The time for one attempt of a step, if neither the step nor its phase has a limit.
const TIMEOUT: Duration = Duration::from_secs(60);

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
    /// Whether it got an answer that no pattern allows.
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
                values = self.repeat(step, place, target, &values).await.map_err(|problem| Failed {
                    is_unexpected: matches!(problem, Problem::Unmatched(_)),
                    error: self.error(step, target.unwrap_or(home), &problem).key(steps.key(&self.table, index)),
                })?;
            }
        }
        Ok(())
    }

    async fn repeat(
        &self,
        step: &Request,
        place: &Node,
        target: Option<&Node>,
        values: &Values,
    ) -> Result<Values, Problem> {
        let mut earlier = None;
        loop {
            let problem = match self.attempt(step, place, target, values).await {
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
    ) -> Result<Values, Problem> {
        let left = self.deadline.map(|deadline| deadline.saturating_duration_since(time::now()));
        // A command may take long. A request has the timeout of its connection.
        let default =
            if step.run.is_some() { left.unwrap_or(TIMEOUT) } else { self.params.connect().timeout.duration() };
        let timeout = step.timeout.map_or(default, Time::duration).min(left.unwrap_or(Duration::MAX));
        let step = Request { timeout: Some(Time::new(timeout)), ..step.clone() };
        let (params, server, mut values) = (self.params.clone(), target.cloned(), values.clone());
        let attempt = async move {
            let mut session = Session::new(&params, server.as_ref());
            session.step(&step, &mut values).await.map(|_| values)
        };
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
