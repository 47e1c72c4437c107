//! The workload `conformance`: one client sends each kind of request to a cluster without faults, where each has one
//! right reply. The judged requests bypass [`rsm::Client`], whose retries hide wrong replies.

use std::time::Duration;

use raft::Index;
use raft::testing::operator::{any, servers};
use rsm::service::{Admin, Reply, Service};
use rsm::{Outcome, PORT, Reads, Request, service};
use seedbed::scenario::Diagnostic;
use seedbed::{Client, NoArgs, NodeId, Time, always, rand, rpc, time};

use crate::Params;
use crate::state::{Command, Numbers};

/// A request, a transfer or a change of members ends within this time.
const SETTLE: Duration = Duration::from_millis(150);

macro_rules! expect {
    ($reply:expr, $pattern:pat $(if $guard:expr)?) => {{
        let reply = $reply.await;
        always!(
            matches!(&reply, Some($pattern) $(if $guard)?),
            "sequencer.replies-conform",
            "`{}` gives {:.200}, not `{}`", stringify!($reply), format!("{reply:?}"), stringify!($pattern $(if $guard)?)
        );
    }};
}

/// The expected replies name indexes and members, so nothing else may write, and the session must last.
pub(crate) fn is_undisturbed(cx: &Client<Params>, _: NoArgs) -> Result<(), Diagnostic> {
    let params = &cx.params;
    let needs = [
        (cx.count == 1, "exactly one client"),
        (params.spares == 0, "`spares = 0`"),
        (params.heartbeat_interval == Time::ZERO, "`heartbeat_interval = \"0s\"`"),
        (params.caller_pause == Time::ZERO, "`caller_pause = \"0s\"`"),
        (params.session_timeout >= Time::from_secs(1), "a `session_timeout` of at least 1s"),
    ];
    match needs.iter().find(|(holds, _)| !holds) {
        Some((_, need)) => {
            Err(Diagnostic::error(format!("`conformance` needs {need}"))
                .help("it expects the replies of an idle cluster"))
        }
        None => Ok(()),
    }
}

pub(crate) async fn run(cx: Client<Params>, _: NoArgs) {
    let all = servers(rsm::servers());
    for &leader in all.iter().cycle().take_while(|_| cx.running()) {
        time::sleep(SETTLE).await;
        let Some(Reply::Done(Outcome::Opened(session))) = ask(leader, Request::Open).await else { continue };
        // The leader's own task executes one command.
        time::sleep(SETTLE).await;
        sessions(leader, session).await;
        commands(leader, &cx.params).await;
        let others: Vec<u64> = all.iter().copied().filter(|id| *id != leader).collect();
        if !others.is_empty() {
            let follower = any(&others);
            redirections(leader, follower, cx.params.reads).await;
            operations(leader, follower, &all).await;
        }
        return;
    }
}

async fn sessions(leader: u64, session: u64) {
    let execute = |session, number| ask(leader, Request::Execute { session, number, command: echo(3) });
    expect!(execute(session + 1, 1), Reply::Done(Outcome::Expired));
    // Numbers need only ascend.
    for number in [0, 1, 3, 1 << 16, 1 << 32, u64::MAX] {
        let first = applied(leader).await + 1;
        for _ in 0..3 {
            expect!(execute(session, number), Reply::Done(Outcome::Executed(reply)) if reply.number as u64 == first);
        }
        if number > 0 {
            expect!(execute(session, number - 1), Reply::Done(Outcome::Superseded));
        }
    }
}

async fn commands(leader: u64, params: &Params) {
    // An entry has at most 1 MiB. Such entries are slow, so few runs send them.
    let longest = if rand::chance(0.1) { (1 << 20) - 64 } else { 70_000 };
    for len in [0, 0, longest] {
        let index = applied(leader).await + 1;
        let reply = ask(leader, Request::Command(echo(len)));
        expect!(reply, Reply::Done(Outcome::Executed(reply)) if (reply.number as u64, reply.echo.len()) == (index, len));
    }
    expect!(ask(leader, Request::Command(echo(1 << 20))), Reply::TooLarge);
    let mut client = rsm::Client::<Numbers>::new(rsm::servers(), params.timeouts());
    // The client learns the leader.
    let _ = client.command(echo(0), time::now() + SETTLE).await;
    let index = applied(leader).await + u64::from(params.reads == Reads::Log);
    expect!(ask(leader, Request::Query(())), Reply::Done(Outcome::Answered(_)));
    client.send(echo(0));
    time::sleep(SETTLE).await;
    expect!(admin(leader, Admin::Status), Reply::Status { applied, .. } if *applied == index + 1);
}

async fn redirections(leader: u64, follower: u64, reads: Reads) {
    expect!(ask(follower, Request::Open), Reply::Elsewhere(Some(to)) if *to == leader);
    expect!(ask(follower, Request::Command(echo(0))), Reply::Elsewhere(Some(to)) if *to == leader);
    expect!(admin(follower, Admin::Transfer(follower)), Reply::Elsewhere(Some(to)) if *to == leader);
    expect!(change(follower, &[follower], &[]), Reply::Elsewhere(Some(to)) if *to == leader);
    match reads {
        Reads::Log => expect!(ask(follower, Request::Query(())), Reply::Elsewhere(Some(to)) if *to == leader),
        Reads::Index | Reads::Lease => expect!(ask(follower, Request::Query(())), Reply::Done(Outcome::Answered(_))),
    }
}

/// The follower leaves, returns as a learner, votes again, and leads.
async fn operations(leader: u64, follower: u64, all: &[u64]) {
    expect!(change(leader, &[], &[]), Reply::Elsewhere(_));
    for learners in [&[][..], &[follower]] {
        expect!(change(leader, &[leader], learners), Reply::Begun);
        let size = 1 + learners.len();
        expect!(admin(leader, Admin::Status), Reply::Status { raft, .. } if raft.membership.members().count() == size);
        expect!(admin(leader, Admin::Transfer(follower)), Reply::Elsewhere(_));
    }
    expect!(ask(follower, Request::Open), Reply::Elsewhere(Some(to)) if *to == leader);
    expect!(change(leader, &[leader, follower], all), Reply::Begun);
    expect!(admin(leader, Admin::Transfer(follower)), Reply::Begun);
    time::sleep(SETTLE).await;
    expect!(ask(follower, Request::Open), Reply::Done(Outcome::Opened(_)));
    seedbed::reachable!("sequencer: each kind of request was sent");
}

fn echo(len: usize) -> Command {
    Command::Echo("x".repeat(len))
}

async fn applied(server: u64) -> Index {
    if let Some(Reply::Status { applied, .. }) = admin(server, Admin::Status).await { applied } else { 0 }
}

async fn change(server: u64, voters: &[u64], learners: &[u64]) -> Option<Reply<Numbers>> {
    let reply = admin(server, Admin::Members { voters: voters.to_vec(), learners: learners.to_vec() }).await;
    time::sleep(SETTLE).await;
    reply
}

async fn ask(server: u64, request: Request<Numbers>) -> Option<Reply<Numbers>> {
    rpc::call::<Service<Numbers>>(address(server), &service::Request::Client(request), SETTLE).await.ok()
}

async fn admin(server: u64, request: Admin) -> Option<Reply<Numbers>> {
    rpc::call::<Service<Numbers>>(address(server), &service::Request::Admin(request), SETTLE).await.ok()
}

fn address(server: u64) -> seedbed::Addr {
    NodeId::new(server as u16).port(PORT)
}
