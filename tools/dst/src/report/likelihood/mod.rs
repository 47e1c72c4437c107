//! The chart of `dst explain --likelihood`, which shows when a failure became inevitable. For each sampled moment, a
//! bar gives the share of runs that still fail if they are reseeded then. The faults are listed between the bars.

pub(crate) mod svg;

use seedbed::{Failure, Stamp, Stream, Time};

use crate::analysis::likelihood::Sample;
use crate::base::command_line::CommandLine;
use crate::base::lines::Lines;
use crate::base::text::{self, one_line};

/// How wide a bar is if all runs fail.
const WIDTH: u64 = 40;

/// The data of a chart.
pub(crate) struct Chart<'a> {
    /// The samples, in order of time.
    pub samples: Vec<Sample>,
    /// The number of runs per sample.
    pub tries: u64,
    /// The failure of the original run.
    pub failure: &'a Failure,
    /// The faults of the original run, as its report lists them.
    pub faults: &'a [String],
    /// The reseeded stream, or `None` for all.
    pub only: Option<Stream>,
    /// The command that repeats the original run.
    pub replay: CommandLine,
}

impl Chart<'_> {
    /// The chart for a terminal.
    pub(crate) fn text(&self) -> Lines {
        let signature = &self.failure.signature;
        let what = self.only.map_or("all draws".to_owned(), |only| format!("only the draws of the {only}"));
        let mut text = format!("Runs that fail with `{signature}`, when {what} are reseeded at each time\n\n");
        let mut faults = self.faults.iter().peekable();
        for sample in &self.samples {
            while let Some(fault) = faults.next_if(|fault| fault_time(fault) <= sample.at_ns) {
                text += &format!("{:>16}  {}\n", "", one_line(text::WIDTH, fault.trim_start()));
            }
            text += &self.bar(sample);
        }
        for fault in faults.filter(|fault| fault_time(fault) <= self.failure.at_ns) {
            text += &format!("{:>16}  {}\n", "", one_line(text::WIDTH, fault.trim_start()));
        }
        text += &format!("{:>14}  the failure\n\n", Stamp(self.failure.at_ns).to_string());
        Lines::from(text) + self.conclusion()
    }

    fn bar(&self, sample: &Sample) -> String {
        let length = (sample.failed * WIDTH / self.tries) as usize;
        let at = Stamp(sample.at_ns).to_string();
        format!("{at:>14}  {:<width$}  {}/{}\n", "#".repeat(length), sample.failed, self.tries, width = WIDTH as usize)
    }

    /// The time at which the failure became inevitable, and the latest run that avoids the failure.
    pub(crate) fn conclusion(&self) -> Lines {
        let first_pass =
            self.samples.iter().enumerate().rev().find_map(|(index, sample)| Some((index, sample, sample.first_pass?)));
        let Some((index, sample, number)) = first_pass else {
            return match self.only {
                None => "All runs fail: the scenario causes the failure regardless of the draws.\n".into(),
                Some(only) => format!("All runs fail: the draws of the {only} do not matter.\n").into(),
            };
        };
        let from = match self.samples.get(index + 1) {
            Some(next) => format!("From {} on all runs fail.", Stamp(next.at_ns)),
            None => "The failure is avoidable until the last of these times.".to_owned(),
        };
        let at = Time::from_nanos(sample.at_ns);
        let replay = self.replay.clone().flag("--reseed-at", format!("{at}:{number}")).flags("--only", self.only);
        let until = Stamp(sample.at_ns);
        Lines::from(format!("{from} This run is the same until {until} and avoids the failure:\n  ")) + replay + "\n"
    }
}

/// The time of a fault, parsed from its line in a report: `1.842665986s crashes: crash server-1`.
pub(crate) fn fault_time(fault: &str) -> u64 {
    fault.split_whitespace().next().and_then(|time| parse(time.trim_end_matches('s'))).unwrap_or(0)
}

fn parse(time: &str) -> Option<u64> {
    let (seconds, nanos) = time.split_once('.')?;
    Some(seconds.parse::<u64>().ok()? * 1_000_000_000 + nanos.parse::<u64>().ok()?)
}
