//! The shapes of functions, and each way in which one fails.

use std::time::Duration;

use seedbed::net::LinkConfig;
use seedbed::{Sim, Simulation, WaitError, planted, task, time};

const SECOND: Duration = Duration::from_secs(1);

#[seedbed::test(seeds = 3, timeout = 100_000 * SECOND)]
async fn an_async_function_runs_in_virtual_time() {
    let began = time::now();
    time::sleep(86_400 * SECOND).await;
    assert!(began.elapsed() >= 86_400 * SECOND);
}

#[seedbed::test(world = Simulation::builder().plant(["macros.bug"]))]
fn a_plain_function_runs_on_a_node_of_its_world() {
    assert!(planted!("macros.bug") && seedbed::node::lookup("test").is_some());
}

#[seedbed::test]
fn a_function_of_the_host_drives_the_world(sim: &Sim) -> Result<(), WaitError> {
    assert_eq!(sim.wait(sim.client("client", async { 7 }), SECOND)?, 7);
    Ok(())
}

mod renamed {
    use seedbed as sim;

    #[sim::test(crate = sim)]
    async fn the_crate_may_have_another_name() {}
}

#[seedbed::test]
#[should_panic(expected = "the test returned the error \"wrong\"")]
async fn an_error_fails() -> Result<(), &'static str> {
    Err("wrong")
}

#[seedbed::test]
#[should_panic(expected = "did not finish within its `timeout`, 3600s of virtual time")]
async fn a_future_that_never_ends_fails() {
    std::future::pending().await
}

#[seedbed::test(timeout = SECOND)]
#[should_panic(expected = "did not finish within its `timeout`, 1s")]
async fn a_future_that_ends_too_late_fails() {
    time::sleep(2 * SECOND).await;
}

#[seedbed::test]
#[should_panic(expected = "in the background")]
async fn a_panic_in_another_task_fails() {
    task::spawn(async { panic!("in the background") });
    time::sleep(SECOND).await;
}

#[seedbed::test]
#[should_panic(expected = "on the node")]
fn a_failure_that_the_host_ignores_fails(sim: &Sim) {
    sim.node("node", || async { panic!("on the node") });
    sim.run_for(SECOND);
}

#[seedbed::test]
#[should_panic(expected = "the cause\nthe test panicked: the effect: RunFailed")]
fn a_panic_of_the_host_does_not_hide_its_cause(sim: &Sim) {
    sim.wait(sim.client("client", async { panic!("the cause") }), SECOND).expect("the effect")
}

#[seedbed::test]
#[should_panic(expected = "no task of the test has run")]
fn nodes_that_never_ran_are_no_pass(sim: &Sim) {
    sim.node("node", || async {});
}

#[test]
#[should_panic(expected = "the `world` of the test is invalid: network: loss is 2")]
fn an_invalid_world_fails() {
    let world = || Simulation::builder().network(LinkConfig { loss: 2.0, ..LinkConfig::default() });
    seedbed::testing::Test::new("test", std::num::NonZeroU64::MIN).function(Default::default(), &world, &|_| Ok(()));
}
