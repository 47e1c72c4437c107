//! The behaviours of parts B and C of the lab of 2025: operators that are cut off, and operators that act at once.

use seedbed::fault::Fault;
use seedbed::net::LinkConfig;
use seedbed::{rand, time};
use shardkv::controller::{Change, Command, Query, Refusal, Reply};
use shardkv::groups;

use super::lab::*;

const KEYS: usize = 10;

/// RecoverCtrler and PartitionRecovery.
#[test]
fn an_operator_that_is_cut_off_leaves_nothing_half_done() {
    for network in [LinkConfig::default(), unreliable()] {
        assert_holds(network, &params(3), &Some((6, vec![])), |lab| {
            lab.put_all(KEYS)?;
            for round in 0..5 {
                let change = if round % 2 == 0 { joining(&[2, 3]) } else { leaving(&[2, 3]) };
                // Without a session: opening one needs an answer, and the change would never be sent.
                let command = Command::Change { change, after: Some(round + 1) };
                let job = lab.start(async move |params| {
                    groups::controller_client(&params).command(command, time::now() + PATIENCE).await
                });
                let from = lab.controller.clone();
                let to = vec![job.node()];
                let _cut = lab.sim.inject(Fault::OneWay { from, to });
                let has_begun = || {
                    let replicas = lab.replicas.borrow();
                    replicas.values().any(|replica| replica.peek(|state| state.state().config().number) == round + 2)
                };
                lab.sim.until(PATIENCE, has_begun).ok()?;
                assert!(!job.is_done());
                lab.sim.crash(job.node());
                lab.settle()?;
            }
            Some((lab.latest()?.number, lab.wrong(KEYS)?))
        });
    }
}

/// PartitionControllerJoin.
#[test]
fn an_operator_that_comes_back_is_fenced() {
    let experiment = |lab: &mut Lab| {
        let old = lab.start(async |params| {
            let command = Command::Change { change: joining(&[2]), after: Some(1) };
            groups::controller_client(&params).execute(command, time::now() + PATIENCE).await.ok()
        });
        let cut = lab.sim.partition([lab.controller.clone(), vec![old.node()]]);
        lab.join(&[2])?;
        lab.leave(&[2])?;
        drop(cut);
        lab.wait(old, PATIENCE)?
    };
    let fenced = Some(Reply::Refused(Refusal::Overtaken(3)));
    assert_holds(LinkConfig::default(), &params(2), &fenced, experiment);
    assert_detects("shardkv.lost-update", LinkConfig::default(), &params(2), &fenced, experiment);
}

#[test]
fn operators_that_act_at_once_lose_no_update() {
    // Each decides by what it read, and its change is made only if that is still the latest.
    let experiment = |lab: &mut Lab| {
        let jobs: Vec<_> = (0..4_u16)
            .map(|i| {
                lab.start(async move |params| {
                    for _ in 0..5 {
                        loop {
                            let latest = ask(&params, Query::Latest).await?;
                            let change = Change::Weigh(1, latest.groups[&1] + 1);
                            let command = Command::Change { change, after: Some(latest.number) };
                            let mut client = groups::controller_client(&params);
                            match client.execute(command, time::now() + PATIENCE).await.ok()? {
                                Reply::Configured(_) => break,
                                _ => time::sleep(ms(rand::below(20) + u64::from(i))).await,
                            }
                        }
                    }
                    Some(())
                })
            })
            .collect();
        for job in jobs {
            lab.wait(job, PATIENCE)??;
        }
        Some(lab.latest()?.groups[&1])
    };
    assert_holds(LinkConfig::default(), &params(1), &Some(21), experiment);
    assert_holds(unreliable(), &params(1), &Some(21), experiment);
    assert_detects("shardkv.lost-update", LinkConfig::default(), &params(1), &Some(21), experiment);
}
