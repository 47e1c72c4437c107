//! The gallery of warnings, and similar scenarios that must get none.

use std::rc::Rc;

use schemars::JsonSchema;
use seedbed_core::api::event::On;
use seedbed_core::base::{NodeId, Phase};
use serde::{Deserialize, Serialize};

use super::HEADER;
use crate::scenario::{Draft, Level, ScenarioError, Source, examine};
use crate::system::Selector;
use crate::system::client::Client;
use crate::system::manifest::Manifest;
use crate::topology::Topology;

/// A system that is described but never run.
pub(super) struct System;

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Params {
    servers: usize,
    clients: usize,
    batch: u64,
    raft: Nested,
}

#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Nested {
    election_ticks: u64,
    pre_vote: bool,
}

impl Default for Params {
    fn default() -> Params {
        Params { servers: 3, clients: 2, batch: 1, raft: Nested::default() }
    }
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Args {
    ops: u64,
    keys: u64,
}

/// An alias must not hide the type of a field.
type View = u64;

seedbed_core::event! {
    /// As in the tests of names.
    "pb.became_primary" => struct BecamePrimary {
        view: View,
        first: bool,
        who: Option<NodeId>,
        why: String,
    }
}

#[derive(Default)]
struct Primary;

impl Selector for Primary {
    const NAME: &'static str = "primary";
    fn subscribe(_: &mut On<Self>) {}
    fn nodes(&self) -> Vec<NodeId> {
        Vec::new()
    }
}

#[derive(Default)]
struct Backup;

impl Selector for Backup {
    const NAME: &'static str = "backup";
    fn subscribe(_: &mut On<Self>) {}
    fn nodes(&self) -> Vec<NodeId> {
        Vec::new()
    }
}

#[derive(Clone, Debug, Hash, Serialize)]
struct Op;

impl seedbed_core::api::history::Op for Op {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["get", "append"];
    fn kind(&self) -> &'static str {
        "get"
    }
}

impl crate::system::traits::System for System {
    type Params = Params;
    fn describe(m: &mut Manifest<Self>) {
        m.name("primary_backup", "Only asked what it is.").client_role("client").ops::<Op>();
        m.role("view", async |_: Rc<Params>| {}).role("server", async |_: Rc<Params>| {});
        m.event::<BecamePrimary>().selector::<Primary>().selector::<Backup>();
        m.workload("mixed", async |_: Client<Params>, args: Args| assert!(args.ops < args.keys));
        m.workload("fill", async |_: Client<Params>, _: Args| {}).suggest_on(Phase::Setup, "fill", "client-0");
    }
    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("view", 1).nodes("server", params.servers).nodes("client", params.clients);
    }
}

pub(super) fn findings(text: &str) -> ScenarioError {
    let source = Source::new("scenarios/test.toml", text);
    examine(&Draft::new(source), Some(&System)).findings
}

const LOAD: &str = "[[workload]]\nname = \"mixed\"\n";

fn fault(lines: &str) -> String {
    format!("{HEADER}{LOAD}[[fault]]\n{lines}\n")
}

fn at(action: &str) -> String {
    fault(&format!("at = \"1s\"\ndo = {action}"))
}

/// Whether the findings about a scenario contain this text.
fn reports(scenario: &str, text: &str) -> bool {
    findings(scenario).to_string().contains(text)
}

#[test]
fn a_latency_between_zones_needs_two_zones() {
    let with = |zones| format!("{HEADER}{LOAD}[run]\nzones = {zones}\n[network]\ncross_zone_latency.constant = '9ms'");
    assert!(reports(&with(1), "all nodes are in one zone"));
    assert_eq!(findings(&with(2)).diagnostics(), []);
}

#[test]
fn an_mtu_must_be_below_that_of_the_nodes() {
    let with = |mtu| at(&format!("{{ link = {{ from = 'server', to = 'view', set.mtu = '{mtu}B' }} }}"));
    assert!(reports(&with(1500), "expected 68B to 1499B"));
    assert_eq!(findings(&with(1499)).diagnostics(), []);
}

#[test]
fn a_snapshot_and_a_restore_need_each_other() {
    let snapshot = at("{ snapshot_disk = 'server-0' }");
    let restoring = |nodes| format!("{snapshot}[[fault]]\nat = '2s'\ndo.restore_disk = '{nodes}'");
    assert!(reports(&snapshot, "expected a `restore_disk`"));
    assert!(reports(&restoring("server-1"), "expected a `snapshot_disk`"));
    assert!(reports(&restoring("server"), "the fault budget does not allow it"));
    for nodes in ["server-0", "primary"] {
        assert_eq!(findings(&restoring(nodes)).diagnostics(), []);
    }
}

