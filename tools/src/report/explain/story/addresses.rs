//! The legend that maps the IP addresses in a story to nodes. It is needed because the logs and replies of programs
//! refer to nodes by address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::exec::recording::Recording;

/// Names the nodes whose addresses occur in `texts`, if any do: `10.0.0.1 is server-0, 10.0.0.3 is server-2`.
pub(super) fn legend<'t>(run: &Recording, texts: impl Iterator<Item = &'t str>) -> Option<String> {
    let words = texts.flat_map(|text| text.split(|c: char| !c.is_ascii_digit() && c != '.'));
    let named: BTreeSet<IpAddr> = words.filter_map(|word| word.trim_end_matches('.').parse().ok()).collect();
    let senders = run.records.iter().filter_map(|record| {
        let message = record.message()?;
        let source = message.segment?.source;
        (named.contains(&source) && !source.is_loopback()).then(|| (source, &run.nodes[message.from.node.index()]))
    });
    let nodes: BTreeMap<_, _> = senders.collect();
    let all: Vec<String> = nodes.into_iter().map(|(address, node)| format!("{address} is {node}")).collect();
    (!all.is_empty()).then(|| all.join(", "))
}
