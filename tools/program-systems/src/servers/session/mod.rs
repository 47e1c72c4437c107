//! Sends the requests of one client, and classifies their replies by the scenario's patterns.
//!
//! A [`Session`] has a *link* to one server at a time. It chooses that server, performs the handshake, and follows
//! redirects. This file has the link, and the transport `run`.
//!
//! | file | contents |
//! |---|---|
//! | `send`, `fetch`, `call` | the other transports: text on a connection, HTTP, and client programs |
//! | `classify` | the choice among the patterns that match a reply |
//!
//! The *groups* of a reply are the named groups of the pattern that has matched it. Later requests can use them as
//! placeholders.

mod call;
mod classify;
mod fetch;
mod send;

use std::rc::Rc;
use std::time::Duration;

use seedbed::history::{note_reply, note_request, note_unmatched_reply};
use seedbed::system::{Excuse, fault_free_since, note_excuse, note_hint};
use seedbed::{Time, time};

use crate::servers::base::template::{Node, Scope, Values};
use crate::servers::config::connect::Address;
use crate::servers::config::params::Params;
use crate::servers::config::request::{Place, Request, Requests};
use crate::servers::wire::http::Message;
use crate::servers::wire::process::Channel;
use crate::servers::wire::stream::Stream;
use crate::servers::wire::{Command, Problem, Reply, execute, readable};

/// How many replies that match `redirect` a request follows.
const REDIRECTS: usize = 5;

/// The server to which a session currently sends its requests.
struct Link<'a> {
    address: Address<'a>,
    /// The connection. It is opened by the first request that needs it.
    stream: Option<Stream>,
    /// The groups of the handshake's replies.
    groups: Values,
}

impl<'a> Link<'a> {
    fn new(address: Address<'a>) -> Link<'a> {
        Link { address, groups: Values::new(), stream: None }
    }
}

/// The position of a request in its operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    /// The request may open a new link.
    First,
    /// The request must use the current link, since it may depend on the state of that connection.
    Later,
}

/// A server's answer to a request.
enum Answer<'a> {
    Accepted(Reply),
    Redirected(Address<'a>),
}

/// The requests of one client, one after another.
pub(crate) struct Session<'a> {
    params: &'a Rc<Params>,
    this: &'a Node,
    /// If set, all requests go to this server, in place of those of `connect`.
    server: Option<&'a Node>,
    link: Option<Link<'a>>,
    /// The channel to the client program, if that is waiting for a request.
    channel: Option<Channel>,
    /// The server at which the last operation began, before any redirect.
    entry: Option<&'a Node>,
    /// The server for the next link, in place of a random one.
    chosen: Option<&'a Node>,
    /// The server at which the last operation timed out. The next random choice avoids it.
    unresponsive: Option<&'a Node>,
    /// Whether the current step ignores the table `connect`, including its handshake and its patterns.
    /// [`Session::step`] sets this for commands and health checks, and if `connect` has no port.
    is_local: bool,
    /// Whether the session belongs to the smoke test. A reply on a stream is then read to its end, for
    /// [`Reply::extremes`].
    pub is_smoke_test: bool,
    /// Whether the session makes a health check. It then takes only the port from `connect`, which describes the
    /// servers of one role, and its replies cause no events, since they are errors until the server is ready.
    pub is_health_check: bool,
    /// The factor by which the timeouts for replies are extended.
    pub timeout_factor: u32,
}