#[test]
fn a_permanent_fault_gets_a_warning_only_if_every_run_skips_it() {
    for (action, is_skipped) in [
        ("isolate = 'zone-1'", true),
        ("isolate = 'random(2, zone)'", true),
        ("isolate = 'random(2, zone) & server'", true),
        ("pause = 'majority(server)'", true),
        ("pause = 'zone(primary) & client'", true),
        ("partition.groups = ['zone-1', 'rest']", true),
        ("isolate = 'zone(primary) & server'", false),
        ("pause = 'random(all)'", false),
        ("pause = 'primary'", false),
        ("partition.groups = ['!server-0', 'rest']", false),
        ("one_way = { from = 'all', to = 'minority(server)' }", false),
    ] {
        let scenario = fault(&format!("at = '1s'\nfor = 'forever'\ndo.{action}"));
        assert_eq!(reports(&scenario, "cannot last forever"), is_skipped, "{action}");
    }
}

#[test]
fn a_bound_on_a_metric_is_referred_to_windows() {
    for (line, example) in [
        ("recovery.max = '1s'", "outage.max"),
        ("'latency.p99'.max = '1s'", "p99.max"),
        ("throughput = 100", "throughput.min"),
        ("latency.p99.max = '1s'", "p99.max"),
        ("throughput.min = '0.8x'", "throughput.min"),
    ] {
        let scenario = format!("{HEADER}{LOAD}[expect.run]\n{line}");
        assert!(reports(&scenario, &format!("[[expect.window]] entry, for example: {example}")), "{line}");
    }
}

#[test]
fn settings_without_effect() {
    let texts = [
        ("no load", format!("workload = []\n{HEADER}")),
        (
            "a load only before and after",
            format!("{HEADER}{LOAD}enabled = false\n{}", LOAD.replace("\"mixed\"", "\"mixed\"\nphase = \"final\"")),
        ),
        ("no client", format!("{HEADER}{LOAD}on = \"server\"\n")),
        ("links of no client", format!("workload = []\n{HEADER}clients = 0\n[network]\nclients.loss = 0.1\n")),
        ("any number of times", format!("{HEADER}{LOAD}[expect.run]\nops_ok = 0\n\"net.lost\" = {{}}\n")),
        ("a fault that is not there", format!("{HEADER}{LOAD}[expect.sweep]\ncrash = 1\n")),
        ("a view that may not crash", at("{ crash = \"view\" }")),
        ("two of three", at("{ crash = \"random(2, server)\" }")),
        ("a majority", at("{ wipe = \"majority(server)\" }")),
        ("all of them", fault("at = \"1s\"\ndo = { crash = [\"server-0\", \"server-1\"] }")),
        (
            "a view that may not restart",
            at("{ crash_loop = { nodes = \"view\", up = \"1s\", down = \"1s\", rolling = true } }"),
        ),
        ("a ring of two", at("{ ring = \"random(2, server)\" }")),
        ("a link as it was", at("{ link = { from = \"server\", to = \"view\", set = {} } }")),
        ("a disk as it is", at("{ disk = { nodes = \"server\", set = { read_error = 0.0, iops = \"unlimited\" } } }")),
        (
            "more free than there is",
            format!("{}[disk]\ncapacity = \"1MiB\"\n", at("{ disk_full = { nodes = \"server\", free = \"1MiB\" } }")),
        ),
        ("rot that lasts", fault("at = \"1s\"\nfor = \"1s\"\ndo = { bit_rot = { nodes = \"server\" } }")),
        ("no failpoints in the code", format!("{}[run]\nfailpoints = true\n", at("{ pause = \"view\" }"))),
        ("nobody at all", format!("{}[run]\nmax_down = 0\n", at("{ crash = \"primary\" }"))),
        ("more than there are", at("{ pause = \"random(5, server)\" }")),
        ("a minority of one", at("{ pause = \"minority(view)\" }")),
        ("a role without nodes", at("{ pause = \"server\" }").replace("[[workload]]", "servers = 0\n[[workload]]")),
        ("no weight", at("{ one_of = [{ weight = 0, pause = \"view\" }, { pause = \"server\" }] }")),
        ("never enabled", fault("enabled = false\nat = \"1s\"\ndo = { pause = \"view\" }")),
        ("without a chance", fault("enabled = { chance = 0.0 }\nat = \"1s\"\ndo = { pause = \"view\" }")),
        ("a crash_restart that lasts", fault("at = \"1s\"\nfor = \"1s\"\ndo = { crash_restart = \"view\" }")),
        ("from a node to itself", at("{ one_way = { from = \"view\", to = \"view-0\" } }")),
        ("clients of a zone", format!("{}[run]\nzones = 2\nmax_down = \"all\"\n", at("{ crash = \"random(zone)\" }"))),
        ("clients by number", format!("{}[run]\nmax_down = \"all\"\n", at("{ crash = \"*-1\" }"))),
        ("clients by chance", format!("{}[run]\nmax_down = \"all\"\n", at("{ kill = \"random(all)\" }"))),
        ("all but one", format!("{}[run]\nmax_down = \"all\"\n", at("{ crash_restart = \"!server-0\" }"))),
        ("an empty side", at("{ partition = { groups = [\"server\", [\"server-0\", \"server-1\"], \"rest\"] } }")),
        ("an empty rest", at("{ partition = { groups = [[\"server\", \"view\"], \"client\", \"rest\"] } }")),
        ("one selector twice", at("{ partition = { groups = [\"primary\", \"primary\"] } }")),
        ("a server that invokes", fault("when = { op = \"get\", node = \"server\" }\ndo = { pause = \"view\" }")),
        (
            "an unknown node in a field",
            fault(
                "when = { event = \"pb.became_primary\", where = { who = \"servr-0\" } }\n\
                 do = { pause = \"view\" }",
            ),
        ),
    ];
    let said: Vec<String> = texts
        .iter()
        .map(|(what, text)| {
            let findings = findings(text);
            assert!(!findings.has_errors(), "{findings}");
            assert!(findings.count(Level::Warning) > 0, "{what}\n{text}");
            format!("## {what}\n\n{findings}\n")
        })
        .collect();
    insta::assert_snapshot!(said.join("\n"));
}

