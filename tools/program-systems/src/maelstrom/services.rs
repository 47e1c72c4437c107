//! The key/value stores and the timestamp oracle that nodes can use, as described in Maelstrom's `doc/services.md`.
//! The seed decides how stale the replies of `seq-kv` and `lww-kv` are.

use std::collections::BTreeMap;
use std::rc::Rc;

use seedbed::{rand, time};
use serde_json::{Value as Json, json};

use super::params::Params;
use super::wire::{self, KEY_DOES_NOT_EXIST, MALFORMED_REQUEST, NOT_SUPPORTED, PRECONDITION_FAILED, Wire};

/// How many changes a client of `seq-kv` may lag behind, as in Maelstrom.
const MAX_LAG: u64 = 31;

/// The replicas of `lww-kv`, and by how much the clock of each is ahead of that of the one before.
const REPLICAS: u64 = 5;
const SKEW_NS: u64 = 10_000_000;

/// The data of all services. It survives a crash of their node.
#[derive(Default)]
pub(super) struct Services {
    /// A sequential store whose clients cannot lag is linearizable.
    linearizable: Sequential,
    sequential: Sequential,
    /// By key: the timestamp and the value on each replica.
    replicated: BTreeMap<String, [Option<(u64, Json)>; REPLICAS as usize]>,
    timestamps: u64,
}

/// A store whose clients may be served from past states, but never from one before the last that they saw.
#[derive(Default)]
struct Sequential {
    /// The number of changes, which is the number of the latest state.
    latest: u64,
    /// By key: its values, each with the first state that has it.
    versions: BTreeMap<String, Vec<(u64, Json)>>,
    /// By client: the number of the last state that it has seen.
    seen: BTreeMap<String, u64>,
}

/// The code of the services' node.
pub(super) async fn serve(params: Rc<Params>) {
    let wire = Wire::open();
    loop {
        let message = wire.receive().await;
        let [src, dest] = ["src", "dest"].map(|key| message[key].as_str().unwrap_or(""));
        let request = &message["body"];
        // Answering an error could begin an endless exchange of errors.
        if request["type"] != "error"
            && let Some(to) = wire.address(src)
        {
            let mut reply = params.services.borrow_mut().answer(dest, src, request);
            reply["in_reply_to"] = request["msg_id"].clone();
            wire.send(wire::message(params.next_message_id(), dest, src, &reply), to);
            wire::count_message(dest, src, &reply["type"]);
        }
    }
}

impl Services {
    fn answer(&mut self, service: &str, client: &str, request: &Json) -> Json {
        let is_store = service != "lin-tso";
        let fields: &[&str] = match request["type"].as_str() {
            Some("ts") if !is_store => &[],
            Some("read") if is_store => &["key"],
            Some("write") if is_store => &["key", "value"],
            Some("cas") if is_store => &["key", "from", "to"],
            _ => return error(NOT_SUPPORTED, format!("{service} has no request of the type {}", request["type"])),
        };
        if let Some(field) = fields.iter().find(|field| request.get(field).is_none()) {
            return error(MALFORMED_REQUEST, format!("the request has no `{field}`"));
        }
        match service {
            "lin-kv" => self.linearizable.answer(client, request, 0),
            "seq-kv" => self.sequential.answer(client, request, MAX_LAG),
            "lww-kv" => self.answer_from_a_replica(request),
            _ => {
                self.timestamps += 1;
                json!({ "type": "ts_ok", "ts": self.timestamps - 1 })
            }
        }
    }

    /// Answers a request to `lww-kv` from a random replica. Before that, one random replica passes its value of the key
    /// to another, which keeps the value with the higher timestamp.
    fn answer_from_a_replica(&mut self, request: &Json) -> Json {
        let replicas = self.replicated.entry(request["key"].to_string()).or_default();
        let [from, to, asked] = [(); 3].map(|()| rand::below(REPLICAS) as usize);
        let stamp = |replica: &Option<(u64, Json)>| replica.as_ref().map(|(stamp, _)| *stamp);
        if stamp(&replicas[from]) > stamp(&replicas[to]) {
            replicas[to] = replicas[from].clone();
        }
        let (reply, written) = execute(request, replicas[asked].as_ref().map(|(_, value)| value));
        if let Some(value) = written {
            // A timestamp modulo `REPLICAS` is the replica that has made it, so those of two replicas never tie.
            let clock = time::now().as_nanos() + asked as u64 * SKEW_NS;
            // The write must win over the value that it replaces, even if that came from a clock that is ahead.
            let clock = clock.max(stamp(&replicas[asked]).map_or(0, |stamp| stamp / REPLICAS + 1));
            replicas[asked] = Some((clock * REPLICAS + asked as u64, value.clone()));
        }
        reply
    }
}

