//! Small histories in Jepsen's format with their right verdicts, which are in `expected.tsv`.

use std::fs;
use std::path::Path;

use seedbed_check::jepsen::{History, Model, Options, Validity, Value};

#[test]
fn every_verdict_is_right() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let read = |name: &str| fs::read_to_string(directory.join(name)).unwrap();
    let table = read("expected.tsv");
    let mut wrong = Vec::new();
    for row in table.lines().skip(1) {
        let [file, model, right, why] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("{row}") };
        let mut options = Options::from(Model::named(model).unwrap());
        options.initial = (file == "initial-zero").then_some(Value::Int(0));
        let found =
            History::parse(&read(&format!("{file}.edn"))).map_err(Into::into).and_then(|all| all.check(&options));
        let verdict = match found.as_ref().map(|judgement| judgement.verdict) {
            Ok(Validity::Pass) => "pass",
            Ok(Validity::Fail) => "fail",
            Ok(Validity::Unknown) => "unknown",
            Err(_) => "bad input",
        };
        if !right.split('|').any(|right| right == verdict) {
            wrong.push(format!("{file}: {verdict}, not {right}: {why}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
    let files = fs::read_dir(&directory).unwrap().count();
    assert_eq!(table.lines().count() - 1, files - 2, "each history has a row");
}
