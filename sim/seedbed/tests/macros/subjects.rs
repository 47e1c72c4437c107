//! The tests that [`crate::outside`] runs. They pass unless the variable `MISBEHAVE` is set.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::hint::black_box;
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

/// Fails in a quarter of the runs, depending on the state of the process that `MISBEHAVE` names.
async fn gamble() {
    static NEXT_ID: AtomicU64 = AtomicU64::new(0);
    let state = match std::env::var("MISBEHAVE").as_deref() {
        Ok("counter") => NEXT_ID.fetch_add(1, Ordering::Relaxed) as usize,
        Ok("addresses") => (&raw const NEXT_ID).addr(),
        Ok("heap") => black_box(vec![0_u8; 100]).leak().as_ptr().addr(),
        _ => return,
    };
    let number = BuildHasherDefault::<DefaultHasher>::new().hash_one((state, seedbed::rand::below(1 << 40)));
    time::sleep(Duration::from_micros(number % 100_000)).await;
    assert!(!(number >> 32).is_multiple_of(4), "bad luck");
}

#[seedbed::test]
async fn gambles() {
    gamble().await;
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
            gamble().await;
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

/// Runs one file twice, and the second system fails if `MISBEHAVE` is `second`.
#[test]
fn two_systems() {
    struct Fails(bool);
    impl System for Fails {
        type Params = NoArgs;

        fn describe(m: &mut Manifest<Self>) {
            m.name("sleeper", "May have a failing node").role("server", async |_| {});
            m.role("failing", async |_| panic!("as asked"));
            m.client_role("client").ops::<RegisterOp>().workload("reads", reads);
        }

        fn build(&self, _: &NoArgs, cluster: &mut Topology) {
            cluster.nodes(if self.0 { "failing" } else { "server" }, 1).nodes("client", 1);
        }
    }
    let test = seedbed::testing::Test::new("subjects::two_systems", std::num::NonZeroU64::MIN);
    for system in [Fails(false), Fails(misbehaves("second"))] {
        test.scenario(&[&system], env!("CARGO_MANIFEST_DIR").as_ref(), "tests/macros/scenarios/calm.toml");
    }
}
