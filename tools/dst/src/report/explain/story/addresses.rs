//! The legend that maps the IP addresses in a story to nodes. It is needed because the logs and replies of programs
//! refer to nodes by address.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use seedbed::NodeId;
use seedbed::trace::Kind;

use super::times::Precision;
use crate::exec::recording::Recording;

/// Names the nodes whose IPv4 addresses occur in `texts`, if any do: `10.0.0.1 is server-0, 10.0.0.3 is server-2`.
pub(super) fn legend<'t>(
    run: &Recording,
    texts: impl Iterator<Item = &'t str>,
    precision: Precision,
) -> Option<String> {
    let named = BTreeSet::from_iter(texts.flat_map(addresses));
    let mut all = Vec::new();
    for (index, node) in run.nodes.iter().enumerate() {
        let mut address = NodeId::new(index as u16).ip();
        for record in run.records.iter().filter(|it| it.kind == Kind::Fault && it.node.as_ref() == Some(node)) {
            // The effect of `readdress` names the old address and the new one.
            if let [old, new] = addresses(&record.text)[..]
                && old == address
            {
                all.push((old, format!("{old} was {node} until {}", precision.time(record.at_ns))));
                address = new;
            }
        }
        all.push((address, format!("{address} is {node}")));
    }
    let all = Vec::from_iter(all.into_iter().filter(|(address, _)| named.contains(address)).map(|(_, text)| text));
    (!all.is_empty()).then(|| all.join(", "))
}

fn addresses(text: &str) -> Vec<Ipv4Addr> {
    let words = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    words.filter_map(|word| word.trim_end_matches('.').parse().ok()).collect()
}
