//! The requests of a baseline that can be in a pair, each with its writes and those of its jobs.

use std::collections::{BTreeMap, BTreeSet};

use protocols::contains;
use seedbed::attempt::Nodes;

use super::users::Users;
use super::writes::{self, Write};
use crate::applications::JOB_DELAY;
use crate::applications::resend::Recorded;
use crate::applications::status::Status;
use crate::applications::traffic::{Key, Message, Traffic};
use crate::servers::config::suite::Suite;

/// The refusals that say nothing about the data, so that such a request would not succeed at another time either.
const DENIALS: [&str; 3] = ["401", "403", "405"];

/// A shorter token may occur in a reply and in a later request by chance.
const IDENTIFIER_LENGTH: usize = 12;

/// A request that changes data, or might do so at another time.
pub(super) struct Candidate {
    pub index: usize,
    pub name: String,
    pub status: Status,
    pub test: Option<String>,
    /// The first segment of its path that is an identifier.
    pub subject: Option<String>,
    /// The latest request whose reply has told the suite an identifier that this one uses.
    pub depends_on: Option<usize>,
    pub is_sendable: bool,
    pub writes: Vec<Write>,
    /// Its [content](Traffic::content).
    content: Vec<u8>,
}

pub(super) fn list(traffic: &Traffic, suite: &Suite, nodes: &Nodes, polls: &BTreeSet<Key>) -> Vec<Candidate> {
    let messages = messages_of_requests(traffic, polls);
    let mut candidates = Vec::new();
    for (index, depends_on) in dependencies(traffic).into_iter().enumerate() {
        let name = traffic.name(index);
        let status = traffic.status(index);
        let writes = writes::among(traffic, &messages[index], suite);
        let may_change_data = if traffic.is_for_application(index, nodes) {
            !writes.is_empty() || traffic.is_write(index)
        } else {
            // A test may start a job through a queue. Its other calls to a server only prepare or check data.
            !writes.is_empty() && traffic.call_of(index).is_some_and(|call| call.decoded.is_redis())
        };
        let is_hopeless = status.is_error() || DENIALS.contains(&status.to_string().as_str());
        if may_change_data && !is_hopeless && !suite.is_sequential(&name) {
            candidates.push(Candidate {
                index,
                test: traffic.requests[index].test.clone(),
                subject: traffic.call_of(index).and_then(|call| subject(&name, &call.sent)),
                depends_on,
                is_sendable: !traffic.is_concurrent(index) && Recorded::of(traffic, index).is_some(),
                content: traffic.content(index),
                name,
                status,
                writes,
            });
        }
    }
    candidates
}

/// The messages that each request has probably caused.
///
/// A suite that does not wait for a job has sent further requests by the time that job runs. So a request that writes
/// to a queue gets all kinds of background work that soon follow it. Its own execution later shows which are its own.
fn messages_of_requests<'t>(traffic: &'t Traffic, polls: &BTreeSet<Key>) -> Vec<Vec<&'t Message>> {
    let work = Vec::from_iter(traffic.messages.iter().filter(|message| writes::is_work(traffic, message, polls)));
    let mut all = vec![Vec::new(); traffic.requests.len()];
    for &message in &work {
        all[traffic.cause(message)].push(message);
    }

    // The calls with which workers look for jobs, one of each kind. One that began before the suite has only a reply.
    let is_fetch = |message: &&Message| {
        let call = &traffic.calls[message.call].decoded;
        call.awaits_work() || call.request().is_empty() || polls.contains(&message.key)
    };
    let fetches = traffic.messages.iter().filter(is_fetch);
    let fetches = BTreeMap::from_iter(fetches.map(|message| (&message.key, &traffic.calls[message.call])));
    let feeds_queue = |message: &&Message| {
        let call = &traffic.calls[message.call];
        // The name of a write ends with its table or its key.
        let name = call.name();
        let queue = name.trim_matches('`').rsplit(' ').next().unwrap_or_default();
        let of_server = fetches.values().filter(|fetch| fetch.callee == call.callee);
        let mut texts = of_server.flat_map(|fetch| [fetch.decoded.request(), fetch.decoded.reply()]);
        !message.is_background && call.decoded.changes_data() && texts.any(|text| contains(text, queue.as_bytes()))
    };

    for messages in &mut all {
        let Some(queued) = messages.iter().copied().find(feeds_queue).map(|message| message.at) else { continue };
        let mut kinds = BTreeSet::from_iter(messages.iter().map(|message| &message.key));
        let soon = work.iter().filter(|message| (queued..queued + JOB_DELAY).contains(&message.at));
        messages.extend(soon.filter(|message| message.is_background && kinds.insert(&message.key)));
    }
    all
}

/// The segment of a request's path for which its name has the first `*`.
fn subject(name: &str, request: &[u8]) -> Option<String> {
    let position = name.split('/').position(|segment| segment == "*")?;
    let request = String::from_utf8_lossy(request);
    let path = request.split([' ', '?']).nth(1)?;
    path.split('/').nth(position).map(str::to_owned)
}

/// The value of [`Candidate::depends_on`] for each request.
fn dependencies(traffic: &Traffic) -> Vec<Option<usize>> {
    fn identifiers(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
        let tokens = bytes.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'-');
        tokens.filter(|token| token.len() >= IDENTIFIER_LENGTH && token.iter().any(u8::is_ascii_digit))
    }

    // For each identifier, the write that has created it. A read only reveals one that has existed before.
    let mut origins = BTreeMap::new();
    let mut dependencies = vec![None; traffic.requests.len()];
    for index in traffic.indices() {
        let Some(call) = traffic.call_of(index) else { continue };
        let used = identifiers(call.decoded.request());
        dependencies[index] = used.filter_map(|identifier| *origins.entry(identifier).or_default()).max();
        let origin = traffic.is_write(index).then_some(index);
        for identifier in identifiers(call.decoded.reply()) {
            origins.entry(identifier).or_insert(origin);
        }
    }
    dependencies
}

impl Candidate {
    pub(super) fn changes_data(&self) -> bool {
        !self.writes.is_empty() && !self.is_refused()
    }

    pub(super) fn is_refused(&self) -> bool {
        matches!(self.status, Status::Refusal(_))
    }

    /// Whether the same user asks for the same, if perhaps in another test.
    pub(super) fn is_copy_of(&self, earlier: &Candidate, users: &Users) -> bool {
        self.content == earlier.content && users.are_same(earlier.index, self.index)
    }

    pub(super) fn has_job(&self) -> bool {
        self.writes.iter().any(|write| write.is_background)
    }

    /// The first segment of the path after a prefix such as `/api/v1`.
    fn resource(&self) -> Option<&str> {
        // A name has `*` for any other segment with a digit.
        let is_prefix = |segment: &str| segment == "api" || segment.contains(|c: char| c.is_ascii_digit());
        self.name.split('/').skip(1).find(|segment| !is_prefix(segment))
    }

    pub(super) fn is_related_to(&self, other: &Candidate) -> bool {
        (self.test.is_some() && self.test == other.test)
            || (self.resource().is_some() && self.resource() == other.resource())
            || self.writes.iter().any(|write| other.writes.iter().any(|other| other.name == write.name))
    }
}
