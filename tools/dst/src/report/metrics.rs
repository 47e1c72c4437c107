//! The metrics of a system as lines of text.

use check::sort;

use crate::analysis::metrics::{Balance, Consistency, Figures, Percentiles, Recovered};
use crate::base::text::{count, short};

impl<T> Percentiles<T> {
    /// The four percentiles as text, or `-` for each if there are no samples.
    fn cells(&self, text: impl Fn(&T) -> String) -> [String; 4] {
        if self.count == 0 {
            return unmeasured();
        }
        [&self.p50, &self.p90, &self.p99, &self.max].map(text)
    }
}

/// The heads of the columns of a [`Line`]'s percentiles.
pub(crate) const COLUMNS: [&str; 4] = ["p50", "p90", "p99", "max"];

/// One metric as text.
pub(crate) struct Line {
    /// The name of the metric.
    pub name: String,
    /// The percentiles.
    pub cells: [String; 4],
    /// The number of samples, and remarks.
    pub of: String,
}

/// The number of fault kinds shown: the kinds with the longest recovery.
const SLOWEST: usize = 3;

/// The unit of work of a system that declares none.
const DEFAULT_WORK: &str = "messages";

/// One of the three metrics that a sweep's summary shows for each system.
#[derive(Clone, Copy)]
pub(crate) enum Headline {
    Consistency,
    Recovery,
    Balance,
}

impl Headline {
    pub(crate) const ALL: [Headline; 3] = [Headline::Consistency, Headline::Recovery, Headline::Balance];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Headline::Consistency => "consistency",
            Headline::Recovery => "recovery",
            Headline::Balance => "balance",
        }
    }

    /// The cells of the [`COLUMNS`], which are `-` if nothing was measured.
    pub(crate) fn cells(self, figures: &Figures) -> [String; 4] {
        let line = match self {
            Headline::Consistency => figures.consistency_line(),
            Headline::Recovery => Some(recovered("recovery", "run", &figures.recovery_of_all)),
            Headline::Balance => figures.balance_lines().map(|[max_over_mean, _]| max_over_mean),
        };
        line.map_or_else(unmeasured, |line| line.cells)
    }

    /// The worst value, or 0 if nothing was measured. It serves only to compare scenarios.
    pub(crate) fn maximum(self, figures: &Figures) -> f64 {
        match self {
            Headline::Consistency => figures.consistency.as_ref().map_or(0.0, |it| it.latency_ns.max as f64),
            Headline::Recovery => figures.recovery_of_all.time_ns.max as f64,
            Headline::Balance => figures.balance.as_ref().map_or(0.0, |it| it.max_over_mean.max),
        }
    }
}

/// Formats a time. That of a span which has not ended is only a lower bound.
pub(super) fn time(ns: u64, is_open: bool) -> String {
    match ns {
        0 => "0s".to_owned(),
        _ if is_open => format!("≥{}", short(ns)),
        _ => short(ns),
    }
}

/// Formats the percentiles of spans, of which some are `open`. A percentile is marked if these could have caused it:
/// they are old enough, and numerous enough.
fn time_cells(times: &Percentiles<u64>, open: u64, oldest_open_ns: u64) -> [String; 4] {
    if times.count == 0 {
        return unmeasured();
    }
    [(times.p50, 50), (times.p90, 10), (times.p99, 1), (times.max, 0)].map(|(ns, percent_above)| {
        // A percentile may exceed an exact age by one percent.
        let are_old = oldest_open_ns >= ns - ns / 100;
        time(ns, are_old && open * 100 > times.count * percent_above)
    })
}

fn unmeasured() -> [String; 4] {
    ["-"; 4].map(str::to_owned)
}

impl Figures {
    /// Whether the system declares a metric. Recovery time and the balance of messages are measured in any case.
    pub(crate) fn are_declared(&self) -> bool {
        let declares_work = self.balance.as_ref().is_some_and(|balance| balance.work != DEFAULT_WORK);
        self.consistency.is_some() || declares_work || !self.periods.is_empty() || !self.shares.is_empty()
    }

