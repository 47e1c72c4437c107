//! A check counts only in the runs in which it had something to examine, both in a sweep and as the witness of a bug.

use std::fs;
use std::rc::Rc;
use std::time::Duration;

use e2e::Exit;
use seedbed::check::{Invariant, Linearizable, Violation};
use seedbed::event::On;
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, NoArgs, RunOptions, Scenario, System, Topology, always, observe, time};
use serde::{Deserialize, Serialize};

use super::dst_of;

/// A client that records a number in three ways, after a fault. Each of them must be 1.
struct Recorder;

/// A number that is left out is not recorded.
#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct Params {
    /// The result of a read.
    read: Option<i64>,
    /// The field of an event.
    event: Option<i64>,
    /// The operand of an assertion.
    assertion: Option<i64>,
    /// Whether the invariant gets no event at all.
    #[serde(default)]
    is_silent: bool,
}

seedbed::event! {
    /// The client has begun.
    "recorder.began" => struct Began {}
}

seedbed::event! {
    /// The client has a number.
    "recorder.counted" => struct Counted {
        number: i64,
    }
}

#[derive(Default)]
struct IsOne;

impl Invariant for IsOne {
    const NAME: &'static str = "is-one";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Began>(|_, _, _| Ok(()));
        on.event::<Counted>(|_, _, event| if event.number == 1 { Ok(()) } else { Err(Violation::new("it is not")) });
    }
}

impl System for Recorder {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("recorder", "Records a number.");
        m.role("server", async |_: Rc<Params>| std::future::pending::<()>().await).client_role("client").ops::<Op>();
        m.workload("record", record).check::<Linearizable<Register>>().invariant::<IsOne>();
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn record(cx: Client<Params>, _: NoArgs) {
    if !cx.params.is_silent {
        observe!(Began {});
    }
    cx.invoke(Op::Write { value: 1 }).ok(Ret::Done);
    cx.invoke(Op::Read).ok(Ret::Value(Some(1)));
    while cx.running() {
        time::sleep(Duration::from_millis(300)).await;
        cx.invoke(Op::Write { value: 1 }).ok(Ret::Done);
        time::sleep(Duration::from_millis(1)).await;
        if let Some(number) = cx.params.read {
            cx.invoke(Op::Read).ok(Ret::Value(Some(number)));
        }
        if let Some(number) = cx.params.event {
            observe!(Counted { number });
        }
        if let Some(number) = cx.params.assertion {
            always!(number == 1, "recorder.is-one");
        }
    }
}

fn scenario(params: &str) -> String {
    let fault = "fault = [{ at = '100ms', for = '1ms', do.pause = 'client', optional = true }]";
    format!("run.main = '1s'\n{fault}\n[system]\nname = 'recorder'\n{params}")
}

#[test]
fn a_run_counts_against_a_bug_only_if_it_records_the_number_in_the_same_way() {
    let run = |params: &str| {
        let scenario = Scenario::parse("s.toml", &scenario(params)).unwrap();
        seedbed::run(&Recorder, &scenario, 0, RunOptions::default()).unwrap()
    };
    let ways = ["read", "event", "assertion"];
    for broken in ways {
        let failed = run(&format!("{broken} = 2"));
        let witnesses = failed.witnesses_of(failed.failure.as_ref().unwrap());
        for correct in ways {
            let passed = run(&format!("{correct} = 1"));
            assert!(passed.failure.is_none(), "{:?}", passed.failure);
            let counts = witnesses.iter().all(|witness| passed.has_evidence_from(witness));
            assert_eq!(counts, correct == broken, "{correct}: {witnesses:?}");
        }
    }
}

#[test]
fn a_sweep_does_not_name_an_invariant_that_has_had_no_event() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("s.toml");
    for (params, is_named) in [("event = 1", true), ("is_silent = true", false)] {
        fs::write(&path, scenario(params)).unwrap();
        let out =
            dst_of(&[Box::new(Recorder)], &format!("sweep {} --seeds 2", path.display())).expect(Exit::Passed).out;
        let checked = out.lines().find(|line| line.starts_with("checked: ")).expect(&out);
        assert_eq!(checked.contains("is-one"), is_named, "{checked}");
    }
}
