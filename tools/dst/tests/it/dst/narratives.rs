//! The rules that select the events of a narrative, on a small native system.

use std::fs;
use std::rc::Rc;
use std::time::Duration;

use e2e::Exit;
use seedbed::check::{Invariant, Violation};
use seedbed::event::On;
use seedbed::models::{RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, NoArgs, System, Topology, ensure, node, observe, rand, rpc, time};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tempfile::TempDir;

use super::dst_of;
use super::program_narratives::assert_in_order;
use crate::browser::{Browser, assert_page_explains};

/// A server that stores each value in a file. Its client stores `a` at 100 ms and then other keys, and seals `a` at
/// 900 ms, which violates the invariant. Two bystanders talk only to each other.
struct Shelf;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Request {
    Store { key: String },
    Seal { key: String },
    Move { shard: u64 },
    Vote,
    Ping,
}

impl rpc::Service for Shelf {
    type Request = Request;
    type Reply = ();
}

seedbed::event! {
    /// The server has stored a key.
    "shelf.stored" => struct Stored {
        key: String,
    }
}

seedbed::event! {
    /// The server has sealed a key.
    "shelf.sealed" => struct Sealed {
        key: String,
        path: String,
    }
}

seedbed::event! {
    /// A library of the server has done its part.
    "library.called" => struct Called {
        key: String,
    }
}

seedbed::event! {
    /// Another library has counted a request.
    "meter.counted" => struct Counted {}
}

seedbed::event! {
    /// A bystander has started.
    "shelf.started" => struct Started {}
}

seedbed::event! {
    /// The server has got the vote of a restarted bystander.
    "shelf.became_keeper" => struct BecameKeeper {}
}

#[derive(Default)]
struct NeverSealed;

impl Invariant for NeverSealed {
    const NAME: &'static str = "never-sealed";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Sealed>(|_, _, sealed| -> Result<(), Violation> {
            ensure!(sealed.key.is_empty(), key = sealed.key, path = sealed.path, "seals a key");
            Ok(())
        });
    }
}

impl System for Shelf {
    type Params = NoArgs;
    fn describe(m: &mut Manifest<Self>) {
        m.name("shelf", "Stores keys.").role("server", server).role("bystander", bystander).client_role("client");
        m.ops::<Op>()
            .event::<Stored>()
            .event::<Sealed>()
            .event::<Called>()
            .event::<Counted>()
            .event::<Started>()
            .event::<BecameKeeper>()
            .invariant::<NeverSealed>();
        m.workload("fill", fill).action("shelf.move", move_shard);
    }
    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("bystander", 2).nodes("client", 1);
    }
}

async fn server(_: Rc<NoArgs>) {
    let mut calls = rpc::Server::<Shelf>::bind(1).unwrap();
    loop {
        let call = calls.recv().await;
        observe!(Counted {});
        match call.request {
            Request::Store { key } => {
                seedbed::fs::write(format!("/file-{key}"), "value").await.unwrap();
                observe!(Called { key: key.clone() });
                observe!(Stored { key });
            }
            Request::Seal { key } => observe!(Sealed { path: format!("/file-{key}"), key }),
            Request::Vote => observe!(BecameKeeper {}),
            Request::Move { .. } | Request::Ping => {}
        }
        call.responder.send(&());
    }
}

async fn bystander(_: Rc<NoArgs>) {
    observe!(Started {});
    if node::incarnation() > 1 && node::lookup("bystander-0") == Some(node::this()) {
        send("server-0", Request::Vote).await;
    }
    loop {
        send("bystander-0", Request::Ping).await;
    }
}

/// Sends a request, and returns 20 ms later, whatever becomes of it.
async fn send(to: &str, request: Request) {
    let to = node::lookup(to).unwrap().port(1);
    let wait = Duration::from_millis(20);
    seedbed::task::spawn(async move { rpc::call::<Shelf>(to, &request, wait).await.is_ok() });
    time::sleep(wait).await;
}

async fn fill(cx: Client<NoArgs>, _: NoArgs) {
    cx.invoke(Op::Read).ok(Ret::Value(None));
    for step in 0..50 {
        let request = match step {
            5 => Request::Store { key: "a".to_owned() },
            6..20 => Request::Store { key: format!("b{step}") },
            45 => Request::Seal { key: "a".to_owned() },
            _ => Request::Ping,
        };
        send("server-0", request).await;
    }
}

async fn move_shard(_: Client<NoArgs>, _: NoArgs) -> bool {
    let server = node::lookup("server-0").unwrap().port(1);
    for request in [Request::Ping, Request::Move { shard: 7 + rand::below(1) }, Request::Ping] {
        rpc::call::<Shelf>(server, &request, Duration::from_millis(20)).await.unwrap();
    }
    true
}