#[test]
fn a_setting_that_affects_some_seed_has_no_warning() {
    let servers = |text: String| text.replace("[[workload]]", "servers = { draw = [3, 7] }\n[[workload]]");
    for text in [
        servers(at("{ crash = \"random(2, server)\" }")),
        servers(at("{ pause = \"random(5, server)\" }")),
        servers(at("{ pause = \"server-5\" }")).replace("[3, 7]", "[6, 7]"),
        at("{ crash = \"primary\" }"),
        at("{ crash = \"random(server)\" }"),
        at("{ ring = [\"view\", \"random(2, server)\"] }"),
        at("{ ring = [\"primary\", \"server-0\"] }"),
        at("{ disk = { nodes = \"server\", set = { read_error = { draw = [0.0, 0.5] } } } }"),
        at("{ disk_full = { nodes = \"server\", free = \"1GiB\" } }"),
        at("{ crash_loop = { nodes = [\"view\", \"server\"], up = \"1s\", down = \"1s\", rolling = true } }"),
        format!(
            "{}[expect.run]\n\"rule.fault-x\" = 1\n",
            fault("name = \"fault-x\"\nat = \"1s\"\ndo = { pause = \"view\" }")
        ),
        at("{ crash = [\"primary\", \"backup\"] }"),
        format!(
            "{}[run]\nmax_down = \"all\"\n",
            at("{ crash = \"all\" }").replace(LOAD, &format!("{LOAD}restart = true\n"))
        ),
        format!("{}[run]\nmax_down = \"all\"\nzones = 2\n", at("{ crash = \"zone-1 & server\" }")),
        format!("{}[run]\nmax_down = \"all\"\n", at("{ crash = \"client-0\" }")),
        format!("{}[run]\nmax_down = \"all\"\n", at("{ crash = [\"server-0\", \"random(client)\"] }")),
        format!("{}[run]\nmax_down = \"all\"\n", at("{ crash = \"*-1 & !client\" }")),
        format!("{}[run]\nmax_down = \"all\"\nzones = 2\n", at("{ crash = \"random(zone) & server\" }")),
        format!("{}[run]\nmax_down = {{ one_of = [0, 1] }}\n", at("{ crash = \"view\" }")),
        at("{ one_way = { from = \"primary\", to = \"backup\" } }"),
        at("{ clog = { from = \"server\", to = \"server\" } }"),
        at("{ partition = { groups = [\"primary\", [\"view\", \"backup\"]] } }"),
        at("{ partition = { groups = [[\"primary\"], [\"server\"], [\"rest\"]] } }"),
        at("{ one_of = [{ weight = { draw = [0, 3] }, pause = \"view\" }, { pause = \"server\" }] }"),
        fault("at = \"1s\"\nfor = \"1s\"\ndo = { one_of = [{ crash_restart = \"view\" }, { pause = \"view\" }] }"),
        fault("enabled = { chance = 0.1 }\nat = \"1s\"\ndo = { crash = \"server-0\" }\n[expect.sweep]\ncrash = 1"),
        fault(
            "when = { event = \"pb.became_primary\", where = { view = 2, first = true, who = \"server-1\", why = \"x\" } }\n\
             do = { pause = \"view\" }",
        ),
        format!(
            "{HEADER}{LOAD}[expect.run]\nops_ok = 1\n\"op.get.ok\" = 1\n\"pb.became_primary\" = 1\n\"sim.crashed\" = 1\n\
             \"fault.missed\" = 1\n\"disk.unsynced_bytes\" = 1\n\"failpoints.fired\" = 1\n"
        ),
    ] {
        let findings = findings(&text);
        assert!(findings.diagnostics().is_empty(), "{findings}\n{text}");
    }
}