impl<'a> Session<'a> {
    /// A session of the running node with one server, or by default with those of `connect`.
    pub(crate) fn new(params: &'a Rc<Params>, server: Option<&'a Node>) -> Session<'a> {
        Session {
            params,
            this: params.this(),
            server,
            link: None,
            channel: None,
            entry: None,
            chosen: None,
            unresponsive: None,
            is_local: false,
            is_smoke_test: false,
            is_health_check: false,
            timeout_factor: 1,
        }
    }

    /// Closes the link, so that a late reply cannot affect the next operation.
    pub(crate) fn close(&mut self) {
        self.link = None;
    }

    /// Closes the link, and also makes a client program close its connection.
    pub(crate) fn disconnect(&mut self) {
        self.close();
        self.channel = None;
    }

    /// Whether the next operation can use the link of the last one.
    pub(crate) fn is_open(&self) -> bool {
        self.link.is_some()
    }

    /// Makes the next operation begin with a new link to this server.
    pub(crate) fn choose(&mut self, server: &'a Node) {
        self.close();
        self.chosen = Some(server);
    }

    /// Makes the next operation begin at this server, on the current link if that leads there.
    pub(crate) fn return_to(&mut self, server: &'a Node) {
        let is_there = self.link.as_ref().is_some_and(|link| link.address.node.id == server.id);
        if !is_there || self.params.has_single_use_connections.get() {
            self.choose(server);
        }
    }

    /// The server at which the last operation began.
    pub(crate) fn entry(&self) -> Option<&'a Node> {
        self.entry
    }

    /// Chooses the server for a new link.
    fn choose_entry(&mut self) -> &'a Node {
        let chosen = self.chosen.take();
        let unresponsive = self.unresponsive.take();
        let entry = match self.server.or(chosen) {
            Some(server) => server,
            None => self.params.draw_server(unresponsive),
        };
        self.entry = Some(entry);
        entry
    }

    /// Sends a request, follows the replies that match `redirect`, and adds the groups of the last reply to `values`.
    pub(crate) async fn request(
        &mut self,
        request: &Request,
        values: &mut Values,
        position: Position,
    ) -> Result<Reply, Problem> {
        let start = time::now();
        let result = self.follow_redirects(request, values, position).await;

        // A client that could pick a dead server again and again would add an unbounded outage of its own.
        let is_unanswered = matches!(result, Err(Problem::NotSent(_) | Problem::NoReply(_)));
        if is_unanswered && start.elapsed() >= self.params.connect().timeout.duration() {
            self.unresponsive = self.link.as_ref().map(|link| link.address.node);
        }
        result
    }

    async fn follow_redirects(
        &mut self,
        request: &Request,
        values: &mut Values,
        position: Position,
    ) -> Result<Reply, Problem> {
        let is_first = position == Position::First;
        if is_first {
            self.begin().await?;
        }
        for _ in 0..=REDIRECTS {
            match self.exchange(request, values).await? {
                Answer::Accepted(reply) => {
                    values.extend(reply.groups.clone());
                    return Ok(reply);
                }
                // A later request may depend on the state of its connection, and cannot move. HTTP has no such state.
                Answer::Redirected(to) if is_first || request.http.is_some() => self.open(to).await?,
                Answer::Redirected(to) => {
                    return Err(Problem::NotSent(format!("a later request was redirected to {}", to.node.name)));
                }
            }
        }
        Err(Problem::NotSent(format!("the request was redirected more than {REDIRECTS} times")))
    }

    /// Sends a step. A command, or a URL without a table `connect`, needs neither a server nor a handshake.
    pub(crate) async fn step(&mut self, step: &Request, values: &mut Values) -> Result<Reply, Problem> {
        if let Some(f) = &step.call {
            return self.call_step(f, self.timeout_of(step)).await;
        }
        let port = if step.run.is_some() { None } else { self.params.connect().port };
        self.is_local = port.is_none() || self.is_health_check;
        if !self.is_local {
            return self.request(step, values, Position::First).await;
        }

        // `Position::Later` keeps this link, and so skips the handshake.
        let address = Address { node: self.this, port };
        self.link = Some(Link::new(address));
        self.request(step, values, Position::Later).await
    }

    /// Whether `values` and a link together provide all placeholders that the requests use.
    pub(crate) fn can_send(&self, requests: &Requests, values: &Values) -> bool {
        let connect = self.params.connect();
        let scope = self.params.scope(self.this, values);
        // Validation rejects unknown placeholders, so it answers the question. Its errors are discarded, and need no
        // key.
        let mut all = connect.validate("", scope).expect("it has been validated");
        all.extend(values.clone());
        requests.validate("", Place::Write, connect, Scope { values: &all, ..scope }).is_ok()
    }

    /// Discards what an idle server has sent, and opens a new link if there is none or the server has closed it.
    async fn begin(&mut self) -> Result<(), Problem> {
        if let Some(Link { stream: Some(stream), .. }) = &mut self.link {
            let unsolicited = stream.receive_rest(Duration::ZERO).await;
            if !unsolicited.is_open {
                self.close();
            }
        }
        if let Some(link) = &self.link
            && !self.params.has_single_use_connections.get()
        {
            self.entry = Some(link.address.node);
            return Ok(());
        }
        let node = self.choose_entry();
        self.open(Address { node, port: self.params.connect().port }).await
    }

    /// Returns the problem of a request on a reused connection that has ended without a reply.
    ///
    /// Some servers close a connection after one reply without saying so. A request that follows at once then never
    /// succeeds, and cannot be repeated safely. If this happens before the first fault, the run does not reuse
    /// connections.
    fn lost_connection(&self, why: String) -> Problem {
        // The smoke test decides this. Only a run without one relies on its operations before the first fault.
        let is_before_first_fault = fault_free_since() == Some(0);
        let is_evidence = self.is_smoke_test || (!self.params.has_smoke_test_begun.get() && is_before_first_fault);
        if is_evidence && !self.params.has_single_use_connections.get() {
            self.params.has_single_use_connections.set(true);
            note_excuse(Excuse::SingleUseConnections);
        }
        Problem::NoReply(why)
    }

    /// Replaces the link by one to this address, and performs the handshake.
    async fn open(&mut self, address: Address<'a>) -> Result<(), Problem> {
        self.link = Some(Link::new(address));
        self.shake_hands().await.map_err(|problem| Problem::NotSent(format!("in the handshake, {problem}")))
    }

    /// Sends the requests of `connect.handshake`, and keeps the groups of their replies in the link.
    async fn shake_hands(&mut self) -> Result<(), Problem> {
        for request in self.params.connect().handshake.iter() {
            let answer = self.exchange(request, &Values::new()).await?;
            let Answer::Accepted(Reply { groups, .. }) = answer else {
                return Err(Problem::NotSent("a request was redirected".to_owned()));
            };

            // The reply names the server to use, as that of Redis Sentinel does.
            if groups.contains_key("host") {
                if self.server.is_some() {
                    // This session must stay with its server, and the rest of the handshake is meant for the other one.
                    break;
                }
                let address = self.address_in(&groups)?;
                self.link().address = address;
                self.link().stream = None;
            }
            self.link().groups.extend(groups);
        }
        Ok(())
    }

    fn link(&mut self) -> &mut Link<'a> {
        self.link.as_mut().expect("the first request of an operation opens a link")
    }

    /// The address in the groups `host` and `port` of a reply. The port defaults to that of the link.
    fn address_in(&mut self, groups: &Values) -> Result<Address<'a>, Problem> {
        let node = self.resolve(&groups["host"])?;
        let given_port = groups.get("port").and_then(|port| port.parse().ok());
        Ok(Address { node, port: given_port.or(self.link().address.port) })
    }

    /// Returns the node with this name or IP address.
    fn resolve(&self, host: &str) -> Result<&'a Node, Problem> {
        // A host name is case-insensitive, and ends with a dot if it is fully qualified.
        let name = host.strip_suffix('.').unwrap_or(host);
        let is_named = |node: &&Node| node.name.eq_ignore_ascii_case(name) || node.id.host().ip().to_string() == host;
        let node = self.params.nodes().iter().find(is_named);
        node.ok_or_else(|| Problem::NotSent(format!("expected the name or the address of a node, found `{host}`")))
    }

    /// The placeholders of a request on the link: `values`, and those of the link and of the body.
    fn placeholders(&mut self, request: &Request, values: &Values) -> Values {
        let mut all = self.link().groups.clone();
        all.extend(self.link().address.values());
        all.extend(values.clone());
        request.with_body(self.params.scope(self.this, &all)).expect("it has been validated")
    }

    fn timeout_of(&self, request: &Request) -> Duration {
        request.timeout.unwrap_or(self.params.connect().timeout).duration() * self.timeout_factor
    }

    /// Sends one request over its transport, and classifies the reply.
    async fn exchange(&mut self, request: &Request, values: &Values) -> Result<Answer<'a>, Problem> {
        let values = self.placeholders(request, values);
        let timeout = self.timeout_of(request);
        let scope = self.params.scope(self.this, &values);
        let answer = match request {
            Request { run: Some(command), .. } => self.run(request, command, scope, timeout).await,
            Request { http: Some(http), .. } => {
                let body = request.body.as_ref().map(|body| body.fill(scope));
                let message = Message::new(&http.fill(scope), body).map_err(Problem::NotSent)?;
                self.fetch(request, message, scope, timeout).await
            }
            Request { send, .. } => {
                let text = send.as_ref().expect("it has been validated").fill(scope);
                self.send(request, &text, scope, timeout).await
            }
        };
        if let Err(Problem::Unmatched(unmatched)) = &answer {
            note_unmatched_reply(&unmatched.shape);
        }
        answer
    }

    /// Performs a request with `run`.
    async fn run(
        &mut self,
        request: &Request,
        command: &Command,
        scope: Scope<'_>,
        timeout: Duration,
    ) -> Result<Answer<'a>, Problem> {
        // Without `{host}`, it is unknown which server the command talks to.
        let node = self.link().address.node;
        let server = if request.uses("host") { Some(node.name.as_str()) } else { None };
        note_request(server, || readable(&command.line(scope)));

        let ended = execute(self.params.equip(command.program(scope), self.this), timeout).await;
        if self.is_local
            && let Some(hint) = ended.killed_daemon()
        {
            note_hint(hint);
        }
        self.observe(&ended.output);
        self.judge(request, scope, &ended.output, &ended.output, ended.judge())
    }

    /// Shows a reply to the trace, and to the events of the scenario.
    fn observe(&self, reply: &str) {
        note_reply(|| readable(reply.trim_end()));
        let has_patterns = !self.params.events.is_empty() || !self.params.releases.is_empty();
        if has_patterns && !self.is_health_check {
            self.params.observe(&readable(reply.trim_end()));
        }
    }
}

/// The explanation of a request that has timed out.
fn silence(timeout: Duration) -> String {
    format!("there was no reply within {}", Time::new(timeout))
}