/// Explains the run with these faults.
fn explain(directory: &TempDir, faults: &str, flags: &str) -> String {
    let file = directory.path().join("shelf.toml");
    let head = "system.name = 'shelf'\nrun = { main = '2s', max_down = 'all' }\nworkload = [{ name = 'fill' }]";
    fs::write(&file, format!("{head}\nfault = [{faults}]\n")).unwrap();
    dst_of(&[Box::new(Shelf)], &format!("explain {} 1 {flags}", file.display())).expect(Exit::Passed).out
}

fn narrative(faults: &str) -> String {
    explain(&tempfile::tempdir().unwrap(), faults, "--text")
}

/// Two servers that send each other numbered heartbeats, and never answer their client.
struct Stuck;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Beat {
    Alive { round: u64 },
}

impl rpc::Service for Stuck {
    type Request = Beat;
    type Reply = ();
}

impl System for Stuck {
    type Params = NoArgs;
    fn describe(m: &mut Manifest<Self>) {
        m.name("stuck", "Answers nobody.").role("server", beat).client_role("client");
        m.ops::<Op>().event::<Started>().workload("wait", wait);
    }
    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("server", 2).nodes("client", 1);
    }
}

async fn beat(_: Rc<NoArgs>) {
    observe!(Started {});
    let peer = node::lookup(if node::this().index() == 0 { "server-1" } else { "server-0" }).unwrap().port(2);
    for round in 0.. {
        _ = rpc::call::<Stuck>(peer, &Beat::Alive { round }, Duration::from_millis(100)).await;
    }
}

async fn wait(cx: Client<NoArgs>, _: NoArgs) {
    let _read = cx.invoke(Op::Read);
    loop {
        send("server-0", Request::Ping).await;
    }
}

#[test]
fn a_stuck_system_shows_what_each_server_has_reported_and_keeps_sending() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("stuck.toml");
    fs::write(&file, "system.name = 'stuck'\nrun.main = '1s'\nworkload = [{ name = 'wait' }]").unwrap();
    let explain = format!("explain {} 1 --text", file.display());
    let narrative = dst_of(&[Box::new(Stuck)], &explain).expect(Exit::Passed).out;
    for (server, peer) in [("server-0", "server-1"), ("server-1", "server-0")] {
        assert_in_order(&narrative, &[&format!("{server} reports shelf.started"), &format!("159 }} to {peer}")]);
    }
    assert!(narrative.matches("Alive").count() <= 4, "{narrative}");
    assert!(narrative.matches("Ping").count() <= 2, "{narrative}");
}

#[test]
fn a_new_role_follows_the_last_message_that_its_node_has_received() {
    let narrative = narrative("{ at = '505ms', do.crash_restart = 'bystander-0' }");
    assert_in_order(&narrative, &["server-0 receives Vote from bystander-0", "server-0 becomes keeper"]);
}

/// The fault that holds up the request for `a` until 600 ms, while later requests pass it.
const DELAY: &str =
    "{ at = '95ms', for = '10ms', do.link = { from = 'client', to = 'server', set.latency.constant = '500ms' } }";

#[test]
fn every_fault_is_told_with_readable_arguments() {
    let narrative = narrative(
        "{ at = '1ms', do.clock = { nodes = 'bystander-1', offset = '-2177682923ns' } },
         { at = '2ms', for = '1234567ns', do.isolate = 'bystander-0' },
         { at = '3ms', do.crash_restart = 'bystander-1' }",
    );
    let faults = ["clock bystander-1 -2.18s\n", "isolate bystander-0 for 1.23ms\n", "crash_restart bystander-1\n"];
    assert_in_order(&narrative, &faults);
}

#[test]
fn an_action_is_told_with_the_request_that_has_its_arguments() {
    let narrative = narrative("{ at = '50ms', do.action.name = 'shelf.move' }");
    assert_in_order(&narrative, &["fault: action shelf.move\n", "operator-0 sends Move { shard: 7 } to server-0\n"]);
}

#[test]
fn a_late_message_is_told_with_what_happened_on_its_way() {
    let narrative = narrative(&format!("{DELAY}, {{ at = '200ms', do.crash_restart = 'server' }}"));
    let late =
        r#"server-0 receives Store { key: "a" } from client-0, 500ms after it was sent, behind 24 later messages"#;
    assert_in_order(&narrative, &[late, "; in between, server-0 went down\n"]);
}

#[test]
fn a_duplicate_is_told_beside_its_original() {
    let narrative =
        narrative("{ at = '95ms', for = '10ms', do.link = { from = 'client', to = 'server', set.duplicate = 1.0 } }");
    let arrival = r#"server-0 receives Store { key: "a" } from client-0"#;
    assert_in_order(&narrative, &[arrival, &format!("{arrival} again")]);
}

