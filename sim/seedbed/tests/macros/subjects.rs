//! The tests that [`crate::outside`] runs. They pass unless the variable `MISBEHAVE` is set.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use seedbed::models::{RegisterOp, RegisterRet};
use seedbed::{Client, Manifest, NoArgs, Sim, System, Topology, time};

fn misbehaves(how: &str) -> bool {
    std::env::var("MISBEHAVE").is_ok_and(|value| value == how)
}

/// Sleeps longer in each run of the process, if state is to leak.
async fn nap() {
    static RUNS: AtomicU64 = AtomicU64::new(1);
    let millis = if misbehaves("leak") { RUNS.fetch_add(1, Ordering::Relaxed) } else { 1 };
    time::sleep(Duration::from_millis(millis)).await;
}

#[seedbed::test(seeds = 4)]
fn counts(sim: &Sim) {
    println!("<{}>", sim.seed());
    assert!(!misbehaves("fail") || sim.seed() != 2, "as asked");
}

#[seedbed::test]
#[ignore = "`outside` runs it"]
async fn ignored() {
    assert!(!misbehaves("fail"), "as asked");
}

#[seedbed::test]
async fn naps() {
    nap().await;
}

#[seedbed::test]
#[should_panic(expected = "expects")]
async fn expects_a_panic() {
    nap().await;
    panic!("{}", if misbehaves("fail") { "another one" } else { "what it expects" });
}

struct Sleeper;

impl System for Sleeper {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name("sleeper", "A server that sleeps").role("server", async |_| {
            nap().await;
            assert!(!misbehaves("fail"), "as asked");
        });
        m.client_role("client").ops::<RegisterOp>().workload("reads", reads);
    }

    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn reads(cx: Client<NoArgs>, _: NoArgs) {
    while cx.running() {
        cx.invoke(RegisterOp::Read).ok(RegisterRet::Value(None));
        time::sleep(Duration::from_millis(100)).await;
    }
}

seedbed::scenario_tests!("tests/macros/scenarios", Sleeper, seeds = 2);

/// The same scenario as a frozen file.
pub(crate) fn frozen(text: &str) -> String {
    let scenario = seedbed::Scenario::parse("calm.toml", text).unwrap();
    seedbed::run(&Sleeper, &scenario, 5, seedbed::RunOptions::default().freeze(true)).unwrap().frozen.unwrap()
}
