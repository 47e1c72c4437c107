//! The check of the clients' history: real-time order is kept, and no record is invented or duplicated.
//!
//! Nothing can excuse a violation of these, so they are judged from the history alone, disk faults or not. That nothing
//! is *missing* is another matter: see [`super::ReadBack`].

use seedbed::check::linearizable::{Operation, Outcome};
use seedbed::check::ordered::{self, Access};
use seedbed::check::{Check, Finished, Verdict, Violation};
use seedbed::collections::{Map, Set};
use seedbed::{ensure, violation};

use crate::events::Contents;
use crate::testing::workload::{JournalOp, JournalRet};

type JournalOperation = Operation<JournalOp, JournalRet>;

/// Numbers follow real time, and every read has what was sent, once, under the number that it has.
pub struct Ordered;

impl Check for Ordered {
    const NAME: &'static str = "ordered";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(judge(&run.history.of::<JournalOp>()).into())
    }
}

/// A record, as its client knows it.
struct Sent {
    invoked: u64,
    /// Whether it was refused.
    refused: bool,
    /// When the client was told its number, and the number.
    acked: Option<(u64, u64)>,
    /// All numbers that it ever had. More than one, if the record was lost before its client was told the number, and
    /// sent again.
    places: Set<u64>,
}

fn judge(history: &[JournalOperation]) -> Result<(), Violation> {
    let mut sent: Map<u64, Sent> = Map::new();
    for operation in history {
        let JournalOp::Append { record } = operation.op else { continue };
        let refused = matches!(operation.outcome, Outcome::Failed { .. });
        let mut entry = Sent { invoked: operation.invoked, refused, acked: None, places: Set::new() };
        match &operation.outcome {
            Outcome::Ok { at, ret: JournalRet::Appended(index) } => {
                entry.acked = Some((*at, *index));
                entry.places.insert(*index);
            }
            Outcome::Ok { ret, .. } => panic!("an append returned {ret:?}: the history was recorded wrongly"),
            Outcome::Failed { .. } | Outcome::Unknown => {}
        }
        sent.insert(record, entry);
    }
    let misnumbered = ordered::check(history, |_, ret| match ret {
        JournalRet::Appended(index) => Some(Access::Append(*index)),
        JournalRet::Contents(_) => None,
    });
    misnumbered.into_iter().next().map_or(Ok(()), Err)?;
    let reads = || {
        history.iter().filter_map(|operation| match &operation.outcome {
            Outcome::Ok { at, ret: JournalRet::Contents(contents) } => Some((operation.invoked, *at, contents)),
            _ => None,
        })
    };
    for (_, _, contents) in reads() {
        for (index, record) in &contents.records {
            if let Some(sent) = sent.get_mut(record) {
                sent.places.insert(*index);
            }
        }
    }
    let mut numbers = Map::new();
    for (invoked, at, contents) in reads() {
        read(contents, (invoked, at), &sent, &mut numbers)?;
    }
    Ok(())
}

