//! Tests that a program is restarted on its crash states, which are the disks that a power loss could leave.
//!
//! The program is the command `register` of the test executable `subject`. It stores one number, by writing a new file
//! and renaming it over the old one. A UDP datagram with eight bytes sets the number, and an empty one only reads it.
//! The reply is always the contents of the file.
//!
//! A client writes once in the main phase. The harness then restarts the server on each crash state, and runs the final
//! workload, which reads. If the write had been acknowledged, that read must return its value.

use std::rc::Rc;

use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::net::UdpSocket;
use seedbed::{Client, Manifest, NoArgs, Phase, Report, RunOptions, Scenario, System, Topology, node, time};

use super::*;

/// The port on which the program listens.
const PORT: u16 = 1;

const WRITTEN_VALUE: i64 = 7;

/// How long the client lets the program start before it sends a request.
const STARTUP_TIME: Duration = Duration::from_millis(100);

const REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// A system with the program as its server, and one native client.
struct FileRegister;

#[derive(Clone, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Params {
    executable: PathBuf,
    /// Whether the program syncs the new file before it renames it.
    syncs: bool,
}

impl System for FileRegister {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("register", "A register in a program.");
        m.client_role("client");
        m.ops::<Op>();
        m.role("server", async |params: Rc<Params>| {
            let mode = if params.syncs { "syncs" } else { "forgets" };
            Program::new(&params.executable).args(["register", mode]).serve().await
        });

        m.workload("write", async |cx, _: NoArgs| {
            perform(&cx, Op::Write { value: WRITTEN_VALUE }, &WRITTEN_VALUE.to_le_bytes()).await
        });
        m.suggest_on(Phase::Main, "write", "client");

        m.workload("read", async |cx, _: NoArgs| perform(&cx, Op::Read, &[]).await).check::<Linearizable<Register>>();
        m.suggest_on(Phase::Final, "read", "client");
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

/// Sends the datagram for an operation, and records the operation in the history.
async fn perform(cx: &Client<Params>, op: Op, datagram: &[u8]) {
    time::sleep(STARTUP_TIME).await;
    let socket = UdpSocket::bind(PORT).unwrap();
    let call = cx.invoke(op.clone());
    socket.send_to(datagram, node::lookup("server-0").unwrap().port(PORT));

    // Without a reply, the outcome of the operation stays unknown.
    let Ok(reply) = time::timeout(REPLY_TIMEOUT, socket.recv_from()).await else { return };
    if op == Op::Read {
        // The register has no value unless the file has exactly eight bytes.
        let bytes: Option<[u8; 8]> = reply.payload[..].try_into().ok();
        call.ok(Ret::Value(bytes.map(i64::from_le_bytes)));
    } else {
        call.ok(Ret::Done);
    }
}

/// Makes one run without faults, and restarts the server on up to 100 of its crash states.
fn run_with_crash_states(syncs: bool) -> Report {
    let executable = built("subject");
    let text = format!(
        "
        [system]
        name = 'register'
        executable = {executable:?}
        syncs = {syncs}

        [run]
        main = '1s'

        [crash_states]
        of = 'server'
        enumerate = 100
        "
    );
    let scenario = Scenario::parse("register.toml", &text).unwrap();
    seedbed::run(&FileRegister, &scenario, 1, RunOptions::default()).unwrap()
}

#[test]
fn a_program_that_syncs_before_it_renames_passes_on_all_crash_states() {
    let report = run_with_crash_states(true);
    assert_eq!(report.failure, None);
    assert_eq!(report.counters["crash_states.complete"], 1, "no state is left out");
}

/// The rename can survive without the data of the new file, which loses the acknowledged write.
#[test]
fn a_program_that_renames_without_a_sync_fails_on_some_crash_state() {
    let failure = run_with_crash_states(false).failure.unwrap();
    assert_eq!(failure.signature, "linearizable", "{failure:?}");
    assert!(failure.explanation.contains("after a restart"), "{failure:?}");
}
