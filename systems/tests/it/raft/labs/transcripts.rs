//! Four golden transcripts. What a change of the protocol does to them shows in the diff of the snapshots.
//!
//! Messages take a millisecond, and so does a write.

use std::rc::Rc;

use seedbed::task;
use testkit::experiments::transcribe;

use super::figure_8::{Then, figure_8};
use super::lab::{Kind, Lab, LabConfig, servers};
use super::server::SNAPSHOT_EVERY;
use super::tester::{Result, Servers, ensure, ms};

/// Runs an experiment and tells it.
fn tell(kind: Kind, config: LabConfig, experiment: impl FnOnce(&Lab) -> Result + Send) -> String {
    transcribe(|driver| experiment(&Lab::new(driver, kind, &config)))
}

#[test]
fn a_leader_is_elected() {
    let text = tell(Kind::Thesis, servers(3), |lab| {
        let first = lab.leader()?;
        lab.say("a command");
        lab.agree(3)?;
        lab.say("the leader is cut off");
        lab.cut(first);
        let second = lab.leader()?;
        ensure(first != second, || "the same leader".to_owned())?;
        lab.say("a command");
        lab.agree(2)?;
        lab.say("the old leader is back");
        lab.join(first);
        lab.agree(3).map(drop)
    });
    insta::assert_snapshot!("a_leader_is_elected", text);
}

#[test]
fn an_old_entry_on_a_majority_is_overwritten() {
    let text = tell(Kind::Paper, servers(5), |lab| figure_8(lab, Then::Crashes));
    insta::assert_snapshot!("an_old_entry_on_a_majority_is_overwritten", text);
}

#[test]
fn a_server_that_was_away_gets_a_snapshot() {
    let text = tell(Kind::Paper, LabConfig { snapshots: true, ..servers(3) }, |lab| {
        let leader = lab.leader()?;
        let away = (leader + 1) % 3;
        lab.say("one server is cut off, and misses so many commands that a snapshot takes their place");
        lab.cut(away);
        let all = async move |servers: Rc<Servers>| {
            let begin = |_| {
                let servers = servers.clone();
                task::spawn(async move { servers.start(leader, servers.fresh()).await })
            };
            for job in (0..=SNAPSHOT_EVERY).map(begin).collect::<Vec<_>>() {
                job.await.ok().flatten().ok_or("a command is not taken")?;
            }
            Ok::<(), String>(())
        };
        lab.end(lab.begin(all))??;
        lab.sleep(ms(100));
        ensure(lab.status(leader)?.snapshot == SNAPSHOT_EVERY, || "the leader has no snapshot".to_owned())?;
        lab.say("it is back");
        lab.join(away);
        lab.agree(3)?;
        lab.say("it crashes, and starts with the snapshot");
        lab.crash_and_boot(away);
        lab.agree(3).map(drop)
    });
    insta::assert_snapshot!("a_server_that_was_away_gets_a_snapshot", text);
}

#[test]
fn the_membership_changes() {
    let text = tell(Kind::Thesis, LabConfig { voters: 3, ..servers(5) }, |lab| {
        let leader = lab.leader()?;
        lab.agree(3)?;
        lab.say("3 and 4 are to learn");
        lab.change_members(leader, &[0, 1, 2], &[3, 4])?;
        lab.sleep(ms(500));
        lab.say(&format!("3 and 4 are to vote, and of the others only {leader}"));
        lab.change_members(leader, &[leader as u64, 3, 4], &[])?;
        lab.sleep(ms(500));
        lab.say("a command is agreed on without the two that have left");
        [0, 1, 2].iter().filter(|&&server| server != leader).for_each(|&server| lab.crash(server));
        lab.agree(3).map(drop)
    });
    insta::assert_snapshot!("the_membership_changes", text);
}