/// Judges a read from `invoked` to `at`. `numbers` has what was read first under each number, and when.
fn read(
    contents: &Contents,
    (invoked, at): (u64, u64),
    sent: &Map<u64, Sent>,
    numbers: &mut Map<u64, (u64, u64)>,
) -> Result<(), Violation> {
    let mut last = 0;
    for &(index, record) in &contents.records {
        ensure!(index > last, about = "order", at, index, "a read has record {index} after record {last}");
        last = index;
        let Some(sent) = sent.get(&record).filter(|sent| sent.invoked <= at) else {
            return Err(violation!(
                about = "invented",
                at,
                index,
                record,
                "a read has a record {index} that nobody had sent"
            ));
        };
        ensure!(!sent.refused, about = "refused", at, record, "a read has record {index}, which was refused");
        if let Some((acked, said)) = sent.acked.filter(|&(acked, said)| acked < invoked && said > index) {
            return Err(violation!(
                about = "number",
                at,
                citing = acked,
                record,
                expected = said,
                actual = index,
                "a read has a record under another number than was acknowledged"
            ));
        }
        // It was sent again because the former one is lost; and then that is known.
        if let Some(other) = sent.places.range(..index).find(|&&other| !contents.is_lost(other)) {
            return Err(violation!(about = "twice", at, record, "a record is there as {other} and as {index}"));
        }
        let (earlier, earlier_at) = *numbers.entry(index).or_insert((record, at));
        ensure!(
            earlier == record,
            about = "number",
            at,
            citing = earlier_at,
            index,
            expected = earlier,
            actual = record,
            "two reads have different records under the number {index}"
        );
        ensure!(
            !contents.is_lost(index),
            about = "lost",
            at,
            index,
            "a read has record {index} and says that it is lost"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Lost;

    fn append(record: u64, times: (u64, u64), index: u64) -> JournalOperation {
        let outcome = Outcome::Ok { at: times.1, ret: JournalRet::Appended(index) };
        Operation::new(1, times.0, JournalOp::Append { record }, outcome)
    }

    fn ended(record: u64, outcome: Outcome<JournalRet>) -> JournalOperation {
        Operation::new(1, 0, JournalOp::Append { record }, outcome)
    }

    fn list(times: (u64, u64), records: &[(u64, u64)]) -> JournalOperation {
        let contents = Contents { records: records.to_vec(), lost: Vec::new() };
        let outcome = Outcome::Ok { at: times.1, ret: JournalRet::Contents(contents) };
        Operation::new(2, times.0, JournalOp::Read, outcome)
    }

    fn about(history: &[JournalOperation]) -> String {
        judge(history).expect_err("it must be rejected").about
    }

    #[test]
    fn an_ordinary_history_is_accepted() {
        let history = [
            append(11, (0, 5), 1),
            append(12, (1, 6), 3),
            ended(13, Outcome::Unknown),
            ended(14, Outcome::Failed { at: 9 }),
            list((6, 8), &[(1, 11), (2, 13), (3, 12)]),
            list((8, 9), &[(1, 11), (3, 12)]),
        ];
        assert_eq!(judge(&history), Ok(()));
    }

    #[test]
    fn numbers_must_follow_real_time() {
        assert_eq!(about(&[append(11, (0, 5), 2), append(12, (6, 7), 1)]), "order");
        assert_eq!(judge(&[append(11, (0, 6), 2), append(12, (6, 7), 1)]), Ok(()), "at the same time");
    }

    #[test]
    fn a_number_is_given_once() {
        assert_eq!(about(&[append(11, (0, 5), 1), append(12, (1, 5), 1)]), "index");
        let two = [
            ended(11, Outcome::Unknown),
            ended(12, Outcome::Unknown),
            list((1, 2), &[(1, 11)]),
            list((3, 4), &[(1, 12)]),
        ];
        assert_eq!(about(&two), "number");
        assert_eq!(about(&[append(11, (0, 5), 3), list((6, 7), &[(2, 11)])]), "number");
    }

    #[test]
    fn nothing_is_invented() {
        assert_eq!(about(&[list((0, 1), &[(1, 11)])]), "invented");
        assert_eq!(about(&[list((0, 1), &[(1, 11)]), append(11, (2, 3), 1)]), "invented");
        assert_eq!(about(&[ended(11, Outcome::Failed { at: 1 }), list((2, 3), &[(1, 11)])]), "refused");
    }

    #[test]
    fn nothing_is_there_twice_nor_out_of_order() {
        assert_eq!(about(&[ended(11, Outcome::Unknown), list((1, 2), &[(1, 11), (2, 11)])]), "twice");
        let swapped = [ended(11, Outcome::Unknown), ended(12, Outcome::Unknown), list((1, 2), &[(2, 12), (1, 11)])];
        assert_eq!(about(&swapped), "order");
    }

    #[test]
    fn a_record_that_was_lost_may_come_again_under_another_number() {
        let lost = Contents { records: vec![(3, 11)], lost: vec![Lost { first: 1, last: 1, ambiguous: false }] };
        let mut history = [
            list((1, 2), &[(1, 11)]),
            append(11, (0, 5), 3),
            Operation::ok(2, 6..7, JournalOp::Read, JournalRet::Contents(lost)),
        ];
        assert_eq!(judge(&history), Ok(()));
        history[2] = list((6, 7), &[(3, 11)]);
        assert_eq!(about(&history), "twice", "nobody says that the first one is lost");
        assert_eq!(about(&[append(11, (0, 5), 1), list((6, 7), &[(2, 11)])]), "twice");
    }

    #[test]
    fn what_is_there_is_not_lost() {
        let mut history = [append(11, (0, 1), 1), list((2, 3), &[(1, 11)])];
        assert_eq!(judge(&history), Ok(()));
        if let Outcome::Ok { ret: JournalRet::Contents(contents), .. } = &mut history[1].outcome {
            contents.lost.push(Lost { first: 1, last: 4, ambiguous: false });
        }
        assert_eq!(about(&history), "lost");
    }
}
