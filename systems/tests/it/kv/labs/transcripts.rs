//! A golden transcript: an append is executed, the reply is lost, and the client retries.
//!
//! Messages take a millisecond, and so does a write. What a change of the protocol does to it shows in the snapshot's
//! diff.

use seedbed::fault::Fault;
use seedbed::time;
use testkit::experiments::transcribe;

use super::generic::wait_for_agreement;
use super::lab::{Lab, ensure, ms, servers};

#[test]
fn an_append_is_sent_again_and_executed_once() {
    let text = transcribe(|driver| {
        let lab = &Lab::new(driver, servers(3).params);
        let leader = lab.leader()?;
        let job = lab.client(async |handle| {
            handle.append("k", "a;").await?;
            time::sleep(ms(50)).await;
            handle.append("k", "b;").await?;
            handle.expect("k", "a;b;").await
        });
        let executed = || lab.up().iter().map(|(_, replica)| replica.applied()).min();
        let first = executed();
        // The session, and the first append.
        lab.until(ms(1_000), || executed() >= first.map(|first| first + 2))?;
        lab.sleep(ms(20))?;
        lab.say("what the leader says does not reach the client any more");
        let from = vec![lab.servers[leader]];
        let to = vec![job.node()];
        let unheard = lab.sim.inject(Fault::OneWay { from, to });
        let before = executed();
        lab.until(ms(1_000), || executed() > before)?;
        lab.say("the leader crashes");
        lab.crash(leader);
        drop(unheard);
        lab.wait(job)??;
        lab.say("the old leader starts again");
        lab.boot(leader);
        lab.sleep(ms(200))?;
        wait_for_agreement(lab)?;
        ensure(lab.leader()? != leader, || "the same leader".to_owned())
    });
    insta::assert_snapshot!("an_append_is_sent_again_and_executed_once", text);
}
