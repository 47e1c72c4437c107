//! What clients do.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Attempt, Backoff, Pause, never};
use kit::workload::ReadAll;
use seedbed::models::KvOp;
use seedbed::scenario::Diagnostic;
use seedbed::{NoArgs, Time, node, rand};

use crate::Params;
use crate::client::Client;
use crate::messages::{VIEW_PORT, ViewRequest, ViewService};

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many keys there are: 1 or more.
        #[schemars(range(min = 1))]
        #[schemars(extend("limits" = [1, 6]))]
        keys: u64 = 2,
        /// Share of reads, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.5,
        /// Share of appends among the writes, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        appends: f64 = 0.7,
        /// Share of values that are empty or a kilobyte long, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.2]))]
        extremes: f64 = 0.0,
    } paced { think: (Time::from_millis(1), Time::from_millis(40)), deadline: Time::from_secs(4) }
}

impl Mixed {
    /// Refuses an argument of writes if there are none.
    pub(super) fn is_consistent(_: &seedbed::Client<Params>, args: Mixed) -> Result<(), Diagnostic> {
        let argument = if args.reads < 1.0 {
            return Ok(());
        } else if args.extremes > 0.0 {
            "extremes"
        } else if args.appends > 0.0 && args.appends != Mixed::default().appends {
            "appends"
        } else {
            return Ok(());
        };
        Err(Diagnostic::error(format!("`{argument}` has no effect with `reads = 1.0`")).help("remove one of the two"))
    }
}

/// Gets, puts and appends on a few keys. Values are unique, or empty.
pub async fn mixed(cx: seedbed::Client<Params>, args: Mixed) {
    let mut client = Client::default();
    let pace = args.pace();
    let one = async |number| {
        let key = format!("k{}", rand::below(args.keys));
        let mut value = format!("{}.{number};", cx.index);
        if args.extremes > 0.0 && rand::chance(args.extremes) {
            value = if rand::chance(0.8) { String::new() } else { format!("{value:_>1024}") };
        }
        let op = if rand::chance(args.reads) {
            KvOp::Get { key }
        } else if rand::chance(args.appends) {
            KvOp::Append { key, value }
        } else {
            KvOp::Put { key, value }
        };
        let _ = cx.record(op.clone(), client.execute(op, pace.deadline())).await;
    };
    pace.run(&cx, one).await;
}

/// Reads every key once, and then writes until that succeeds.
pub async fn read_all(cx: seedbed::Client<Params>, args: ReadAll) {
    let mut client = Client::default();
    for key in 0..args.keys {
        let op = KvOp::Get { key: format!("k{key}") };
        let _ = cx.record(op.clone(), client.execute(op, args.deadline.duration())).await;
    }
    // The key is none of those above, which other clients may still be reading.
    let op = KvOp::Put { key: format!("last-{}", cx.index), value: String::new() };
    while cx.record(op.clone(), client.execute(op.clone(), args.deadline.duration())).await.is_err() {}
}

/// Waits until there is a backup that could take over: the state in which a fault can strike without losing data
/// that nobody else has.
pub async fn settle(cx: seedbed::Client<Params>, _: NoArgs) {
    let service = node::lookup("view-0").expect("there is a view service").port(VIEW_PORT);
    let ask = async |attempt: Attempt<'_>| match attempt.call::<ViewService>(service, &ViewRequest::Get).await {
        Some(reply) if reply.ready || cx.params.servers < 2 && reply.view.primary.is_some() => {
            ControlFlow::Break(Ok::<(), ()>(()))
        }
        _ => ControlFlow::Continue(()),
    };
    Backoff::new(Duration::from_millis(100), 8).retry(never(), Pause::Fixed(Duration::from_millis(50)), ask).await;
}