#[test]
fn a_value_of_another_type_is_an_error() {
    for (field, expected) in [
        ("view = '2'", "expected an integer, found"),
        ("first = 1", "expected a boolean, found 1"),
        ("why = 3", "expected a string, found 3"),
        ("who = true", "expected a node, found true"),
        ("who = { same_as = 'a', field = 'view' }", "expected a node, found an integer"),
    ] {
        let findings = findings(&fault(&format!(
            "name = 'a'\nwhen.event = 'pb.became_primary'\ndo.pause = 'view'\n\
             until = {{ event = 'pb.became_primary', where.{field} }}"
        )));
        assert!(findings.has_errors() && findings.to_string().contains(expected), "{field}: {findings}");
    }
}

/// A scenario with a rule `rare` that hardly any seed enables, and with further keys in `[expect]`.
fn expecting(keys: &str) -> String {
    fault(&format!(
        "name = 'rare'\nenabled.chance = 0.0001\nat = '1s'\nfor = '1s'\ndo.pause = 'view'\n[expect]\n{keys}"
    ))
}

#[test]
fn a_bound_on_a_counter_that_cannot_exist_is_an_error() {
    for (keys, expected) in [
        ("run.'pb.become_primary'.max = 1", "did you mean `pb.became_primary`?"),
        ("sweep.'net.patitioned' = 1", "did you mean `net.partitioned`?"),
        ("known = [{ signature = 'panic', needs.crsh.max = 0 }]", "did you mean `crash`?"),
        ("run.failover.max = '1s'", "unknown counter `failover`"),
        ("run.'pb.became_primary'.max = '1s'", "is a count"),
        ("run.'op.put.ok'.max = 0", "unknown counter"),
        ("run.'rule.fault-1' = 1", "unknown counter"),
        ("run.'during.rar'.max = 0", "did you mean `rare`?"),
        ("run.'during.rare.clent-0'.max = 0", "did you mean `client-0`?"),
        ("run.'rule.swarm-permanent-failure'.max = 0", "unknown counter"),
        ("run.'rule.swarm-nonsense'.max = 0\n[swarm]", "unknown counter"),
        ("run.declared_failures.max = 0", "move the bound to [expect.sweep]"),
        ("known = [{ signature = 'panic', needs.unavailable.max = '1s' }]", "is not counted here"),
    ] {
        let findings = findings(&expecting(keys));
        assert!(findings.count(Level::Error) == 1 && findings.to_string().contains(expected), "{keys}: {findings}");
    }
}

#[test]
fn a_counter_that_only_some_runs_have_can_be_bounded() {
    for keys in [
        "sweep = { 'rule.rare' = 1, 'during.rare.client-*' = 1 }",
        "sweep.'rule.swarm-permanent-failure' = 1\n[swarm]",
        "known = ['panic']\nsweep.'known:panic' = 1",
        "run.unavailable.max = '2s'\nknown = [{ signature = 'panic', needs.unavailable = '1s' }]",
    ] {
        let findings = findings(&expecting(keys));
        assert!(!findings.has_errors(), "{keys}: {findings}");
    }
}
