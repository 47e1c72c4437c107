use std::collections::BTreeMap;

use super::*;

#[derive(Serialize)]
struct Term(u64);

#[derive(Serialize)]
enum Command {
    Ping,
    Wrapped(Option<u8>),
    Pair(i32, String),
    Grant { term: Term, to: Vec<NodeId>, bytes: Vec<u8>, table: BTreeMap<u32, ()> },
}

fn grant() -> Command {
    Command::Grant { term: Term(3), to: vec![NodeId::new(2)], bytes: vec![0, 1], table: [(7, ())].into() }
}

#[test]
fn data_serializes_as_the_original_does() {
    for command in [Command::Ping, Command::Wrapped(None), Command::Pair(-1, "é".into()), grant()] {
        assert_eq!(serde_json::json!(Data::of(&command)), serde_json::json!(command));
    }
}

#[test]
fn names_and_nodes_are_kept() {
    let mut data = Data::of(&grant());
    assert_eq!((data.name(), data.field("term")), (Some("Grant"), Some(&Data::Unsigned(3))));
    assert_eq!(data.to_string(), "Grant { term: 3, to: [2], bytes: [0, 1], table: {7: () } }");
    data.rewrite(&mut |value| {
        if let Data::Node(node) = value {
            *value = Data::Verbatim(format!("server-{}", node.index()));
        }
    });
    assert_eq!(data.field("to").unwrap().to_string(), "[server-2]");
}