impl Sequential {
    /// Answers a request from a random state that the client may still see, if the request changes nothing in that
    /// state. Otherwise the request acts on the latest state.
    fn answer(&mut self, client: &str, request: &Json, max_lag: u64) -> Json {
        let versions = self.versions.entry(request["key"].to_string()).or_default();
        let oldest = self.latest.saturating_sub(max_lag);
        // No client can see the values that had already been replaced in the oldest state.
        let obsolete = versions.partition_point(|(since, _)| *since <= oldest).saturating_sub(1);
        versions.drain(..obsolete);

        let seen = self.seen.entry(client.to_owned()).or_default();
        let execute_in = |state| {
            let value = versions.iter().rfind(|(since, _)| *since <= state).map(|(_, value)| value);
            let (reply, written) = execute(request, value);
            // Writing the value that the key already has is not a change.
            if written == value { (reply, None) } else { (reply, written) }
        };
        *seen = rand::between(oldest.max(*seen), self.latest);
        if let (reply, None) = execute_in(*seen) {
            return reply;
        }
        let (reply, written) = execute_in(self.latest);
        if let Some(value) = written {
            self.latest += 1;
            versions.push((self.latest, value.clone()));
        }
        *seen = self.latest;
        reply
    }
}

/// The reply to a request that finds this value, and the value that it writes.
fn execute<'a>(request: &'a Json, value: Option<&Json>) -> (Json, Option<&'a Json>) {
    let swapped = || (json!({ "type": "cas_ok" }), Some(&request["to"]));
    match (request["type"].as_str(), value) {
        (Some("write"), _) => (json!({ "type": "write_ok" }), Some(&request["value"])),
        (Some("read"), Some(value)) => (json!({ "type": "read_ok", "value": value }), None),
        (Some("cas"), None) if request["create_if_not_exists"] == true => swapped(),
        (_, None) => (error(KEY_DOES_NOT_EXIST, "the key does not exist".to_owned()), None),
        (_, Some(value)) if *value == request["from"] => swapped(),
        (_, Some(value)) => (error(PRECONDITION_FAILED, format!("expected {}, found {value}", request["from"])), None),
    }
}

fn error(code: i64, text: String) -> Json {
    json!({ "type": "error", "code": code, "text": text })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// What `n1` reads, 200 times, after `n0` has written 1 to 20.
    fn reads(services: &mut Services, service: &str) -> Vec<u64> {
        for value in 1..=20 {
            services.answer(service, "n0", &json!({ "type": "write", "key": "k", "value": value }));
        }
        let mut read = || services.answer(service, "n1", &json!({ "type": "read", "key": "k" }))["value"].as_u64();
        (0..200).map(|_| read().unwrap_or(0)).collect()
    }

    #[seedbed::test(seeds = 3)]
    fn each_store_is_as_weak_as_its_name_and_converges() {
        let mut first = BTreeSet::new();
        let mut goes_back = false;
        for _ in 0..10 {
            let services = &mut Services::default();
            let [lin, seq, lww] = ["lin-kv", "seq-kv", "lww-kv"].map(|service| reads(services, service));
            assert_eq!(lin, [20; 200]);
            assert!(seq.is_sorted() && seq[199] == 20, "{seq:?}");
            assert_eq!(services.answer("seq-kv", "n0", &json!({ "type": "read", "key": "k" }))["value"], 20);
            assert!(lww[150..].iter().all(|value| *value == lww[199]), "{lww:?}");
            first.insert(seq[0]);
            goes_back |= !lww.is_sorted();
        }
        assert!(first.len() > 3 && goes_back, "{first:?}");
    }

    #[seedbed::test]
    fn requests_have_their_replies_and_errors() {
        let mut services = Services::default();
        for (service, request, key, expected) in [
            ("lin-kv", json!({ "type": "read", "key": 1 }), "code", json!(20)),
            ("lin-kv", json!({ "type": "cas", "key": 1, "from": 0, "to": 2 }), "code", json!(20)),
            (
                "lin-kv",
                json!({ "type": "cas", "key": 1, "from": 0, "to": 2, "create_if_not_exists": true }),
                "type",
                json!("cas_ok"),
            ),
            ("lin-kv", json!({ "type": "cas", "key": 1, "from": 0, "to": 3 }), "code", json!(22)),
            ("lin-kv", json!({ "type": "cas", "key": 1, "from": 2, "to": [3] }), "type", json!("cas_ok")),
            ("lin-kv", json!({ "type": "read", "key": 1 }), "value", json!([3])),
            ("lin-kv", json!({ "type": "read", "key": "1" }), "code", json!(20)),
            ("seq-kv", json!({ "type": "read", "key": 1 }), "code", json!(20)),
            ("lww-kv", json!({ "type": "write", "key": 1 }), "code", json!(12)),
            ("lin-kv", json!({ "type": "ts" }), "code", json!(10)),
            ("lin-tso", json!({ "type": "ts" }), "ts", json!(0)),
            ("lin-tso", json!({ "type": "ts" }), "ts", json!(1)),
        ] {
            assert_eq!(services.answer(service, "n0", &request)[key], expected, "{service}: {request}");
        }
    }
}
