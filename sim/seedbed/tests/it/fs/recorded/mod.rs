//! Holds the models of the disk against what real file systems did when the power or the device failed.
//!
//! `sim/testing/filesystems` has the recorder, and a sample that explains its format. `.ci/run filesystems` makes a
//! fresh and larger record, and has it judged here.

#[allow(dead_code, reason = "the program `subject` makes the calls")]
mod calls;
mod replay;

use std::collections::BTreeSet;

use seedbed::fs::FileSystem::{self, Btrfs, Ext4, Posix, Xfs};

use replay::replay;

const SAMPLE: &str = include_str!("../../../../../testing/filesystems/sample.txt");
const NAMED: [(&str, FileSystem); 3] = [("ext4", Ext4), ("xfs", Xfs), ("btrfs", Btrfs)];
/// A run draws what a fault does, so one seed does not show all.
const SEEDS: u64 = 100;

/// What a real file system did. Calls count from 1.
#[derive(Debug, PartialEq)]
enum Fact<'a> {
    Answer(usize, &'a str),
    /// What a power loss left after a call, or during it.
    After(usize, &'a str),
    During(usize, &'a str),
}

struct Sequence<'a> {
    file_system: FileSystem,
    calls: Vec<String>,
    facts: Vec<Fact<'a>>,
}

fn parse(record: &str) -> Vec<Sequence<'_>> {
    let mut all: Vec<Sequence> = Vec::new();
    for line in record.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (head, rest) = line.split_once(": ").expect(line);
        if let Some(&(_, file_system)) = NAMED.iter().find(|(name, _)| *name == head) {
            let calls: Vec<String> = rest.split("; ").map(str::to_owned).collect();
            let facts = (1..=calls.len()).map(|call| Fact::Answer(call, "ok")).collect();
            all.push(Sequence { file_system, calls, facts });
            continue;
        }
        let facts = &mut all.last_mut().expect(line).facts;
        if head == "  answers" {
            *facts = (1..).zip(rest.split("; ")).map(|(call, answer)| Fact::Answer(call, answer)).collect();
            continue;
        }
        facts.extend(head.split_whitespace().map(|point| match point.strip_prefix('(') {
            Some(point) => Fact::During(point.trim_end_matches(')').parse().expect(line), rest),
            None => Fact::After(point.parse().expect(line), rest),
        }));
    }
    all
}

/// What a model makes of a sequence.
struct Comparison<'a> {
    /// The facts that it does not allow.
    outside: Vec<&'a Fact<'a>>,
    /// The number of its distinct states, at all points.
    states: usize,
    loses_synced_file: bool,
    shows_garbage: bool,
}

fn judge<'a>(model: FileSystem, Sequence { calls, facts, .. }: &'a Sequence, seeds: u64) -> Comparison<'a> {
    let mut comparison =
        Comparison { outside: facts.iter().collect(), states: 0, loses_synced_file: false, shows_garbage: false };
    let mut states = BTreeSet::new();
    for seed in 0..seeds {
        let points = replay(model, seed, calls);
        // Within a write with `O_DSYNC` there is a moment at which it is an ordinary write.
        let before_its_sync = |call: usize, files: &str| {
            calls[call - 1].split_once("_dsync").is_some_and(|(write, arguments)| {
                let calls = [&calls[..call - 1], &[format!("{write}{arguments}")]].concat();
                replay(model, seed, &calls)[call].states.contains(files)
            })
        };
        comparison.outside.retain(|fact| match **fact {
            Fact::Answer(call, answer) => points[call].answer != answer,
            Fact::After(call, files) => !points[call].states.contains(files),
            Fact::During(call, files) => {
                !points[call - 1..=call].iter().any(|point| point.states.contains(files))
                    && !before_its_sync(call, files)
            }
        });
        // After a fault, a sync promises less.
        let mut healthy = points.iter().take_while(|point| point.answer == "ok");
        comparison.loses_synced_file |= healthy.any(|point| point.loses_synced_file);
        comparison.shows_garbage |= points.iter().any(|point| point.shows_garbage);
        states.extend(points.into_iter().flat_map(|point| point.states));
        if comparison.outside.is_empty() {
            break;
        }
    }
    Comparison { states: states.len(), ..comparison }
}