    /// A line for each measured metric.
    pub(crate) fn lines(&self) -> Vec<Line> {
        let mut lines: Vec<Line> = self.consistency_line().into_iter().collect();
        if !self.recovery.is_empty() {
            let mut line = recovered("recovery", "run", &self.recovery_of_all);
            let measured = self.recovery.iter().filter(|(_, recovered)| recovered.time_ns.p99 > 0);
            let mut kinds: Vec<(&String, u64)> =
                measured.map(|(kind, recovered)| (kind, recovered.time_ns.p99)).collect();
            sort::by_key(&mut kinds, |(_, p99)| std::cmp::Reverse(*p99));
            if kinds.len() > 1 {
                let slowest = kinds.iter().take(SLOWEST).map(|(kind, p99)| format!("{kind} {}", short(*p99)));
                line.of += &format!("; p99 of {}", slowest.collect::<Vec<_>>().join(", "));
            }
            lines.push(line);
        }
        lines.extend(self.period_lines());
        if let Some([mut spread, variation]) = self.balance_lines() {
            let [_, _, p99, _] = variation.cells;
            spread.of += &format!("; variation p99 {p99}");
            lines.push(spread);
        }
        lines.extend(self.share_lines());
        lines
    }

    /// As [`Figures::lines`], with a line for each kind of fault.
    pub(crate) fn all_lines(&self) -> Vec<Line> {
        let mut lines: Vec<Line> = self.consistency_line().into_iter().collect();
        if !self.recovery.is_empty() {
            lines.push(recovered("recovery", "run", &self.recovery_of_all));
        }
        lines.extend(self.recovery.iter().map(|(kind, of)| recovered(&format!("recovery from {kind}"), "run", of)));
        lines.extend(self.period_lines());
        lines.extend(self.balance_lines().into_iter().flatten());
        lines.extend(self.share_lines());
        lines
    }

    fn period_lines(&self) -> impl Iterator<Item = Line> {
        let measured = self.periods.iter().filter(|(_, periods)| periods.time_ns.count > 0);
        measured.map(|(name, periods)| recovered(name, "period", periods))
    }

    fn share_lines(&self) -> impl Iterator<Item = Line> {
        let of = |share: &Percentiles<f64>| format!("{}; a share", count(share.count, "run"));
        self.shares.iter().map(move |(name, share)| line(name, share.cells(|value| format!("{value:.2}")), of(share)))
    }

    fn consistency_line(&self) -> Option<Line> {
        let Consistency { latency_ns, never_visible, oldest_open_ns } = self.consistency.as_ref()?;
        let mut of = count(latency_ns.count, "operation");
        if *never_visible > 0 {
            of += &format!(", {never_visible} never visible");
        }
        Some(line("consistency", time_cells(latency_ns, *never_visible, *oldest_open_ns), of))
    }

    fn balance_lines(&self) -> Option<[Line; 2]> {
        let Balance { work, max_over_mean, variation } = self.balance.as_ref()?;
        let cells = |ratio: &Percentiles<f64>| ratio.cells(|value| format!("{value:.2}"));
        let of = format!("{}; work is {work}", count(max_over_mean.count, "run"));
        Some([line("max/mean", cells(max_over_mean), of), line("variation", cells(variation), String::new())])
    }
}

fn recovered(name: &str, noun: &str, Recovered { time_ns, unrecovered, oldest_open_ns }: &Recovered) -> Line {
    let mut of = count(time_ns.count, noun);
    if *unrecovered > 0 {
        of += &format!(", {unrecovered} not seen to end");
    }
    line(name, time_cells(time_ns, *unrecovered, *oldest_open_ns), of)
}

fn line(name: &str, cells: [String; 4], of: String) -> Line {
    Line { name: name.to_owned(), cells, of }
}

/// Lines in columns, each group under its title, if it has one.
pub(crate) fn table<'a>(groups: impl IntoIterator<Item = (&'a str, Vec<Line>)>) -> String {
    let mut text = String::new();
    for (title, lines) in groups {
        if !title.is_empty() && !lines.is_empty() {
            text += &format!("  {title}\n");
        }
        let indent = if title.is_empty() { 2 } else { 4 };
        for Line { name, cells: [p50, p90, p99, max], of } in lines {
            let name = format!("{:indent$}{name}", "");
            let row = format!("{name:<16}{p50:>8}{p90:>9}{p99:>9}{max:>9}  {of}");
            text += &format!("{}\n", row.trim_end());
        }
    }
    text
}

