//! Each known difference that the Redis preset excuses matches a line from Redis 7.0.15, shortened if long. It does not
//! match a neighbouring failure, in which the same line differs in another direction.

use std::fs;

use seedbed::scenario::Expect;
use seedbed::{Failure, FailureKind};

use crate::root;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Direction {
    Lost,
    Added,
    Changed,
}

/// The beginning of an entry's description, and a line of its bug.
const RECORDED: [(&str, Direction, &str); 5] = [
    ("A BITFIELD", Direction::Changed, r#""db1 bitfield2 value": "'\\x7f\\xff\\x80\\x00\\x00\\x00'""#),
    ("A consumer", Direction::Lost, r#""db1 stream0 group g consumer c name": "'c'""#),
    (
        "A read",
        Direction::Changed,
        r#""db1 stream0 group g pending 0-5 delivery": "{'at': 1767225600342, 'count': 2}""#,
    ),
    ("The number", Direction::Changed, r#""db1 stream0 group g entries-read": "4""#),
    ("A rewrite", Direction::Lost, r#""db2 stream2 group g consumer d pending 0-1": "[]""#),
];

fn difference(direction: Direction, line: &str) -> Failure {
    let kind = FailureKind::Violation { oracle: "restart".to_owned(), about: "differs".to_owned() };
    let mut failure = Failure::new(kind, 0, "");
    failure.mentions.lines.push(line.to_owned());
    match direction {
        Direction::Lost => failure.mentions.lost_lines.push(line.to_owned()),
        Direction::Added => failure.mentions.added_lines.push(line.to_owned()),
        Direction::Changed => {}
    }
    failure
}

#[test]
fn a_known_difference_of_redis_excuses_only_its_own_direction() {
    let preset: toml::Table = fs::read_to_string(root().join("scenarios/presets/redis.toml")).unwrap().parse().unwrap();
    let expect: Expect = preset["expect"].clone().try_into().unwrap();
    let excusing = expect.known.iter().filter(|entry| entry.signature == "restart:differs" && entry.avoid.is_none());
    assert_eq!(excusing.clone().count(), RECORDED.len());

    for (entry, (description, recorded, line)) in excusing.zip(RECORDED) {
        assert!(entry.bug.description.starts_with(description), "{}", entry.bug);
        for direction in [Direction::Lost, Direction::Added, Direction::Changed] {
            assert_eq!(
                entry.matches_fields(&difference(direction, line)),
                direction == recorded,
                "{direction:?} {line}"
            );
        }
    }
}