/// Judges every `nth` sequence. Prints how tight the models are, and fails with all that they do not allow.
fn check(record: &str, nth: usize) {
    let all = parse(record);
    let mut errors = Vec::new();
    for (name, file_system) in NAMED {
        let sequences: Vec<_> =
            all.iter().filter(|sequence| sequence.file_system == file_system).step_by(nth).collect();
        let real: usize = sequences.iter().map(|sequence| distinct_outcomes(sequence)).sum();
        println!("{name}: {} sequences had {real} distinct outcomes", sequences.len());
        for model in [file_system, Posix] {
            let verdicts: Vec<_> = sequences.iter().map(|sequence| judge(model, sequence, SEEDS)).collect();
            for (sequence, comparison) in sequences.iter().zip(&verdicts).filter(|(_, it)| !it.outside.is_empty()) {
                let calls = sequence.calls.join("; ");
                errors.push(format!("{name}: {calls}\n  {model:?} does not allow {:?}", comparison.outside));
            }
            let states: usize = verdicts.iter().map(|comparison| comparison.states).sum();
            let lost = verdicts.iter().filter(|comparison| comparison.loses_synced_file).count();
            let garbage = verdicts.iter().filter(|comparison| comparison.shows_garbage).count();
            println!(
                "  {model:?} has {states}; it loses a synced file in {lost} sequences, and has garbage in {garbage}"
            );
            if [lost > 0, garbage > 0] != [model == Posix; 2] {
                errors.push(format!("{model:?}: only Posix may lose a synced file and show garbage, and it must"));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

fn distinct_outcomes(sequence: &Sequence) -> usize {
    let outcomes = sequence.facts.iter().filter_map(|fact| match fact {
        Fact::After(_, files) | Fact::During(_, files) => Some(files),
        Fact::Answer(..) => None,
    });
    outcomes.collect::<BTreeSet<_>>().len()
}

#[test]
fn the_models_allow_all_of_the_sample() {
    check(SAMPLE, if seeds::is_search() { 1 } else { 8 });
}

#[test]
#[ignore = "needs a record, which `.ci/run filesystems` makes"]
fn the_models_allow_all_of_a_fresh_record() {
    check(&std::fs::read_to_string(std::env::var("RECORD").expect("RECORD names a file")).unwrap(), 1);
}

#[test]
fn a_model_rejects_what_only_other_file_systems_do() {
    // These sequences have no fault, so further seeds would show the same.
    let sample = parse(SAMPLE);
    for (calls, real, model) in [
        ("rename d/b e/b; fsync e", Btrfs, Ext4),
        ("rename d/b e/b; fsync e", Btrfs, Xfs),
        ("truncate a 1000; write a 1000 500 D; fsync a", Ext4, Btrfs),
        ("unlink d/b; write d/b 0 500 D; rename d/b e/a; fsync e/a", Btrfs, Ext4),
        ("truncate a 1000; write_dsync a 65536 4096 D", Xfs, Ext4),
        ("truncate a 1000; write_dsync a 65536 4096 D", Xfs, Btrfs),
    ] {
        let sequence = sample.iter().find(|it| it.file_system == real && it.calls.join("; ") == calls).expect(calls);
        assert!(!judge(model, sequence, 3).outside.is_empty(), "{model:?} allows what {real:?} did in: {calls}");
    }
}

#[test]
fn all_models_reject_forged_outcomes() {
    // The first outcome is true. Then: too early, a synced write is lost, a torn block, bytes of another file, a
    // directory is lost, and a file that nobody touched.
    let record = "\
ext4: write a 0 4096 D; write a 4096 4096 E; fsync a
  1 2 (3): a=D4096+A4096 d/ d/b=B5000 e/ e/c=C100
  (1): a=D4096+E4096 d/ d/b=B5000 e/ e/c=C100
  3: a=D4096+A4096 d/ d/b=B5000 e/ e/c=C100
  2: a=D1000+A7192 d/ d/b=B5000 e/ e/c=C100
  2: a=B4096+A4096 d/ d/b=B5000 e/ e/c=C100
  2: a=A8192 d/b=B5000 e/ e/c=C100
  2: a=A8192 d/ d/b=B5000 e/";
    let sequence = &parse(record)[0];
    let forged: Vec<_> = sequence.facts.iter().skip(sequence.facts.len() - 6).collect();
    for model in [Posix, Ext4, Xfs, Btrfs] {
        assert_eq!(judge(model, sequence, 3).outside, forged, "{model:?}");
    }
}
