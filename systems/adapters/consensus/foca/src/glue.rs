//! The traits and settings that Foca asks of its user.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use foca::{BroadcastHandler, Config, Identity, Invalidates, Notification, PostcardCodec, Runtime, Timer};
use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::checks::Change;
use crate::{Id, Outbox, PERIOD, Params};

pub type Foca = foca::Foca<Id, PostcardCodec, SmallRng, Broadcasts>;

/// The crate's settings for a local network, ten times as fast, with less gossip and more announcements.
pub fn start(id: Id, params: &Params) -> Foca {
    let mut config = Config::new_lan(params.members.try_into().expect("the schema bounds it"));
    config.probe_period = PERIOD;
    config.probe_rtt = PERIOD / 3;
    config.suspect_to_down_after = PERIOD * params.suspect_periods;
    config.max_packet_size = params.packet.try_into().expect("the schema bounds it");
    config.num_indirect_probes = params.helpers.try_into().expect("the schema bounds it");
    config.periodic_gossip = config.periodic_gossip.filter(|_| params.gossip);
    config.periodic_gossip.iter_mut().for_each(|task| task.frequency = PERIOD);
    config.periodic_announce.iter_mut().for_each(|task| task.frequency = PERIOD * 5);
    config.periodic_announce_to_down_members.iter_mut().for_each(|task| task.frequency = PERIOD * 7);
    let random = SmallRng::seed_from_u64(seedbed::rand::below(u64::MAX));
    Foca::with_custom_broadcast(id, config, random, PostcardCodec, Broadcasts::default())
}

impl Identity for Id {
    fn renew(&self) -> Option<Id> {
        Some(self.next())
    }

    type Addr = seedbed::NodeId;

    fn addr(&self) -> seedbed::NodeId {
        self.node
    }

    fn win_addr_conflict(&self, other: &Id) -> bool {
        self.generation > other.generation
    }
}

impl Runtime<Id> for Outbox {
    fn notify(&mut self, notification: Notification<'_, Id>) {
        match notification {
            Notification::MemberUp(id) => self.changes.push(Change::Up(id.to_owned())),
            Notification::MemberDown(id) => self.changes.push(Change::Down(id.to_owned())),
            Notification::Rename(old, new) => self.changes.push(Change::Renamed(old.to_owned(), new.to_owned())),
            _ => {}
        }
    }

    fn send_to(&mut self, to: Id, data: &[u8]) {
        self.packets.push((to, data.to_vec()));
    }

    fn submit_after(&mut self, timer: Timer<Id>, after: Duration) {
        let due = seedbed::time::now() + after;
        self.timers.insert(self.timers.partition_point(|(other, _)| *other <= due), (due, timer));
    }
}

/// The latest version of each topic. A custom broadcast is the byte of its topic, its version, and padding.
#[derive(Default)]
pub struct Broadcasts(BTreeMap<u8, Vec<u8>>);

/// The length of a custom broadcast without its padding.
const HEAD: usize = 9;

pub struct Topic(u8);

impl Invalidates for Topic {
    fn invalidates(&self, other: &Topic) -> bool {
        self.0 == other.0
    }
}

impl BroadcastHandler<Id> for Broadcasts {
    type Key = Topic;
    type Error = Infallible;

    fn receive_item(&mut self, data: &[u8], _: Option<&Id>) -> Result<Option<Topic>, Infallible> {
        let is_intact = data.get(HEAD..).is_some_and(|padding| padding.iter().all(|byte| *byte == data.len() as u8));
        seedbed::always!(is_intact, "foca.broadcast-is-intact", "receives {data:?}");
        let latest = self.0.entry(data[0]).or_default();
        Ok((data > latest.as_slice()).then(|| {
            *latest = data.to_vec();
            Topic(data[0])
        }))
    }
}

/// Each byte of the padding repeats the length of the broadcast, so that a receiver notices a wrong boundary.
pub fn publish(foca: &mut Foca, params: &Params) -> Result<(), foca::Error> {
    let topic = seedbed::rand::below(3) as u8;
    let version = seedbed::time::now().as_nanos();
    let mut data = [&[topic][..], &version.to_be_bytes()].concat();
    if params.padding > 0 {
        let length = (HEAD + seedbed::rand::between(0, params.padding) as usize).min(params.packet);
        data.resize(length, length as u8);
    }
    foca.add_broadcast(&data).map(drop)
}
