//! The data and the statuses that two concurrent requests may have.
//!
//! 1. The data is that of a serial order, from which a request that has failed may be left out.
//! 2. If two different writes both succeed, they also both succeed in that order.
//!
//! This is weaker than strict serializability, which correct applications lack: the loser of an optimistic update gets
//! a 409 that no serial order has, and two copies of a deletion may both succeed.

use std::collections::BTreeSet;

use crate::applications::effects::{Difference, Dump, Kind};
use crate::applications::status::Status;

/// The statuses and the data after none, one or both requests of a pair were sent serially.
pub(super) struct Outcome {
    /// The requests in the order in which they were sent, by their positions in the pair.
    pub statuses: Vec<(usize, Status)>,
    pub dump: Dump,
}

pub(super) enum Ruling {
    Allowed,
    /// A request has failed, and each single server has the data of an allowed outcome, though not of the same one.
    Partial(Vec<Mismatch>),
    /// The differences from each serial order.
    WrongData(Vec<Mismatch>),
    /// The data is that of an order in which this request gets this status.
    WrongSuccess(usize, Status),
}

/// How the data differs from that of one serial order.
pub(super) struct Mismatch {
    /// The request that comes first in that order.
    pub first: usize,
    /// There is at least one.
    pub differences: Vec<Difference>,
}

impl Outcome {
    pub(super) fn order(&self) -> Vec<usize> {
        self.statuses.iter().map(|(request, _)| *request).collect()
    }

    fn has(&self, request: usize) -> bool {
        self.statuses.iter().any(|(sent, _)| *sent == request)
    }

    fn failure(&self) -> Option<&(usize, Status)> {
        self.statuses.iter().find(|(_, status)| !status.is_success())
    }
}

/// Applies the rules to the statuses of an interleaving. `compare` returns the differences of its data from a dump.
pub(super) fn apply(
    outcomes: &[Outcome],
    statuses: &[Status],
    are_different_writes: bool,
    compare: impl Fn(&Dump) -> Vec<Difference>,
) -> Ruling {
    // A form that usually redirects may show a conflict on a page with the status 200.
    let is_usual = |sent: &(usize, Status)| outcomes.iter().any(|outcome| outcome.statuses.contains(sent));
    let successes = statuses.iter().cloned().enumerate().filter(|sent| sent.1.is_success() && is_usual(sent));
    let succeeded = Vec::from_iter(successes.map(|(request, _)| request));
    let has_failure = succeeded.len() < statuses.len();
    let allowed = outcomes.iter().filter(|outcome| succeeded.iter().all(|request| outcome.has(*request)));
    let mut compared = Vec::from_iter(allowed.map(|outcome| (outcome, compare(&outcome.dump))));
    if has_failure {
        // A rate limit also counts a request that fails. So what expires may be as in any of the allowed outcomes.
        let always_wrong = common_to_all(&compared, |difference| difference.table.clone());
        for (_, differences) in &mut compared {
            differences.retain(|it| it.table.kind != Kind::Expiring || always_wrong.contains(&it.table));
        }
    }

    let equal = compared.iter().filter(|(_, differences)| differences.is_empty());
    match equal.map(|(outcome, _)| outcome.failure()).min() {
        Some(Some((request, status))) if are_different_writes && !has_failure => {
            return Ruling::WrongSuccess(*request, status.clone());
        }
        Some(_) => return Ruling::Allowed,
        None => {}
    }

    let always_wrong = common_to_all(&compared, |difference| difference.table.server.clone());
    let orders = compared.into_iter().filter(|(outcome, _)| outcome.statuses.len() == statuses.len());
    let mismatches = orders.map(|(outcome, differences)| Mismatch { first: outcome.statuses[0].0, differences });
    if has_failure && always_wrong.is_empty() {
        Ruling::Partial(mismatches.collect())
    } else {
        Ruling::WrongData(mismatches.collect())
    }
}

/// The tables or the servers that differ from each of the outcomes.
fn common_to_all<T: Clone + Ord>(compared: &[(&Outcome, Vec<Difference>)], place: fn(&Difference) -> T) -> BTreeSet<T> {
    let places = compared.iter().map(|(_, differences)| BTreeSet::from_iter(differences.iter().map(place)));
    places.reduce(|one, other| &one & &other).expect("a serial order is always allowed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::applications::effects::{Baselines, Expectation, Table};

    const ORDERS: [&[usize]; 5] = [&[], &[0], &[1], &[0, 1], &[1, 0]];
    const BALANCE: i32 = 3;

    fn dump(balance: i32) -> Dump {
        let mut dump = Dump::default();
        let table = Table { server: "db".to_owned(), name: "accounts".to_owned(), kind: Kind::Stored };
        dump.add(table, &balance.to_string());
        dump
    }

    /// Makes transfers one after the other, and refuses an overdraft. Returns the balance, and their status codes.
    fn transfer(amounts: [i32; 2], order: &[usize]) -> (i32, Vec<u16>) {
        let mut balance = BALANCE;
        let mut codes = Vec::new();
        for amount in order.iter().map(|request| amounts[*request]) {
            let is_covered = balance + amount >= 0;
            balance += if is_covered { amount } else { 0 };
            codes.push(if is_covered { 200 } else { 409 });
        }
        (balance, codes)
    }

    fn is_allowed(amounts: [i32; 2], codes: [u16; 2], balance: i32) -> bool {
        let outcomes = ORDERS.map(|order| {
            let (balance, codes) = transfer(amounts, order);
            let statuses = order.iter().copied().zip(codes.into_iter().map(Status::from_code)).collect();
            Outcome { statuses, dump: dump(balance) }
        });
        let usual = &outcomes[3].dump;
        let baselines = Baselines { before: dump(BALANCE), usual: usual.clone(), second: None, later: usual.clone() };
        let expectation = Expectation::new(baselines, &[]);
        let compare = |serial: &Dump| expectation.differences_from_serial(serial, &dump(balance));
        let ruling = apply(&outcomes, &codes.map(Status::from_code), amounts[0] != amounts[1], compare);
        matches!(ruling, Ruling::Allowed | Ruling::Partial(_))
    }

    fn has_serial_execution(amounts: [i32; 2], codes: [u16; 2], balance: i32) -> bool {
        ORDERS.iter().any(|order| {
            let (serial_balance, serial_codes) = transfer(amounts, order);
            let omits_success = (0..2).any(|request| codes[request] == 200 && !order.contains(&request));
            let has_two_winners = amounts[0] != amounts[1] && codes == [200, 200] && serial_codes.contains(&409);
            serial_balance == balance && !omits_success && !has_two_winners
        })
    }

    fn pairs_of<T: Copy>(values: &[T]) -> impl Iterator<Item = [T; 2]> {
        values.iter().flat_map(|one| values.iter().map(|other| [*one, *other]))
    }

    #[test]
    fn the_rules_agree_with_a_search_for_a_serial_execution() {
        for amounts in pairs_of(&[-3, -2, -1, 1]) {
            for codes in pairs_of(&[200, 302, 409, 500]) {
                for balance in -2..=5 {
                    let expected = has_serial_execution(amounts, codes, balance);
                    assert_eq!(is_allowed(amounts, codes, balance), expected, "{amounts:?} {codes:?} {balance}");
                }
            }
        }
    }
}
