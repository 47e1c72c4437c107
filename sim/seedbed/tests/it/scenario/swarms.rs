//! Tests of `[swarm]`: the settings, workloads, faults and crash points that it generates.
//!
//! Most tests make no run. They inspect the plans of 200 seeds, whose generated rules have names such as `swarm-hold`.
//!
//! A *plan* is a scenario with all its values drawn for one seed. Bounds such as `> 70` count these plans, and only
//! show that a choice is common.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::event::On;
use seedbed::models::{RegisterOp, RegisterRet};
use seedbed::scenario::{Diagnostic, Draft, FaultRule, Plan, Source, examine};
use seedbed::system::{Keep, Protect, Swarm};
use seedbed::{Client, DynSystem, Manifest, NoArgs, NodeId, Outcome, Phase, RunOptions, Topology};
use seedbed::{Scenario, System, Time, node, observe, time};
use serde::{Deserialize, Serialize};

use super::store::Store;

/// Nodes that do nearly nothing, and so survive everything.
struct Idle;

// The extensions `limits`, `chance` and `one_of` of the schema tell the swarm how to draw the parameters.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("one_of" = [{}, {}, { "is_mirrored": true, "quorum": 2 }]))]
struct Params {
    #[schemars(extend("limits" = [1, 7]))]
    servers: usize,
    #[schemars(extend("limits" = [1, 7]))]
    quorum: usize,
    is_mirrored: bool,
    /// Whether `cache-0` has the only copy of something in memory.
    is_protected: bool,
    lease: Time,
    log: Log,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Log {
    #[schemars(extend("limits" = [16, 1_048_576]))]
    segment: u64,
    #[schemars(extend("chance" = 0.5))]
    is_compressed: bool,
}

impl Default for Params {
    fn default() -> Params {
        Params {
            servers: 3,
            quorum: 1,
            is_mirrored: false,
            is_protected: false,
            lease: Time::ZERO,
            log: Log::default(),
        }
    }
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Args {
    #[schemars(extend("limits" = [1, 20]))]
    keys: u64,
    #[schemars(extend("limits" = ["1ms", "50ms"]))]
    think: Option<Time>,
}

seedbed::event! {
    /// A server is alive.
    "idle.beat" => struct Beat { is_only_copy: bool }
}

/// Protects the nodes that have reported that they hold the only copy of some data in memory.
#[derive(Default)]
struct OnlyCopy(Vec<NodeId>);

impl Protect for OnlyCopy {
    fn subscribe(on: &mut On<Self>) {
        on.fold::<Beat>(|this, moment, beat| {
            if beat.is_only_copy {
                this.0.push(moment.node);
            }
        });
    }

    fn memories(&self) -> Vec<Keep> {
        vec![Keep::any(1, self.0.clone())]
    }
}

async fn beat(params: Rc<Params>) {
    loop {
        observe!(Beat { is_only_copy: params.is_protected && node::this().name() == "cache-0" });
        time::sleep(Duration::from_millis(200)).await;
    }
}

async fn read(cx: Client<Params>, _: Args) {
    loop {
        time::sleep(Duration::from_millis(100)).await;
        cx.invoke(RegisterOp::Read).ok(RegisterRet::Value(None));
        if !cx.running() {
            break;
        }
    }
}

impl System for Idle {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("idle", "Nodes that beat.").role("server", beat).role("cache", beat).client_role("client");
        m.ops::<RegisterOp>().event::<Beat>().protected::<OnlyCopy>();

        m.workload("read", read).workload("other", read).suggest(Phase::Main, "read");
        m.workload("last", async |cx: Client<Params>, _: Args| {
            cx.invoke(RegisterOp::Read).ok(RegisterRet::Value(None))
        });
        m.suggest(Phase::Final, "last");
        m.precondition("read", |cx, args: Args| match args.keys > 10 && cx.params.servers == 1 {
            true => Err(Diagnostic::error("one server has at most ten keys")),
            false => Ok(()),
        });

