//! A run ends soon after its history has settled its verdict.

use std::time::Duration;

use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp, RegisterRet};
use seedbed::{Client, Manifest, NoArgs, Report, RunOptions, Scenario, System, Topology, time};

const SECOND: u64 = 1_000_000_000;

struct Stale;

impl System for Stale {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name("stale", "A register that forgets its first write.").client_role("client");
        m.ops::<RegisterOp>().check::<Linearizable<Register>>().workload("forget", forget).workload("retry", retry);
    }

    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("client", 1);
    }
}

async fn forget(cx: Client<NoArgs>, _: NoArgs) {
    for (op, ret) in [(RegisterOp::Write { value: 1 }, RegisterRet::Done), (RegisterOp::Read, RegisterRet::Value(None))]
    {
        let call = cx.invoke(op);
        time::sleep(Duration::from_millis(1)).await;
        call.ok(ret);
        time::sleep(Duration::from_millis(1)).await;
    }
}

/// It never ends, and makes 20,000 events in a second.
async fn retry(_: Client<NoArgs>, _: NoArgs) {
    loop {
        time::sleep(Duration::from_micros(100)).await;
    }
}

fn run(main: &str, phase: &str, more: &str) -> Report {
    let workloads = format!("workload = [{{ name = 'forget' }}, {{ name = 'retry', phase = '{phase}' }}]");
    let text = format!("system.name = 'stale'\nrun = {{ main = '{main}', quiet = '10s' }}\n{workloads}\n{more}");
    seedbed::run(&Stale, &Scenario::parse("stale.toml", &text).unwrap(), 1, RunOptions::default()).unwrap()
}

#[test]
fn a_violation_ends_a_long_main_phase_and_a_quiet_phase_that_drags_on() {
    for (report, before) in [(run("60s", "main", ""), 10 * SECOND), (run("1s", "final", ""), 3 * SECOND)] {
        assert_eq!((&*report.failure.unwrap().identity, report.later_failures), ("linearizable:read", vec![]));
        assert!(report.virtual_ns < before, "{}", report.virtual_ns);
    }
}

#[test]
fn a_known_violation_does_not_end_the_run_early() {
    let report = run("1s", "final", "expect.known = [{ continue_after = 'linearizable' }]");
    assert_eq!((&*report.failure.unwrap().signature, report.known.len()), ("liveness:final", 1));
}
