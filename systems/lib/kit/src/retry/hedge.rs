//! Hedged requests, for reads that any server may answer.
//!
//! Dean and Barroso, "The Tail at Scale", 2013. As in the hedging policy of gRPC, a refusal sends the next request at
//! once.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use seedbed::time::Instant;
use seedbed::{Addr, planted, reachable, rpc, time};

use super::{Attempt, Route};

/// The least time that a server has before the next one is asked. It is far above a round trip in a data centre.
const MIN_DELAY: Duration = Duration::from_millis(15);

/// A request that waits for its reply.
struct Call<F> {
    server: Addr,
    sent: Instant,
    reply: Pin<Box<F>>,
}

impl Attempt<'_> {
    /// As [`Attempt::call`], for a request without effects. Asks `first`, and one more server of the route after each
    /// refusal and each delay. The delay is twice the latency of the last answer, so that a slow group does not get
    /// more load, and at least 15 ms.
    ///
    /// Returns the first reply that `is_answer` accepts, or the last refusal if all servers refuse, or `None` after the
    /// timeout. Servers that time out, or that a later request overtakes, are [ejected](Route::ejecting).
    pub async fn hedge<S: rpc::Service>(
        self,
        route: &mut Route,
        first: Addr,
        request: &S::Request,
        is_answer: impl Fn(&S::Reply) -> bool,
    ) -> Option<S::Reply> {
        if planted!("retry.reads-not-hedged") {
            return self.call::<S>(first, request).await;
        }
        let began = time::now();
        let timeout = self.backoff.timeout();
        let shared = Attempt { deadline: self.deadline.min(began + timeout), ..self };
        let reply = shared.race::<S>(route, first, request, is_answer).await;
        self.record(reply.is_some().then(|| began.elapsed().min(timeout)));
        reply
    }

    /// Sends the requests, all of which end at the deadline of the attempt.
    async fn race<S: rpc::Service>(
        self,
        route: &mut Route,
        first: Addr,
        request: &S::Request,
        is_answer: impl Fn(&S::Reply) -> bool,
    ) -> Option<S::Reply> {
        let delay = MIN_DELAY.max(2 * self.backoff.hedged_latency.get());
        let mut unasked = route.starting_at(first).into_iter().peekable();
        let mut calls = Vec::new();
        while let Some(options) = self.options(self.backoff.timeout()) {
            if let Some(server) = unasked.next() {
                let reply = Box::pin(rpc::call::<S>(server, request, options));
                calls.push(Call { server, sent: time::now(), reply });
            }
            let ended = match unasked.peek() {
                Some(_) => time::timeout(delay, first_to_end(&mut calls)).await,
                None => Ok(first_to_end(&mut calls).await),
            };
            let Ok((index, result)) = ended else {
                reachable!("retry: a read is hedged because its server is late");
                continue;
            };
            let Ok(reply) = result else { break };
            let call = calls.remove(index);
            if is_answer(&reply) {
                self.backoff.hedged_latency.set(call.sent.elapsed());
                calls[..index].iter().for_each(|late| route.replace(late.server, call.server));
                return Some(reply);
            }
            if calls.is_empty() && unasked.peek().is_none() {
                return Some(reply);
            }
        }
        calls.iter().for_each(|silent| route.eject(silent.server));
        None
    }
}

/// Waits until one of the calls ends, and returns its index and its result.
async fn first_to_end<F: Future>(calls: &mut [Call<F>]) -> (usize, F::Output) {
    poll_fn(|cx| {
        for (index, call) in calls.iter_mut().enumerate() {
            if let Poll::Ready(result) = call.reply.as_mut().poll(cx) {
                return Poll::Ready((index, result));
            }
        }
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::retry::{Backoff, never};

    /// For each server, its delay in milliseconds and whether it answers or refuses.
    type Script = [(u64, bool); 3];

    const DEAD: (u64, bool) = (10_000, true);
    const ANSWERS: (u64, bool) = (0, true);
    const REFUSES: (u64, bool) = (0, false);

    /// Follows the script, and replies with the number of the server.
    struct Scripted;

    impl rpc::Service for Scripted {
        type Request = Script;
        type Reply = usize;
    }

    async fn serve(number: usize) {
        let mut server = rpc::Server::<Scripted>::bind(1).unwrap();
        loop {
            let call = server.recv().await;
            seedbed::task::spawn(async move {
                time::sleep(Duration::from_millis(call.request[number].0)).await;
                call.responder.send(&number);
            });
        }
    }

    /// Reads once for each script, with a timeout of 300 ms. Returns who replied, and after how many least delays.
    fn reads(scripts: &'static [Script]) -> Vec<(Option<usize>, u128)> {
        let run = seedbed::simulate(1, move |sim| {
            let servers = (0..3).map(|number| sim.node(&format!("server-{number}"), move || serve(number)).port(1));
            let timeout = Duration::from_millis(300);
            let mut route = Route::new(servers.collect()).ejecting(timeout);
            let client = sim.client("client", async move {
                let backoff = &Backoff::new(timeout, 3);
                let attempt = Attempt { backoff, deadline: never(), latency: &Cell::new(None) };
                let mut results = Vec::new();
                for script in scripts {
                    let began = time::now();
                    let first = route.next();
                    let reply = attempt.hedge::<Scripted>(&mut route, first, script, |by| script[*by].1).await;
                    results.push((reply, began.elapsed().as_millis() / MIN_DELAY.as_millis()));
                }
                results
            });
            sim.wait(client, Duration::from_secs(60))
        });
        run.unwrap().value.unwrap()
    }

    #[test]
    fn each_dead_server_costs_one_delay_once() {
        assert_eq!(reads(&[[DEAD, DEAD, ANSWERS]; 2]), [(Some(2), 2), (Some(2), 0)]);
    }

    #[test]
    fn a_refusal_costs_no_delay_and_does_not_end_a_slower_request() {
        assert_eq!(reads(&[[REFUSES, (60, true), REFUSES]]), [(Some(1), 4)]);
        assert_eq!(reads(&[[REFUSES; 3]]), [(Some(2), 0)]);
    }

    #[test]
    fn all_requests_share_one_timeout_which_ejects_the_silent_servers() {
        assert_eq!(reads(&[[(60, false), DEAD, REFUSES], [REFUSES, DEAD, REFUSES]]), [(None, 20), (Some(2), 0)]);
    }

    #[test]
    fn the_delay_follows_the_latency_of_the_group() {
        assert_eq!(reads(&[[(60, true); 3], [(90, true), ANSWERS, ANSWERS]]), [(Some(0), 4), (Some(0), 6)]);
    }
}