/// The heads of the columns of a [`table`], after its title.
pub(crate) fn head(title: &str) -> String {
    let [p50, p90, p99, max] = COLUMNS;
    format!("{title:<16}{p50:>8}{p90:>9}{p99:>9}{max:>9}")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use seedbed::metric::{Durations, Histogram, Metrics};

    use super::*;

    fn histogram(values: impl IntoIterator<Item = u64>) -> Histogram {
        let mut histogram = Histogram::default();
        values.into_iter().for_each(|value| histogram.record(value));
        histogram
    }

    fn durations(time_ns: Histogram, open: u64, oldest_open_ns: u64) -> Durations {
        let mut durations = Durations::default();
        durations.time_ns = time_ns;
        durations.open = open;
        durations.oldest_open_ns = oldest_open_ns;
        durations
    }

    fn metrics() -> Metrics {
        let closed = |ns| durations(histogram([ns]), 0, 0);
        let crash = durations(histogram([70_000_000]), 1, 70_000_000);
        let mut balance = seedbed::metric::Balance::default();
        balance.work = "messages".to_owned();
        balance.max_over_mean = histogram([1_500_000]);
        balance.variation = histogram([0]);

        let mut metrics = Metrics::default();
        metrics.consistency = Some(durations(histogram((1..=100).map(|ms| ms * 1_000_000)), 2, 2_000_000));
        metrics.outage = closed(2_500);
        metrics.outage.add(&crash);
        metrics.recovery = BTreeMap::from([("crash".to_owned(), crash), ("pause".to_owned(), closed(2_500))]);
        metrics.periods =
            BTreeMap::from([("move".to_owned(), closed(9_000)), ("unused".to_owned(), Durations::default())]);
        metrics.balance = Some(balance);
        metrics.shares = BTreeMap::from([("locality".to_owned(), histogram([750_000]))]);
        metrics
    }

    #[test]
    fn a_reader_gets_a_few_lines() {
        let figures = Figures::from(&metrics());
        insta::assert_snapshot!(format!("{}\n{}", head("metrics"), table([("kv", figures.lines())])));
        assert_eq!(Headline::ALL.map(|metric| metric.cells(&figures)[3].clone()), ["100ms", "≥70.0ms", "1.50"]);
        assert!(figures.are_declared());
        let names: Vec<String> = figures.all_lines().into_iter().map(|line| line.name).collect();
        let expected = [
            "consistency",
            "recovery",
            "recovery from crash",
            "recovery from pause",
            "move",
            "max/mean",
            "variation",
            "locality",
        ];
        assert_eq!(names, expected);
    }

    #[test]
    fn only_the_percentiles_that_open_spans_reach_are_lower_bounds() {
        let durations = durations(histogram(1..=100), 5, 100);
        assert_eq!(recovered("", "run", &(&durations).into()).cells, ["50ns", "90ns", "≥99ns", "≥100ns"]);
    }

    #[test]
    fn what_was_not_measured_has_no_line() {
        let figures = Figures::from(&Metrics::default());
        assert_eq!(Headline::ALL.map(|metric| metric.cells(&figures)), [["-"; 4]; 3]);
        assert!(!figures.are_declared());
        assert!(figures.lines().is_empty() && figures.all_lines().is_empty());
        assert_eq!(table([("kv", figures.lines())]), "");
    }

    #[test]
    fn a_machine_gets_numbers() {
        let json = serde_json::to_value(Figures::from(&metrics())).unwrap();
        assert_eq!(json["consistency"]["latency_ns"]["count"], 100);
        assert_eq!(json["consistency"]["never_visible"], 2);
        assert_eq!(json["recovery"]["crash"]["time_ns"]["max"], 70_000_000);
        assert_eq!(json["recovery"]["crash"]["unrecovered"], 1);
        assert_eq!(json["recovery_of_all"]["time_ns"]["count"], 2);
        assert_eq!(json["balance"]["max_over_mean"]["p50"], 1.5);
        assert_eq!(json["shares"]["locality"]["p50"], 0.75);
    }
}
