//! A member of a chitchat cluster. It gossips over UDP, and answers the client over TCP on the same port. Its settings
//! are those of `config`, and `padding`, `catch_up` and `workers`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, UNIX_EPOCH};

use chitchat::transport::UdpTransport;
use chitchat::{
    Chitchat, ChitchatConfig, ChitchatId, DeletionStatus, FailureDetectorConfig, NodeState, VersionedValue,
};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use wire::{Peer, duration, json, setting};

pub const PATIENCE: Duration = Duration::from_millis(200);
/// The last value that the listener was told, by member and key.
static HEARD: Mutex<BTreeMap<(String, String), String>> = Mutex::new(BTreeMap::new());
static LAGGING: Notify = Notify::const_new();

#[derive(Serialize, Deserialize)]
pub enum Request {
    Set(String, String),
    SetWithTtl(String, String),
    Delete(String),
    DeleteAfterTtl(String),
    View,
    States,
}

#[derive(Serialize, Deserialize)]
pub enum Event {
    Started,
    /// A copy has lagged for too long, and is filled anew.
    Reset,
}

/// A visible key.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub value: String,
    pub version: u64,
    pub expires: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    pub version: u64,
    pub items: BTreeMap<String, Item>,
}

/// What one member knows of all.
#[derive(Serialize, Deserialize)]
pub struct View {
    pub me: String,
    pub states: BTreeMap<String, State>,
    pub live: BTreeSet<String>,
    pub watched: BTreeMap<String, State>,
}

fn name(id: &ChitchatId) -> String {
    format!("{}@{}", id.node_id, id.generation_id)
}

fn padded(value: String) -> String {
    value + " " + &String::from_iter((0..setting("padding", 0)).map(|_| fastrand::alphanumeric()))
}

fn unpadded(value: &str) -> String {
    value.split(' ').next().unwrap().into()
}

fn summary(states: &BTreeMap<ChitchatId, NodeState>) -> BTreeMap<String, State> {
    let item = |(key, at): (&str, &VersionedValue)| {
        let expires = !matches!(at.status, DeletionStatus::Set);
        (key.into(), Item { value: unpadded(&at.value), version: at.version, expires })
    };
    let state = |of: &NodeState| State { version: of.max_version(), items: of.iter_prefix("").map(item).collect() };
    states.iter().map(|(id, of)| (name(id), state(of))).collect()
}

fn view(chat: &Chitchat) -> View {
    let states = summary(chat.node_states());
    for (member, state) in &states {
        for (key, item) in state.items.iter().filter(|(_, item)| !item.expires) {
            let heard = HEARD.lock().unwrap().get(&(member.clone(), key.clone())).cloned();
            assert_eq!(heard.as_ref(), Some(&item.value), "the listener has not heard of {key} of {member}");
        }
    }
    let watched = summary(&chat.live_nodes_watcher().borrow());
    View { me: name(chat.self_chitchat_id()), states, live: chat.live_nodes().map(name).collect(), watched }
}

fn answer(chat: &mut Chitchat, request: Request) -> String {
    match request {
        Request::Set(key, value) => chat.self_node_state().set(key, padded(value)),
        Request::SetWithTtl(key, value) => chat.self_node_state().set_with_ttl(key, padded(value)),
        Request::Delete(key) => chat.self_node_state().delete(&key),
        Request::DeleteAfterTtl(key) => chat.self_node_state().delete_after_ttl(&key),
        Request::View => return json(view(chat)),
        Request::States => return json(chat.state_snapshot().node_states),
    }
    json(())
}

fn config(id: usize, members: &[String]) -> ChitchatConfig {
    let address = members[id].parse().unwrap();
    let gossip_interval = duration("gossip_interval", "200ms");
    ChitchatConfig {
        chitchat_id: ChitchatId::new(id.to_string(), UNIX_EPOCH.elapsed().unwrap().as_millis() as u64, address),
        cluster_id: "cluster".into(),
        gossip_interval,
        listen_addr: address,
        seed_nodes: members.iter().take(setting("seeds", 2)).cloned().collect(),
        failure_detector_config: FailureDetectorConfig {
            phi_threshold: setting("phi", 8.0),
            sampling_window_size: setting("window", 1000),
            max_interval: gossip_interval * 10,
            initial_interval: gossip_interval,
            dead_node_grace_period: duration("dead_grace", "8s"),
        },
        marked_for_deletion_grace_period: duration("tombstone_grace", "2s"),
        catchup_callback: Some(Box::new(|| LAGGING.notify_one())),
        extra_liveness_predicate: None,
        protocol_version: [chitchat::ProtocolVersion::V0, chitchat::ProtocolVersion::V1][setting("protocol", 0)],
    }
}

/// After a reset, fetches all states from some member over TCP.
async fn catch_up(chat: &tokio::sync::Mutex<Chitchat>, members: Vec<String>) {
    for member in members.iter().cycle() {
        LAGGING.notified().await;
        seedbed_test::emit(Event::Reset);
        if setting("catch_up", false)
            && let Ok(states) = Peer::new(member).call::<Vec<NodeState>>(Request::States, PATIENCE).await
        {
            let mut chat = chat.lock().await;
            let me = chat.self_chitchat_id().clone();
            for state in states.iter().filter(|state| *state.chitchat_id() != me) {
                let items = state.key_values_including_deleted().map(|(key, at)| (key.into(), at.clone()));
                chat.reset_node_state_if_update(
                    state.chitchat_id(),
                    items,
                    state.max_version(),
                    state.last_gc_version(),
                );
            }
        }
    }
}

pub async fn serve(id: usize) -> std::io::Result<()> {
    seedbed_test::emit(Event::Started);
    let members = wire::addresses();
    let handle = chitchat::spawn_chitchat(config(id, &members), vec![], &UdpTransport).await.unwrap();
    let chat = &*Box::leak(Box::new(handle.chitchat()));
    let _listener = {
        let chat = chat.lock().await;
        let mut heard = HEARD.lock().unwrap();
        // Gossip may have come before the subscription.
        for (member, state) in summary(chat.node_states()) {
            heard.extend(state.items.into_iter().map(|(key, item)| ((member.clone(), key), item.value)));
        }
        chat.subscribe_event("", |new| {
            drop(HEARD.lock().unwrap().insert((name(new.node), new.key.into()), unpadded(new.value)))
        })
    };
    tokio::spawn(catch_up(chat, members.clone()));
    let respond = move |request| async move { Some(answer(&mut *chat.lock().await, request)) };
    tokio::select! {
        end = wire::serve(&members[id], respond) => end,
        end = handle.termination_watcher() => panic!("chitchat has stopped: {end:?}"),
    }
}
