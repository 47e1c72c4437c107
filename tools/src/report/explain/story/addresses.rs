//! The legend that maps the IP addresses in a story to nodes. It is needed because the logs and replies of programs
//! refer to nodes by address.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use seedbed::NodeId;

use crate::exec::recording::Recording;

/// Names the nodes whose IPv4 addresses occur in `texts`, if any do: `10.0.0.1 is server-0, 10.0.0.3 is server-2`.
pub(super) fn legend<'t>(run: &Recording, texts: impl Iterator<Item = &'t str>) -> Option<String> {
    let words = texts.flat_map(|text| text.split(|c: char| !c.is_ascii_digit() && c != '.'));
    let named: BTreeSet<Ipv4Addr> = words.filter_map(|word| word.trim_end_matches('.').parse().ok()).collect();
    let mut all = Vec::new();
    for (index, node) in run.nodes.iter().enumerate() {
        let address = NodeId::new(index as u16).ip();
        if named.contains(&address) {
            all.push(format!("{address} is {node}"));
        }
    }
    (!all.is_empty()).then(|| all.join(", "))
}