        m.action("grow", async |_: Client<Params>, _: NoArgs| true)
            .action("shrink", async |_: Client<Params>, _: NoArgs| true);
        m.precondition("shrink", |cx, _: NoArgs| match cx.params.servers {
            1 => Err(Diagnostic::error("the last server must stay")),
            _ => Ok(()),
        });
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if params.quorum > params.servers {
            cluster.refuse(Diagnostic::error("the quorum is too large"));
        }
        cluster.nodes("server", params.servers).nodes("cache", 1).nodes("client", 2);
    }

    fn swarm(&self, params: &Params) -> Swarm {
        Swarm { wipes: params.is_mirrored.into(), ..Swarm::default() }
    }
}

// The positions of the workloads in a plan.
const MAIN: usize = 0;
const FINAL: usize = 1;

/// The keys of `[swarm]` that are on by default.
const DEFAULTS: [&str; 8] =
    ["crashes", "kills", "pauses", "partitions", "bad_links", "slow_disks", "disk_errors", "crash_states"];

/// A scenario with further keys in `[system]` and in `[swarm]`. Further tables may follow the latter.
fn scenario_text(system: &str, swarm: &str) -> String {
    format!("[system]\nname = 'idle'\n{system}\n[swarm]\n{swarm}")
}

/// The keys of a swarm in which all kinds of fault but one are turned off.
fn only(key: &str, value: &str) -> String {
    let mut keys = String::new();
    for other in DEFAULTS.into_iter().chain(["wipes"]) {
        if other != key {
            keys += &format!("{other} = false\n");
        }
    }
    if key != "actions" {
        keys += "actions = []\n";
    }
    format!("{keys}{key} = {value}\n")
}

/// The plans of the first 200 seeds.
fn plans(system: &str, swarm: &str) -> Vec<Plan> {
    let scenario = Scenario::parse("idle.toml", &scenario_text(system, swarm)).unwrap();
    let description = Idle.description();
    (0..200).map(|seed| scenario.plan_for(&Idle, &description, seed).unwrap()).collect()
}

fn params(plan: &Plan) -> Params {
    plan.system_params().try_into().unwrap()
}

fn rule_name(rule: &FaultRule) -> &str {
    rule.name.as_ref().unwrap().get_ref()
}

fn has_rule(plan: &Plan, name: &str) -> bool {
    plan.faults.iter().any(|rule| rule_name(rule) == name)
}

/// Makes a run, which must pass. Returns its faults without their times and rules: `crash server-0 for 0.010000000s`.
fn faults(scenario: &Scenario, seed: u64) -> Vec<String> {
    let report = seedbed::run(&Idle, scenario, seed, RunOptions::default()).unwrap();
    assert_eq!(report.outcome, Outcome::Pass, "seed {seed}: {:?}", report.failure);
    report.faults.iter().map(|line| line.split_once(": ").unwrap().1.to_owned()).collect()
}

#[test]
fn parameters_have_their_limits_their_defaults_and_all_magnitudes_between() {
    let segments: Vec<u64> = plans("", "").iter().map(|plan| params(plan).log.segment).collect();
    let count = |wanted: u64| segments.iter().filter(|segment| **segment == wanted).count();
    // The default is 0, and the limits are 16 and 2^20.
    assert!(count(0) > 70 && count(16) > 20 && count(1 << 20) > 20, "{segments:?}");

    // Every power of ten between the limits has some value.
    let magnitudes: BTreeSet<u32> = segments.iter().filter_map(|segment| segment.checked_ilog10()).collect();
    assert_eq!(magnitudes, (1..=6).collect());
}

#[test]
fn values_in_the_file_are_not_drawn() {
    let plans = plans(
        "servers = 2\nlog.is_compressed = true",
        "[run]\nmain = '70ms'\n[[workload]]\nname = 'other'\nargs.keys = 5",
    );
    assert!(plans.iter().map(params).all(|params| params.servers == 2 && params.log.is_compressed));
    assert!(plans.iter().map(params).any(|params| params.log.segment == 16), "the rest of a table is drawn");
    for plan in &plans {
        let workloads: Vec<_> =
            plan.workloads.iter().map(|workload| (workload.name.get_ref().as_str(), workload.phase)).collect();
        assert_eq!(workloads, [("other", Phase::Main), ("last", Phase::Final)]);
        assert_eq!(plan.run.main, Time::from_millis(70));
        assert_eq!(plan.workloads[MAIN].args.as_ref().unwrap().get_ref()["keys"].as_integer(), Some(5));
    }
}

#[test]
fn all_workloads_run_by_default_except_those_of_other_phases() {
    let plans = plans("", "");
    let runs_of = |name: &str| plans.iter().filter(|plan| plan.workloads[MAIN].name.get_ref() == name).count();
    assert!(runs_of("read") > 70 && runs_of("other") > 70 && runs_of("last") == 0);
}

#[test]
fn only_a_system_that_declares_it_loses_nodes_forever_and_then_has_no_actions() {
    assert!(!plans("", "").iter().any(|plan| has_rule(plan, "swarm-permanent-failure")));

    let mut declared = plans("", "permanent_failures = true");
    declared.retain(|plan| has_rule(plan, "swarm-permanent-failure"));
    assert!(declared.len() > 5);
    for plan in &declared {
        assert!(!has_rule(plan, "swarm-grow") && !has_rule(plan, "swarm-shrink"));
    }
}

/// The key `load` names an action that the rule `swarm-load` performs while the rule `swarm-lag` cuts off a server.
#[test]
fn the_load_runs_only_while_a_server_lags_and_mostly_without_other_faults() {
    let mut without_other_faults = 0;
    for plan in plans("servers = 3", "load = 'grow'") {
        assert!(!has_rule(&plan, "swarm-grow"), "the load is not also an ordinary action");
        assert_eq!(has_rule(&plan, "swarm-lag"), has_rule(&plan, "swarm-load"));
        if plan.faults.iter().map(rule_name).eq(["swarm-lag", "swarm-load"]) {
            without_other_faults += 1;
        }
    }
    assert!(without_other_faults > 3);

    // The episode needs both a load and partitions.
    for swarm in ["", "load = 'grow'\npartitions = false"] {
        assert!(!plans("servers = 3", swarm).iter().any(|plan| has_rule(plan, "swarm-load")));
    }
}

#[test]
fn episodes_are_timed_by_the_durations_among_the_parameters() {
    let durations = |system: &str, name: &str| -> BTreeSet<String> {
        let rules = plans(system, "").into_iter().flat_map(|plan| plan.faults);
        let named = rules.filter(|rule| rule_name(rule) == name);
        named.map(|rule| rule.lasts.unwrap().to_string()).collect()
    };

    // Such a fault lasts from 0.8 to 2 times a duration that matters to the system. Without a parameter that is a
    // duration, that is 500 ms or 1 s.
    for name in ["swarm-hold", "swarm-new-epoch"] {
        assert_eq!(durations("", name), ["400ms to 1s", "800ms to 2s"].map(String::from).into());
        assert!(durations("lease = '300ms'", name).contains("240ms to 600ms"));
    }
}

#[test]
fn a_held_node_is_followed_by_faults_that_refer_to_it() {
    let scenario = Scenario::parse("idle.toml", &scenario_text("servers = 5", "")).unwrap();
    let has_episode = |seed| {
        let faults = seedbed::run(&Idle, &scenario, seed, RunOptions::default()).unwrap().faults;
        let position = |rule: &str| faults.iter().position(|line| line.contains(rule));
        let Some(returned) = position("swarm-return:") else { return false };
        let held = position("swarm-hold:").unwrap();
        held < returned
    };
    assert!((0..200).any(has_episode));
}

#[test]
fn single_messages_are_left_alone_on_fifo_links_and_without_bad_links() {
    let has_message_faults = |swarm| {
        let is_of_messages = |rule: &FaultRule| format!("{:?}", rule.what).contains("Message(");
        plans("", swarm).iter().any(|plan| plan.faults.iter().any(is_of_messages))
    };
    assert!(has_message_faults(""));
    assert!(!has_message_faults("bad_links = false"));
    assert!(!has_message_faults("[network]\norder = 'fifo'"));
}

#[test]
fn a_value_that_the_system_refuses_is_not_used() {
    let plans = plans("", "[[workload]]\nname = 'read'");

    // `build` refuses a quorum above the number of servers.
    let sizes: BTreeSet<(usize, usize)> = plans.iter().map(params).map(|drawn| (drawn.servers, drawn.quorum)).collect();
    assert!(sizes.iter().all(|(servers, quorum)| quorum <= servers), "{sizes:?}");
    assert!(sizes.contains(&(7, 7)), "a refused value is tried again after the others: {sizes:?}");

    // The precondition of `read` refuses more than ten keys on one server.
    let keys = |plan: &Plan, nth: usize| plan.workloads[nth].args.as_ref()?.get_ref().get("keys")?.as_integer();
    assert!(plans.iter().all(|plan| params(plan).servers > 1 || keys(plan, MAIN).is_none_or(|keys| keys <= 10)));
    assert!(plans.iter().any(|plan| keys(plan, MAIN) == Some(20)));

    // The final workload inherits `keys` from the main one, but not `think`.
    assert!(plans.iter().all(|plan| keys(plan, FINAL) == keys(plan, MAIN)), "the final workload reads the same keys");
    assert!(
        plans.iter().all(|plan| plan.workloads[FINAL].args.iter().all(|args| !args.get_ref().contains_key("think")))
    );

    // The precondition of `shrink` refuses to remove the last server.
    let shrinks = |plan: &Plan| has_rule(plan, "swarm-shrink");
    assert!(plans.iter().any(shrinks));
    assert!(!plans.iter().any(|plan| shrinks(plan) && params(plan).servers == 1));
}

/// The `one_of` of [`Params`] sets `is_mirrored` and `quorum` together, and only a mirrored system allows wipes.
#[test]
fn keys_that_go_together_are_drawn_together_and_decide_the_faults() {
    let plans = plans("", "");
    assert!(plans.iter().any(|plan| has_rule(plan, "swarm-wipes")));
    for plan in &plans {
        if params(plan).is_mirrored {
            assert_eq!(params(plan).quorum, 2);
        } else {
            assert!(!has_rule(plan, "swarm-wipes"));
        }
    }
}

#[test]
fn each_key_has_its_own_kinds_of_fault() {
    for (key, value, expected) in [
        ("crashes", "true", &["crash"][..]),
        ("kills", "true", &["kill"]),
        ("pauses", "true", &["pause", "slow_cpu"]),
        ("partitions", "true", &["isolate", "one_way", "partition", "ring"]),
        ("bad_links", "true", &["clog", "link"]),
        ("slow_disks", "true", &["disk", "disk_stall"]),
        ("disk_errors", "true", &["abort_journal", "disk"]),
        ("full_disks", "true", &["disk_full"]),
        // The disks are empty, so nothing can rot.
        ("corruption", "true", &["disk"]),
        ("wipes", "true", &["wipe"]),
        ("client_restarts", "true", &["crash", "wipe"]),
        ("drift_ppm", "1000", &["clock"]),
        ("clock_offset", "'1s'", &["clock"]),
        ("actions", "['grow']", &["action"]),
        ("corruption", "false", &[]),
    ] {
        let scenario = Scenario::parse("idle.toml", &scenario_text("servers = 5", &only(key, value))).unwrap();
        let kind = |fault: String| fault.split(' ').next().unwrap().to_owned();
        seeds::exactly(expected, 3, 60, |seed| faults(&scenario, seed).into_iter().map(kind));
    }
}

#[test]
fn a_target_limits_a_kind_of_fault_to_its_nodes() {
    for (key, value, expected) in [
        ("crashes", "true", &["server", "cache"][..]),
        ("crashes", "'cache'", &["cache"]),
        ("pauses", "true", &["server", "cache", "client"]),
        ("client_restarts", "true", &["client"]),
    ] {
        let scenario = Scenario::parse("idle.toml", &scenario_text("", &only(key, value))).unwrap();
        seeds::exactly(expected, 4, 30, |seed| {
            let faults = faults(&scenario, seed).concat();
            ["server", "cache", "client"].into_iter().filter(move |role| faults.contains(role))
        });
    }
}

#[test]
fn a_restarted_client_goes_on_as_another_process() {
    let scenario = Scenario::parse("idle.toml", &scenario_text("", &only("client_restarts", "true"))).unwrap();
    let run = |seed| seedbed::run(&Idle, &scenario, seed, RunOptions::default().history(true)).unwrap();
    let report = (0..100).map(run).find(|report| report.counters.contains_key("client.restarted")).unwrap();
    let processes: BTreeSet<_> = report.history.unwrap().iter().map(|line| line.process).collect();
    assert!(processes.len() > 2, "a session must not outlive the memory of its client: {processes:?}");
}

#[test]
fn some_runs_have_no_faults_and_all_durations_follow_the_timeout() {
    let usual = plans("", "actions = []");
    let slow = plans("", "actions = []\ntimeout = '3s'");
    assert!((5..30).contains(&usual.iter().filter(|plan| plan.faults.is_empty()).count()));

    // The default timeout is 1 s.
    assert!(usual.iter().zip(&slow).all(|(usual, slow)| 3 * usual.run.main.nanos() == slow.run.main.nanos()));
}

#[test]
fn the_name_of_a_workload_can_be_drawn() {
    let workloads = plans("", "[[workload]]\nname.one_of = ['read', 'other']")
        .into_iter()
        .map(|plan| plan.workloads[MAIN].name.to_string());
    assert_eq!(workloads.collect::<BTreeSet<_>>().len(), 2);
}

#[test]
fn crash_states_find_a_missing_sync_without_any_fault() {
    // `forgets` names what the store does not sync. `max_down = 0` refuses all crashes, so only a crash state can show
    // the bug.
    let fails = |forgets: &str, crash_states: bool, seed| {
        let swarm = only("crashes", "true").replace("crash_states = false", &format!("crash_states = {crash_states}"));
        let text = format!("[system]\nname = 'store'\nforgets = '{forgets}'\n[run]\nmax_down = 0\n[swarm]\n{swarm}");
        let scenario = Scenario::parse("store.toml", &text).unwrap();
        seedbed::run(&Store, &scenario, seed, RunOptions::default()).unwrap().outcome == Outcome::Fail
    };

    let found = seeds::find("the sync is missed", 200, |seed| fails("directory", true, seed).then_some(seed));
    for seed in seeds::sample(5, 200).chain([found]) {
        assert!(!fails("directory", false, seed) && !fails("nothing", true, seed), "seed {seed}");
    }
}

#[test]
fn a_restart_on_a_crash_state_spares_the_last_copy_in_memory() {
    let opened = |is_protected: bool| {
        let text = format!(
            "
            [system]
            name = 'idle'
            is_protected = {is_protected}

            [run]
            main = '1s'

            [crash_states]
            of = 'cache'
            enumerate = 5
            "
        );
        let report = seedbed::run(&Idle, &Scenario::parse("idle.toml", &text).unwrap(), 0, RunOptions::default());
        report.unwrap().counters.contains_key("crash_states.opened")
    };
    assert!(opened(false));
    assert!(!opened(true), "the restart would destroy the only copy");
}

#[test]
fn a_frozen_run_needs_no_generator() {
    let scenario =
        Scenario::parse("idle.toml", &scenario_text("", "client_restarts = true\ndrift_ppm = 1000")).unwrap();
    for seed in seeds::sample(4, 100) {
        let original = seedbed::run(&Idle, &scenario, seed, RunOptions::default().freeze(true)).unwrap();
        let frozen = original.frozen.unwrap();
        assert!(!frozen.contains("[swarm]"), "{frozen}");
        let again = seedbed::run(&Idle, &Scenario::parse("frozen.toml", &frozen).unwrap(), 0, RunOptions::default());
        assert_eq!(again.unwrap().world, original.world, "seed {seed}");
    }
}

#[test]
fn errors_are_reported_once_at_their_keys() {
    let findings =
        |swarm: &str| examine(&Draft::new(Source::new("idle.toml", &scenario_text("", swarm))), Some(&Idle)).findings;
    assert_eq!(findings("").diagnostics(), [], "generated rules get no warnings");
    let invalid = [
        "crash = true",
        "kills = 1",
        "wipes = 'random(server)'",
        "wipes = 'sevrer'",
        "timeout = '0s'",
        "drift_ppm = 300_000",
        "actions = ['grwo']",
    ];
    insta::assert_snapshot!(invalid.map(|swarm| findings(swarm).to_string()).join("\n"));
}
