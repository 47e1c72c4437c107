//! The checker on recorded histories with known verdicts: Porcupine's public test set.
//!
//! The repository does not include these files, so the tests are ignored by default. To run them:
//!
//! ```sh
//! DST_HISTORIES=/path/to/histories cargo test -p seedbed-check --test recorded -- --ignored
//! ```

mod files;

use std::path::Path;

use seedbed_check::linearizable::{Linearizability, Model, Operation, check};
use seedbed_check::models::{Kv, KvMap, Register};

const BUDGET: u64 = 20_000_000;

#[test]
#[ignore = "needs Porcupine's histories in DST_HISTORIES"]
fn etcd_verdicts_are_right() {
    every_verdict_is_right::<Register>("single register", files::etcd);
}

#[test]
#[ignore = "needs Porcupine's histories in DST_HISTORIES"]
fn kv_verdicts_are_right() {
    every_verdict_is_right::<Kv>("per-key partition", files::kv);
}

#[test]
#[ignore = "needs Porcupine's histories in DST_HISTORIES"]
fn kv_verdicts_are_right_without_partition() {
    every_verdict_is_right::<KvMap>("no partition", files::kv);
}

fn every_verdict_is_right<M: Model>(mode: &str, read: impl Fn(&Path) -> Vec<Operation<M::Op, M::Ret>>) {
    let directory = files::directory().expect("DST_HISTORIES must name the directory of the recorded histories");
    let mut checked = 0;
    for row in files::table(&directory).into_iter().filter(|row| row.mode == mode) {
        let history = read(&directory.join(&row.file));
        let verdict = check::<M>(&history, BUDGET);
        println!("{}: {} operations, {} ms by the reference", row.file, history.len(), row.reference_ms);
        match &verdict {
            Linearizability::Linearizable { steps } => println!("  linearizable, {steps} steps"),
            Linearizability::Violation(v) => println!("  {} steps\n{}", v.steps, v.explanation),
            undecided => panic!("{}: {undecided}", row.file),
        }
        let accepted = matches!(verdict, Linearizability::Linearizable { .. });
        assert_eq!(accepted, row.legal, "{}: the table says otherwise", row.file);
        if let Linearizability::Violation(violation) = verdict {
            assert!(violation.at_is_exact, "{}: {violation:?}", row.file);
        }
        checked += 1;
    }
    assert!(checked > 0, "no rows of mode {mode} in the table");
}
