//! Clients and the operator. Both ask any server: the crates forward requests to their leaders.

use std::cell::Cell;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::models::{RegisterOp, RegisterRet};
use seedbed::system::boot_count;
use seedbed::{Client, NoArgs, OpError, Time, node, rand, rpc, time};
use serde::{Deserialize, Serialize};

use crate::links::node_of;
use crate::{Admin, ServerId};

pub const PORT: u16 = 2;
const FINAL_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
pub enum Request {
    Write(i64),
    Read,
    Admin(Admin),
    /// Only asks for a reply. The replica does not see it.
    Status,
}

#[derive(Serialize, Deserialize)]
pub struct Reply {
    pub ret: RegisterRet,
    pub members: Vec<ServerId>,
    /// The length of the log that the server has applied.
    pub applied: u64,
}

pub struct Calls;

impl rpc::Service for Calls {
    type Request = Request;
    type Reply = Reply;
}

fn servers() -> u64 {
    node::of_role("server").len() as u64
}

/// Reads, or writes a unique value. Returns the members as the server knows them.
async fn ask<P>(cx: &Client<P>, server: ServerId, reads: bool, timeout: Duration) -> Option<Vec<ServerId>> {
    seedbed::node_local! {
        static COUNT: Cell<i64> = Cell::new(0);
    }
    let writer = i64::from(boot_count() - 1) * 100 + node::this().index() as i64;
    let value = writer * 1_000_000 + COUNT.with(|count| count.replace(count.get() + 1));
    let (op, request) =
        if reads { (RegisterOp::Read, Request::Read) } else { (RegisterOp::Write { value }, Request::Write(value)) };
    let call = cx.invoke(op);
    let reply = rpc::call::<Calls>(node_of(server).port(PORT), &request, timeout).await.ok();
    call.end_with(reply.as_ref().map(|reply| reply.ret.clone()).ok_or(OpError::Unknown));
    reply.map(|reply| reply.members)
}

/// Reads and writes at random servers.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Mixed {
    /// The share of reads.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.4, 0.4, 0.9]))]
    reads: f64,
    /// The longest think time between two operations.
    #[schemars(extend("limits" = ["4ms", "200ms"]))]
    think: Time,
    /// The timeout of an operation.
    #[schemars(extend("minDuration" = "1ms", "limits" = ["10ms", "300ms"]))]
    timeout: Time,
}

impl Default for Mixed {
    fn default() -> Self {
        Mixed { reads: 0.4, think: Time::from_millis(20), timeout: Time::from_millis(30) }
    }
}

pub async fn mixed<P>(cx: Client<P>, args: Mixed) {
    let servers = servers();
    while cx.running() {
        ask(&cx, rand::between(1, servers), rand::chance(args.reads), args.timeout.duration()).await;
        time::sleep(rand::duration(Duration::ZERO, args.think.duration())).await;
    }
}

/// Waits until all members have caught up, reads at each, writes, and reads at each again.
///
/// The write comes last, because a new entry could repair a replica that the faults have left behind.
pub async fn read_all<P>(cx: Client<P>, _: NoArgs) {
    while !has_caught_up().await {
        time::sleep(FINAL_TIMEOUT).await;
    }
    read_at_members(&cx, false).await;
    read_at_members(&cx, true).await;
}

/// Whether the server that has applied the most is no further than the members that it knows.
async fn has_caught_up() -> bool {
    let mut replies = Vec::new();
    for server in 1..=servers() {
        let call = rpc::call::<Calls>(node_of(server).port(PORT), &Request::Status, FINAL_TIMEOUT);
        let Ok(reply) = call.await else { return false };
        replies.push(reply);
    }
    let furthest = replies.iter().max_by_key(|reply| reply.applied).expect("there is a server");
    furthest.members.iter().all(|member| replies[*member as usize - 1].applied == furthest.applied)
}

/// Ends when each member has answered a read. A first operation, which `writes` or reads, tells who the members are.
async fn read_at_members<P>(cx: &Client<P>, writes: bool) {
    let mut answered = Vec::new();
    for server in (1..=servers()).cycle() {
        let Some(members) = ask(cx, server, !writes, FINAL_TIMEOUT).await else { continue };
        for &member in &members {
            if !answered.contains(&member) && ask(cx, member, true, FINAL_TIMEOUT).await.is_some() {
                answered.push(member);
            }
        }
        if members.iter().all(|member| answered.contains(member)) {
            return;
        }
    }
}

/// Sends an administrative command to a random server.
pub async fn admin(_: NoArgs, command: Admin) -> bool {
    let server = node_of(rand::between(1, servers()));
    rpc::send::<Calls>(server.port(PORT), &Request::Admin(command)).is_ok()
}

/// Reconfigures the cluster to a random set of members.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Reconfigure {
    /// The size of the smallest set.
    #[schemars(range(min = 1))]
    min: u64,
}

impl Default for Reconfigure {
    fn default() -> Self {
        Reconfigure { min: 2 }
    }
}

pub async fn reconfigure<P>(_: Client<P>, args: Reconfigure) -> bool {
    let mut members: Vec<ServerId> = (1..=servers()).collect();
    for _ in 0..rand::between(0, servers().saturating_sub(args.min)) {
        members.remove(rand::below(members.len() as u64) as usize);
    }
    admin(NoArgs {}, Admin::Reconfigure(members)).await
}
