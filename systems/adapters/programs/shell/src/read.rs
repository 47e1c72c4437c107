//! Reads one snapshot in several ways, which must agree.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use crate::protocol::Found;
use crate::transaction::{self, Contents};
use crate::{Result, Snapshot};

/// About so many keys are also read one by one.
const POINTS: usize = 24;

pub fn examine(snapshot: &mut impl Snapshot, writer: Option<u64>, hold: Duration, choice: u64) -> Result<Found> {
    let keys = transaction::keys_of(writer);
    let backward = choice % 2 == 1;
    std::thread::sleep(hold);
    let mut entries = snapshot.scan(keys.clone(), backward)?;
    if backward {
        entries.reverse();
    }
    let disorder = entries.windows(2).find(|pair| pair[0].0 >= pair[1].0).map(|pair| pair[1].0);
    let stray = disorder.or_else(|| entries.iter().map(|entry| entry.0).find(|key| !keys.contains(key)));
    let contents = Contents::from_iter(entries);
    std::thread::sleep(hold);
    let anomaly = match stray {
        Some(key) => Some(format!("a scan of {keys:?} (backward: {backward}) has key {key} out of place")),
        None => read_again(snapshot, &contents, !backward, (choice / 2) as usize)?,
    };
    let anomaly = anomaly.or_else(|| transaction::miscount(&contents).filter(|_| writer.is_none()));
    Ok(Found { numbers: transaction::numbers(&contents), mismatch: transaction::mismatch(&contents), anomaly })
}

/// Reads some present and removed keys, and scans between two of them.
fn read_again(snapshot: &mut impl Snapshot, first: &Contents, backward: bool, choice: usize) -> Result<Option<String>> {
    let keys = Vec::from_iter(first.keys().copied().chain(transaction::removed(first)).collect::<BTreeSet<_>>());
    let step = keys.len() / POINTS + 1;
    for &key in keys.iter().skip(choice % step).step_by(step) {
        if snapshot.get(key)?.as_ref() != first.get(&key) {
            return Ok(Some(format!("a point read of key {key} disagrees with a scan of the same snapshot")));
        }
    }
    let bound = |choice: usize| keys.get(choice % keys.len().max(1)).copied().unwrap_or(0);
    let one = bound(choice >> 8);
    let other = bound(choice >> 24);
    let range: Range<u64> = one.min(other)..one.max(other);
    if range.is_empty() {
        return Ok(None);
    }
    let mut found = snapshot.scan(range.clone(), backward)?;
    if backward {
        found.reverse();
    }
    let agrees = found.iter().map(|(key, value)| (key, value)).eq(first.range(range.clone()));
    Ok((!agrees).then(|| format!("a scan of {range:?} (backward: {backward}) disagrees with one of the same snapshot")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Batch;
    use crate::transaction::Transaction;

    type Entries = Vec<(u64, Vec<u8>)>;

    /// A snapshot that spoils the results of scans.
    struct Faulty(Contents, fn(Range<u64>, &mut Entries));

    impl Snapshot for Faulty {
        fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Entries> {
            let mut entries = self.0.scan(keys.clone(), backward)?;
            self.1(keys, &mut entries);
            Ok(entries)
        }
    }

    fn anomaly(spoil: fn(Range<u64>, &mut Entries)) -> String {
        let mut contents = Contents::new();
        let transaction = Transaction { number: 1, changes: vec![(1, Some(5)), (2, None), (3, Some(5))], sync: true };
        Batch::apply(&transaction.batch().encode(), &mut contents).unwrap();
        examine(&mut Faulty(contents, spoil), None, Duration::ZERO, 2 << 9).unwrap().anomaly.unwrap_or_default()
    }

    #[test]
    fn each_way_to_read_is_compared() {
        assert_eq!(anomaly(|_, _| {}), "");
        assert!(anomaly(|_, entries| entries.reverse()).ends_with("has key 3 out of place"));
        assert!(anomaly(|keys, entries| entries.extend((keys == (2..3)).then(|| (2, vec![])))).contains("of key 2"));
        assert!(anomaly(|keys, entries| entries.retain(|_| keys != (1..3))).starts_with("a scan of 1..3"));
    }
}
