//! The network alone, without a world.

use super::*;

const A: NodeId = NodeId::new(0);
const B: NodeId = NodeId::new(1);

fn net(config: LinkConfig) -> Net {
    let mut net = Net::new(Seed(1), config);
    net.add_node("a");
    net.add_node("b");
    net
}

/// Sends from the first incarnation of `A`. Returns the copies in flight, with their times of arrival.
fn send(net: &mut Net, to: NodeId) -> Result<Vec<(u64, MessageId)>, Loss> {
    let message = Message::new(A.port(1), 1, to.port(1), b"ping".to_vec());
    let mut copies = Vec::new();
    net.send(0, message, &mut Effects::default(), |at, _, id| copies.push((at, id))).map_err(|(_, loss)| loss)?;
    Ok(copies)
}

#[test]
fn the_links_of_a_client_have_their_own_settings_in_each_phase() {
    let latency = |ns| crate::base::Latency::Constant(crate::base::Time::from_nanos(ns));
    let clients = LinkPatch { latency: Some(latency(1)), duplicate: Some(1.0), ..LinkPatch::default() };
    for (client, main, quiet) in [(A, &[1, 1][..], 1), (B, &[1, 1], 1), (NodeId::new(2), &[9], 9)] {
        let mut net = net(LinkConfig { latency: latency(9), clients, ..LinkConfig::default() });
        net.add_node("c");
        net.mark_as_client(client);
        let arrivals = |net: &mut Net| send(net, B).unwrap().into_iter().map(|(at, _)| at).collect::<Vec<_>>();
        assert_eq!(arrivals(&mut net), main);
        net.begin_phase(0, Phase::Final);
        assert_eq!(arrivals(&mut net), [quiet]);
    }
}

#[test]
fn the_latency_between_zones_outlasts_faults_and_phases() {
    let latency = |ns| crate::base::Latency::Constant(crate::base::Time::from_nanos(ns));
    for (zone, expected) in [(Some(0), 1), (Some(1), 30), (None, 1)] {
        let mut net =
            net(LinkConfig { latency: latency(1), cross_zone_latency: Some(latency(30)), ..LinkConfig::default() });
        net.set_zone(A, Some(0));
        net.set_zone(B, zone);
        let arrival = |net: &mut Net| send(net, B).unwrap()[0].0;
        assert_eq!(arrival(&mut net), expected);

        net.link(A, B).patch(0, 1, Some(LinkPatch { latency: Some(latency(99)), ..LinkPatch::default() }));
        assert_eq!(arrival(&mut net), 99);
        net.link(A, B).patch(0, 1, None);
        net.begin_phase(0, Phase::Final);
        assert_eq!(arrival(&mut net), expected);
    }
}

#[test]
fn delayed_loopback_keeps_its_order_in_each_phase() {
    let mut net = net(LinkConfig { delay_loopback: true, ..LinkConfig::default() });
    for phase in [Phase::Main, Phase::Final] {
        net.begin_phase(0, phase);
        let mut is_in_order = |to| (0..20).map(|_| send(&mut net, to).unwrap()[0].0).is_sorted();
        assert!(is_in_order(A));
        assert!(!is_in_order(B));
    }
}

#[test]
fn a_partition_drops_new_messages_and_those_that_a_clog_holds() {
    let mut net = net(LinkConfig::default());
    let (_, id) = send(&mut net, B).unwrap()[0];
    net.link(A, B).clogged = 1;
    assert!(matches!(net.arrive(id, |_| Some(1)), Arrival::Held));
    let link = net.link(A, B);
    link.cut = 1;
    link.severed = 1;
    let held = link.held[0];
    assert!(matches!(net.arrive(held, |_| Some(1)), Arrival::Lost(_, Loss::Partition)));
    assert_eq!(send(&mut net, B), Err(Loss::Partition));
    assert_eq!(net.sent(), [[0, 2], [0, 0]]);
}

#[test]
fn only_messages_of_other_nodes_reach_a_later_incarnation() {
    let mut net = net(LinkConfig::default());
    let [own, other] = [A, B].map(|to| send(&mut net, to).unwrap()[0].1);
    assert!(matches!(net.arrive(own, |_| Some(2)), Arrival::Lost(_, Loss::OldIncarnation)));
    assert!(matches!(net.arrive(other, |_| Some(2)), Arrival::Delivered(_)));
}

#[test]
fn a_new_seed_reaches_used_and_unused_links_alike() {
    let [mut original, mut used, mut unused] = [(); 3].map(|()| net(LinkConfig::default()));
    used.link(A, B);
    used.reseed(Seed(2));
    unused.reseed(Seed(2));
    let reseeded = send(&mut used, B);
    assert_eq!(reseeded, send(&mut unused, B));
    assert_ne!(reseeded, send(&mut original, B));
}
