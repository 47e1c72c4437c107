//! Charts over commits, as inline SVG. A commit is one unit wide, and the page stretches each chart to its place.

use check::sort;

use super::words;
use crate::report::markup::escaped;
use crate::sweep::trends::bugs::Mark;
use crate::sweep::trends::commits::Commit;

/// The height of a plot, in its own units.
const HEIGHT: f64 = 100.0;

/// A line with at most this many values has a dot for each, and a strip has a separate block for each.
const MAX_DOTS: usize = 40;

/// A value for each commit, if it has one.
pub(super) struct Series {
    pub values: Vec<Option<f64>>,
    /// The value at the bottom of the plot.
    pub floor: f64,
    pub text: fn(f64) -> String,
}

impl Series {
    /// The values with the indices of their commits.
    fn points(&self) -> impl DoubleEndedIterator<Item = (usize, f64)> {
        self.values.iter().enumerate().filter_map(|(at, value)| Some((at, (*value)?)))
    }

    /// The latest value as text.
    pub(super) fn last(&self) -> Option<String> {
        self.points().next_back().map(|(_, value)| (self.text)(value))
    }

    /// A round value for the top of the plot.
    fn ceiling(&self) -> f64 {
        let range = self.points().map(|(_, value)| value - self.floor).fold(0.0, f64::max);
        let range = if range > 0.0 { range } else { 1.0 };
        let power = 10_f64.powf(range.log10().floor());
        let steps = [1.0, 1.5, 2.0, 3.0, 4.0, 6.0, 8.0].map(|step| step * power);
        self.floor + steps.into_iter().find(|step| *step >= range).unwrap_or(10.0 * power)
    }

    /// The function from a value to its y coordinate, which grows downwards and is rounded to one decimal place.
    fn scale(&self) -> impl Fn(f64) -> f64 {
        let floor = self.floor;
        let ceiling = self.ceiling();
        move |value| (HEIGHT * (ceiling - value) / (ceiling - floor) * 10.0).round() / 10.0
    }

    /// The plot with its axis.
    fn framed(&self, shapes: &str) -> String {
        let width = self.values.len();
        let [top, bottom] = [self.ceiling(), self.floor].map(self.text);
        let grid = format!(r#"<path class="grid" d="M0 0H{width}M0 {HEIGHT}H{width}"/>"#);
        let plot = svg(width, HEIGHT, &(grid + shapes));
        format!(r#"<div class="plot"><div class="y"><span>{top}</span><span>{bottom}</span></div>{plot}</div>"#)
    }

    fn title(&self, commit: &Commit, value: f64) -> String {
        format!("{}, {}: {}", words::commit(&commit.id), words::day(commit.id.time), (self.text)(value))
    }

    /// Draws a line chart. If it has more than [`MAX_DOTS`] values, only the least, the greatest and the last get a
    /// dot.
    pub(super) fn line(&self, commits: &[Commit]) -> String {
        let y = self.scale();
        let mut points: Vec<_> = self.points().collect();
        let line: String = points.iter().map(|(at, value)| format!("{at}.5,{} ", y(*value))).collect();
        let (Some((from, _)), Some((to, _))) = (points.first(), points.last()) else { return self.framed("") };
        let area = format!(r#"<polygon points="{line}{to}.5,{HEIGHT} {from}.5,{HEIGHT}"/>"#);
        let mut shapes = format!(r#"{area}<polyline points="{}"/>"#, line.trim_end());
        if points.len() > MAX_DOTS {
            let last = points[points.len() - 1];
            sort::by(&mut points, |(_, a), (_, b)| a.total_cmp(b));
            points = vec![points[0], points[points.len() - 1], last];
        }
        for (at, value) in points {
            let title = self.title(&commits[at], value);
            shapes += &format!(r#"<path class="dot" d="M{at}.5 {}h0"><title>{title}</title></path>"#, y(value));
        }
        self.framed(&shapes)
    }

    /// Draws a bar chart. A commit is highlighted if one of its sweeps has a [flaw](words::flaws).
    pub(super) fn bars(&self, commits: &[Commit]) -> String {
        let y = self.scale();
        let mut shapes = String::new();
        // The chart is stretched to a fixed width, so bars are narrowed if there are few. Many bars have no gaps.
        let width = if commits.len() > 120 { 1.0 } else { (commits.len() as f64 / 16.0).min(0.75) };
        for (at, value) in self.points() {
            let sweeps = &commits[at].sweeps;
            let flaws: Vec<String> = sweeps.iter().flat_map(words::flaws).collect();
            let class = if sweeps.iter().any(|sweep| sweep.missed_canaries().next().is_some()) {
                "missed"
            } else if flaws.is_empty() {
                "whole"
            } else {
                "partial"
            };
            let title = escaped(&[vec![self.title(&commits[at], value)], flaws].concat().join("; "));
            let x = at as f64 + (1.0 - width) / 2.0;
            // Even the bar of a tiny value stays visible.
            let top = y(value).min(HEIGHT - 2.0);
            let shape = format!("M{x} {top}h{width}V{HEIGHT}H{x}z");
            shapes += &format!(r#"<path class="{class}" d="{shape}"><title>{title}</title></path>"#);
        }
        self.framed(&shapes)
    }
}

/// Draws a strip that shows, for each commit, whether a bug was seen, not seen, or not tested.
pub(super) fn strip(marks: &[Mark], commits: &[Commit]) -> String {
    let is_few = marks.len() <= MAX_DOTS;
    let mut at = 0;
    let mut shapes = String::new();
    // If there are many commits, neighbours with the same mark share a block.
    for run in marks.chunk_by(|a, b| a == b && !is_few) {
        let (class, what) = match run[0] {
            Mark::Seen => ("seen", "seen"),
            Mark::NotSeen => ("unseen", "not seen"),
            Mark::Untested => ("untested", "not tested"),
        };
        let mut names = [at, at + run.len() - 1].map(|at| words::commit(&commits[at].id)).to_vec();
        names.dedup();
        let gap = if is_few { (marks.len() - 1) as f64 / 200.0 } else { 0.0 };
        let shape = format!("M{at} 0h{}v1H{at}z", run.len() as f64 - gap);
        let names = names.join(" to ");
        shapes += &format!(r#"<path class="{class}" d="{shape}"><title>{names}: {what}</title></path>"#);
        at += run.len();
    }
    format!(r#"<span class="strip">{}</span>"#, svg(marks.len(), 1.0, &shapes))
}

fn svg(width: usize, height: f64, shapes: &str) -> String {
    format!(r#"<svg viewBox="0 0 {width} {height}" preserveAspectRatio="none">{shapes}</svg>"#)
}
