//! Runs a sequence once, and rebuilds from the device's log what a loss of power at each point could have left.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use anyhow::Result;
use fastrand::Rng;

use crate::calls::Caller;
use crate::device::{Device, Event, Image, is_data};
use crate::tree;

/// How many subsets of the unflushed blocks are drawn at each point, besides none and all.
const DRAWS: usize = 8;

/// What a sequence did.
pub struct Run {
    pub answers: Vec<String>,
    log: Vec<Event>,
    /// The length of the log at the start, and after each call.
    ends: Vec<usize>,
}

/// Besides calls, there are `fail_data` and `fail_journal`, after which the device fails such writes until `mend`.
pub fn run(device: &Device, calls: &str) -> Result<Run> {
    device.with(Image::new(), |top| {
        let mut caller = Caller::start(top)?;
        let mut answers = Vec::new();
        let mut ends = vec![device.medium().log.len()];
        for call in calls.split("; ") {
            let fail = |fails| {
                device.medium().fails = fails;
                "ok".to_owned()
            };
            answers.push(match call {
                "fail_data" => fail(Some(is_data)),
                "fail_journal" => fail(Some(|block| !is_data(block))),
                "mend" => fail(None),
                _ => caller.answer(call),
            });
            ends.push(device.medium().log.len());
        }
        Ok(Run { answers, log: device.medium().log.clone(), ends })
    })
}

/// Lines such as `1 (2): FILES`: a loss of power after the first call left these files, and one during the second.
pub fn outcomes(device: &Device, Run { log, ends, .. }: &Run, rng: &mut Rng) -> Vec<String> {
    // Mounting is what takes the time.
    let mut known = HashMap::new();
    let mut at = |moment: usize| -> BTreeSet<String> {
        let look = |kept: &Vec<usize>| {
            let files = device.with(image(log, kept), |top| Ok(tree::describe(top)?));
            files.unwrap_or_else(|error| format!("error: {error:#}"))
        };
        let losses = losses(&log[..moment], rng).into_iter();
        losses.map(|kept| known.entry(kept).or_insert_with_key(look).clone()).collect()
    };
    let mut points = BTreeMap::<String, Vec<String>>::new();
    for call in 1..ends.len() {
        // The most blocks are in doubt just before a flush ends.
        let flushes = (ends[call - 1]..ends[call]).filter(|&moment| matches!(log[moment], Event::Flush));
        let during: BTreeSet<String> = flushes.flat_map(&mut at).collect();
        let after = at(ends[call]);
        for files in during.union(&after) {
            let point = if after.contains(files) { format!("{call}") } else { format!("({call})") };
            points.entry(files.clone()).or_default().push(point);
        }
    }
    let mut points = Vec::from_iter(points);
    points.sort_by_key(|(_, at)| at[0].trim_matches(['(', ')']).parse::<usize>().ok());
    points.iter().map(|(files, at)| format!("{}: {files}", at.join(" "))).collect()
}

/// Sets of writes that a loss of power at the end of `log` may keep: all up to the last flush, and any of the others.
fn losses(log: &[Event], rng: &mut Rng) -> Vec<Vec<usize>> {
    let flushed = log.iter().rposition(|event| matches!(event, Event::Flush)).unwrap_or(0);
    // A commit needs all of its blocks, which one chance for both data and metadata would rarely keep.
    let drawn = (0..DRAWS).map(|draw| (0.5, [1.0, 0.0, 1.0, 0.7][draw % 4]));
    let loss = |(data, metadata)| {
        let keeps = |&at: &usize| match &log[at] {
            Event::Write(_, block) => at < flushed || rng.f64() < if is_data(block) { data } else { metadata },
            Event::Flush => false,
        };
        (0..log.len()).filter(keeps).collect()
    };
    [(0.0, 0.0), (1.0, 1.0)].into_iter().chain(drawn).map(loss).collect()
}

fn image(log: &[Event], kept: &[usize]) -> Image {
    let mut image = Image::new();
    for &at in kept {
        if let Event::Write(offset, block) = &log[at] {
            image.insert(*offset, block.clone());
        }
    }
    image
}
