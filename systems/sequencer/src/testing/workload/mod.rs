//! What clients do: they ask for numbers in each way that the library has.

pub(super) mod conformance;

use std::rc::Rc;
use std::time::Duration;

use kit::retry::Route;
use rsm::service::{Reply, Service};
use rsm::testing::operator;
use rsm::{Outcome, Request, service};
use seedbed::models::{CounterOp, CounterRet};
use seedbed::{Client, NoArgs, OpError, Time, always, rand, rpc, sometimes, task, time};

use crate::Params;
use crate::state::{Command, Numbers};

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// Share of queries among all operations, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.3,
        /// Share of queries that go to any server, not just to the leader.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        anywhere: f64 = 0.3,
        /// Share of commands that have a session.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        sessions: f64 = 0.6,
        /// Whether a client tries the servers in turn instead of at random.
        #[schemars(extend("chance" = 0.5))]
        round_robin: bool = false,
        /// Share of operations that the client cancels within 10 ms.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.3]))]
        cancelled: f64 = 0.0,
    } paced { think: (Time::from_millis(5), Time::from_millis(100)), deadline: Time::from_secs(4) }
}

pub(super) async fn mixed(cx: Client<Params>, args: Mixed) {
    let mut client = rsm::Client::<Numbers>::new(rsm::servers(), cx.params.timeouts());
    let pace = args.pace();
    if args.round_robin {
        client = client.round_robin();
    }
    let one = async |number: u64| {
        let deadline = time::now() + pace.deadline();
        let op = if rand::chance(args.reads) { CounterOp::Read } else { CounterOp::FetchAdd { by: 1 } };
        let perform = async {
            if op == CounterOp::Read {
                return match rand::chance(args.anywhere) {
                    true => client.query_anywhere((), deadline).await,
                    false => client.query((), deadline).await,
                };
            }
            let request = (cx.index as u64) << 32 | number;
            let has_session = rand::chance(args.sessions);
            let echo = request.to_string().repeat([0, 1, 1, 10, 120][rand::below(5) as usize]);
            let command = Command::Next { request, has_session, echo: echo.clone() };
            let ticket = match has_session {
                true => client.execute(command, deadline).await?,
                false => {
                    client.send(command.clone());
                    client.command(command, deadline).await?
                }
            };
            always!(
                ticket.echo == echo,
                "sequencer.reply-fits",
                request,
                "request {request:?} gets the reply to another one"
            );
            Ok(ticket.number)
        };
        let limit = if rand::chance(args.cancelled) {
            rand::duration(Duration::ZERO, Duration::from_millis(10))
        } else {
            Duration::MAX
        };
        let perform = async { time::timeout(limit, perform).await.unwrap_or(Err(OpError::Unknown)) };
        let _ = cx.record(op.clone(), async { perform.await.map(CounterRet::Value) }).await;
    };
    pace.run(&cx, one).await;
}

kit::args! {
    /// Arguments of `bursts`.
    #[schemars(extend("one_of" = [{ "think": ["200ms", "800ms"], "ops": 1 }]))]
    pub struct Bursts {
        /// The number of requests that begin at the same time.
        #[schemars(range(min = 1, max = 100_000))]
        #[schemars(extend("limits" = [2, 50]))]
        size: usize = 20,
    } paced { think: (Time::from_millis(200), Time::from_millis(800)), deadline: Time::from_secs(10) }
}

/// Sends many requests at once through one pool of clients. They take no numbers, so the history does without them.
pub(super) async fn bursts(cx: Client<Params>, args: Bursts) {
    let pool = Rc::new(rsm::Clients::<Numbers>::new(rsm::servers(), cx.params.timeouts()));
    let burst = async |number: u64| {
        let deadline = time::now() + args.pace().deadline();
        let kind = rand::below(3);
        let is_dropped = rand::chance(0.2);
        let request = |nth| {
            let pool = pool.clone();
            let echo = format!("{number}.{nth}");
            task::spawn(async move {
                let command = Command::Echo(echo.clone());
                let fits = async {
                    match kind {
                        0 => pool.execute(command, deadline).await.map(|ticket| ticket.echo == echo),
                        1 => pool.command(command, deadline).await.map(|ticket| ticket.echo == echo),
                        _ => pool.query((), deadline).await.map(|_| true),
                    }
                };
                // A dropped request must not cost the pool anything.
                if is_dropped {
                    let _ = time::timeout(rand::duration(Duration::ZERO, Duration::from_millis(2)), fits).await;
                    return;
                }
                let fits = time::timeout_at(deadline, fits).await.unwrap_or(Err(OpError::Unknown));
                always!(
                    fits != Ok(false),
                    "sequencer.reply-fits",
                    "a request of a burst gets the reply to another one"
                );
                sometimes!(fits.is_err(), "sequencer: a request of a burst fails");
            })
        };
        for request in (0..args.size).map(request).collect::<Vec<_>>() {
            let _ = request.await;
        }
    };
    args.pace().run(&cx, burst).await;
}

kit::args! {
    /// Arguments of `single-attempts`.
    pub struct SingleAttempts {}
    paced { think: (Time::from_millis(5), Time::from_millis(40)), deadline: Time::from_secs(2) }
}

/// Sends each request once, and believes a reply that says "not executed". The network must not duplicate messages.
pub(super) async fn single_attempts(cx: Client<Params>, args: SingleAttempts) {
    let mut route = Route::from_any(rsm::servers().addrs(rsm::PORT));
    let one = async |number: u64| {
        let command =
            Command::Next { request: (cx.index as u64) << 32 | number, has_session: false, echo: String::new() };
        let request = service::Request::Client(Request::Command(command));
        let attempt = async {
            match rpc::call::<Service<Numbers>>(route.next(), &request, args.pace().deadline()).await {
                Ok(Reply::Done(Outcome::Executed(ticket))) => Ok(CounterRet::Value(ticket.number)),
                Ok(Reply::Elsewhere(leader)) => {
                    route.redirect(leader);
                    Err(OpError::Failed)
                }
                _ => {
                    route.anywhere();
                    Err(OpError::Unknown)
                }
            }
        };
        let _ = cx.record(CounterOp::FetchAdd { by: 1 }, attempt).await;
    };
    args.pace().run(&cx, one).await;
}

/// Reads the next number, takes it, and waits until all members agree. It does not give up.
pub(super) async fn read_all(cx: Client<Params>, _: NoArgs) {
    let mut client = rsm::Client::<Numbers>::new(rsm::servers(), cx.params.timeouts());
    let mut read = async || client.query((), time::now() + Duration::from_secs(5)).await.map(CounterRet::Value);
    while cx.record(CounterOp::Read, read()).await.is_err() {}
    // Beyond the numbers of all other workloads.
    for number in 1 << 31.. {
        let command =
            Command::Next { request: (cx.index as u64) << 32 | number, has_session: true, echo: String::new() };
        let next = async {
            Ok(CounterRet::Value(client.execute(command, time::now() + Duration::from_secs(5)).await?.number))
        };
        if cx.record(CounterOp::FetchAdd { by: 1 }, next).await.is_ok() {
            break;
        }
    }
    if cx.index == 0 {
        operator::converged(rsm::servers()).await;
    }
}
