//! The legend that maps the IP addresses in a narrative to nodes. It is needed because the logs and replies of programs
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
    let mentioned = BTreeSet::from_iter(texts.flat_map(find_addresses));
    let mut entries = Vec::new();
    for (index, node) in run.nodes.iter().enumerate() {
        let mut address = NodeId::new(index as u16).ip();

        // The fault `readdress` changes the address of a node. Its record names the old address and the new one.
        let faults =
            run.records.iter().filter(|record| record.kind == Kind::Fault && record.node.as_ref() == Some(node));
        for fault in faults {
            if let [old, new] = find_addresses(&fault.text)[..]
                && old == address
            {
                if mentioned.contains(&old) {
                    entries.push(format!("{old} was {node} until {}", precision.format(fault.at_ns)));
                }
                address = new;
            }
        }

        if mentioned.contains(&address) {
            entries.push(format!("{address} is {node}"));
        }
    }
    if entries.is_empty() { None } else { Some(entries.join(", ")) }
}

/// Returns the IPv4 addresses in a text, including one that a full stop follows.
fn find_addresses(text: &str) -> Vec<Ipv4Addr> {
    let words = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    words.filter_map(|word| word.trim_end_matches('.').parse().ok()).collect()
}
