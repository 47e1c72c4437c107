//! The chart in the page of `explain`: the failure rate over the time of reseeding, with the faults on the axis.

use seedbed::Stamp;

use super::{Chart, fault_time};
use crate::base::text::short;
use crate::report::markup::escaped;

/// The edges of the plot, in pixels.
const LEFT: f64 = 48.0;
const RIGHT: f64 = 720.0;
const TOP: f64 = 10.0;
const BOTTOM: f64 = 120.0;

/// Renders the chart and its conclusion. A click on an element with `data-at` moves the timeline to that time.
pub(crate) fn html(chart: &Chart<'_>) -> String {
    let end = chart.failure.at_ns.max(1);
    let x = |at_ns: u64| (LEFT + (RIGHT - LEFT) * at_ns as f64 / end as f64).round();
    let y = |part: u64, whole: u64| (BOTTOM - (BOTTOM - TOP) * part as f64 / whole as f64).round();
    let mut svg = String::new();
    for percent in [0, 50, 100] {
        let y = y(percent, 100);
        svg += &format!(r#"<path class="grid" d="M{LEFT} {y}H{RIGHT}"/><text x="20" y="{y}" dy="4">{percent}%</text>"#);
    }
    for at_ns in (0..=4).map(|quarter| end / 4 * quarter) {
        svg += &format!(r#"<text x="{}" y="{BOTTOM}" dy="26">{}</text>"#, x(at_ns), short(at_ns));
    }
    for fault in chart.faults.iter().filter(|fault| fault_time(fault) <= end) {
        let at_ns = fault_time(fault);
        let title = escaped(fault);
        let shape = format!("M{} {BOTTOM}m0 4l5 9h-10z", x(at_ns));
        svg += &format!(r#"<path class="fault" data-at="{at_ns}" d="{shape}"><title>{title}</title></path>"#);
    }
    let mut points = String::new();
    let mut dots = String::new();
    for sample in &chart.samples {
        let at_ns = sample.at_ns;
        let x = x(sample.at_ns);
        let y = y(sample.failed, chart.tries);
        let title = format!("reseeded at {}: {} of {} runs fail", Stamp(at_ns), sample.failed, chart.tries);
        points += &format!("{x},{y} ");
        dots += &format!(r#"<circle data-at="{at_ns}" cx="{x}" cy="{y}" r="3.5"><title>{title}</title></circle>"#);
    }
    svg += &format!(r#"<path class="failure" d="M{RIGHT} 0V{BOTTOM}"/><polyline points="{points}"/>{dots}"#);
    format!(
        "<div class=\"likelihood\"><svg viewBox=\"0 0 {} {}\">{svg}</svg><div><p>The share of runs that still fail when \
         all draws after a time are reseeded. Triangles are faults, and the red line is the failure.</p><pre>{}</pre></div></div>",
        RIGHT + 24.0,
        BOTTOM + 32.0,
        escaped(chart.conclusion().as_str())
    )
}