#[test]
fn similar_losses_share_the_sentence_of_the_one_with_the_same_key() {
    let narrative = narrative("{ at = '90ms', for = '100ms', do.partition.groups = ['client-0', 'server-0'] }");
    assert_in_order(
        &narrative,
        &[r#"client-0's Store { key: "a" } to server-0 is lost: partitioned (4 more from 0.12"#],
    );
    assert_eq!(narrative.matches(" is lost").count(), 1, "{narrative}");
}

#[test]
fn a_message_that_a_fault_on_its_link_has_hit_is_told_although_it_is_no_cause() {
    let link = "from = 'bystander-1', to = 'bystander-0'";
    let narrative = narrative(&format!(
        "{{ at = '15ms', for = '10ms', do.link = {{ {link}, set.latency.constant = '10ms' }} }},
         {{ at = '25ms', for = '100ms', do.one_way = {{ {link} }} }}"
    ));
    assert_in_order(&narrative, &["bystander-1's Ping to bystander-0 is lost: partitioned\n"]);
    // The later ones on that link are neither causes nor under way when the fault begins.
    assert_eq!(narrative.matches(" is lost").count(), 1, "{narrative}");
}

#[test]
fn the_last_restart_of_the_failing_node_is_told_beside_many_other_faults() {
    let narrative = narrative(
        "{ at = '30ms', for = '5ms', do.crash = 'server' }, { every = '15ms', do.crash_restart = 'bystander-1' }",
    );
    assert_in_order(&narrative, &["fault: crash server-0", "server-0 boots\n"]);
}

#[test]
fn many_faults_leave_room_for_the_history_of_the_subject() {
    let narrative = narrative("{ every = '15ms', do.crash_restart = 'bystander-1' }");
    assert_in_order(
        &narrative,
        &[r#"receives Store { key: "a" }"#, r#"shelf.stored { key: "a" }"#, "(56 similar from"],
    );
}

#[test]
fn the_traffic_of_an_unrelated_component_is_only_counted() {
    let narrative = narrative("");
    assert_in_order(&narrative, &["fails\n", "routine events omitted: 46 meter.counted\n"]);
    assert_eq!(narrative.matches("meter.").count(), 1, "{narrative}");
}

#[test]
fn a_message_about_the_subject_is_told_with_its_reply() {
    let narrative = narrative("");
    let mut later = narrative.lines().skip_while(|line| !line.contains(r#"shelf.stored { key: "a" }"#));
    let reply = later.nth(1).unwrap();
    assert!(reply.contains(" 0.10") && reply.contains("server-0 sends"), "{narrative}");
}

#[test]
fn early_events_of_the_same_key_and_file_are_told() {
    let narrative = narrative("");
    let parts = [r#"receives Store { key: "a" }"#, "disk: ", "file-a", r#"reports shelf.stored { key: "a" }"#, "fails"];
    assert_in_order(&narrative, &parts);
    for noise in ["b10", "library", "bystander"] {
        assert!(!narrative.contains(noise), "{noise}: {narrative}");
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_diagram_has_exactly_the_events_and_the_nodes_of_the_narrative_in_a_browser() {
    let mut browser = Browser::start();
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("run.html");
    explain(&directory, DELAY, &format!("-o {}", page.display()));
    browser.open(&format!("file://{}", page.display()), (1600, 1000), "light");
    let names = "[...document.querySelectorAll('#heads text')].map((name) => name.textContent)";
    assert_eq!(browser.value(names), json!(["server-0", "client-0"]));

    let text = narrative(DELAY);
    let (_, rest) = text.split_once("events that led to the failure\n").unwrap();
    let lines = Vec::from_iter(rest.lines().take_while(|line| !line.is_empty()).map(|line| line[1..].trim_start()));
    let rows = "[...document.querySelectorAll('#rows li')].map((row) => row.innerText.replace('\\n', '  '))";
    assert_eq!(browser.value(rows), json!(lines));

    // The arrow of the late request leads from the client to the server, and begins when it was sent.
    let late = lines.iter().position(|line| line.contains("after it was sent")).unwrap();
    browser.value(&format!("var {{ event: arrival, figure }} = page.run.diagram.rows[{late}]"));
    let ends = "[figure.from, figure.to].map((node) => page.run.nodes[node])";
    assert_eq!(browser.value(ends), json!(["client-0", "server-0"]));
    assert_eq!(browser.value("page.run.at[arrival] - page.run.at[figure.sent] >= 5e8"), true);
    assert_eq!(browser.errors, [""; 0]);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn a_long_narrative_fits_the_first_view_in_a_browser() {
    let faults = format!("{DELAY}, {{ every = '30ms', for = '25ms', do.isolate = 'bystander-1' }}");
    assert_page_explains(&["seals a", "fault: isolate bystander-1"], |page| {
        explain(&tempfile::tempdir().unwrap(), &faults, &format!("-o {page}"));
    });
}
