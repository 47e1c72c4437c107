//! The chart: a bar for each moment, and between them the faults that struck meanwhile.

use sim::{Stamp, Stream, Time};

use super::Sample;
use crate::origin::FailingRun;
use crate::text::{self, one_line};

/// How wide a bar is if all runs fail.
const WIDTH: u64 = 40;

/// What a terminal shows.
pub struct Chart<'a> {
    /// In order.
    pub moments: &'a [Sample],
    /// How many other draws were tried at each.
    pub tries: u64,
    /// The original run.
    pub failing: &'a FailingRun,
    /// What alone was drawn anew.
    pub only: Option<Stream>,
    /// The command that repeats the original run.
    pub replay: &'a str,
}

impl Chart<'_> {
    /// All of it.
    pub fn text(&self) -> String {
        let signature = &self.failing.failure.signature;
        let what = self.only.map_or("other draws".to_owned(), |only| format!("other draws of the {only} alone"));
        let mut text = format!("Runs that fail with `{signature}`, with {what} from each time on\n\n");
        let mut faults = self.failing.report.faults.iter().peekable();
        for moment in self.moments {
            while let Some(fault) = faults.next_if(|fault| fault_time(fault) <= moment.at_ns) {
                text += &format!("{:>16}  {}\n", "", one_line(text::WIDTH, fault.trim_start()));
            }
            text += &self.bar(moment);
        }
        for fault in faults.filter(|fault| fault_time(fault) <= self.failing.failure.at_ns) {
            text += &format!("{:>16}  {}\n", "", one_line(text::WIDTH, fault.trim_start()));
        }
        text += &format!("{:>14}  the failure\n\n{}", Stamp(self.failing.failure.at_ns).to_string(), self.conclusion());
        text
    }

    fn bar(&self, moment: &Sample) -> String {
        let length = (moment.failed * WIDTH / self.tries) as usize;
        let at = Stamp(moment.at_ns).to_string();
        format!("{at:>14}  {:<width$}  {}/{}\n", "#".repeat(length), moment.failed, self.tries, width = WIDTH as usize)
    }

    /// The time at which the failure became inevitable, and the latest run that avoids the failure.
    fn conclusion(&self) -> String {
        let first_pass =
            self.moments.iter().enumerate().rev().find_map(|(index, moment)| Some((index, moment, moment.first_pass?)));
        let Some((index, moment, number)) = first_pass else {
            return match self.only {
                None => "All runs fail: the scenario alone is enough, whatever is drawn.\n".to_owned(),
                Some(only) => format!("All runs fail: the draws of the {only} do not matter.\n"),
            };
        };
        let from = match self.moments.get(index + 1) {
            Some(next) => format!("From {} on all runs fail.", Stamp(next.at_ns)),
            None => "The failure is avoidable until the last of these times.".to_owned(),
        };
        let at = Time::from_nanos(moment.at_ns);
        let only = self.only.map_or(String::new(), |only| format!(" --only {only}"));
        format!(
            "{from} This run is the same until {} and avoids the failure:\n  {} --reseed-at {at}:{number}{only}\n",
            Stamp(moment.at_ns),
            self.replay
        )
    }
}

/// When a fault of a report struck: `1.842665986s crashes: crash server-1`.
fn fault_time(fault: &str) -> u64 {
    fault.split_whitespace().next().and_then(|time| parse(time.trim_end_matches('s'))).unwrap_or(0)
}

fn parse(time: &str) -> Option<u64> {
    let (seconds, nanos) = time.split_once('.')?;
    Some(seconds.parse::<u64>().ok()? * 1_000_000_000 + nanos.parse::<u64>().ok()?)
}
