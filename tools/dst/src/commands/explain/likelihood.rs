//! `dst explain --likelihood`: estimates when a failure became inevitable.
//!
//! The run is repeated up to several points in time, and continued from each with other random draws. The chart shows
//! how many of these continuations still fail.

use anyhow::Result;
use clap::Args;
use seedbed::{Failure, Report, Stream};
use serde_json::json;

use super::ExplainArgs;
use crate::analysis::failing;
use crate::analysis::likelihood::{Sample, Search, TRIES};
use crate::base::exit::Exit;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags::stream;
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::recording::Recording;
use crate::report::likelihood::{Chart, svg};

/// `--likelihood` and its settings.
#[derive(Debug, Args)]
#[command(next_help_heading = "Likelihood")]
pub(super) struct LikelihoodArgs {
    /// Estimate when the failure became inevitable, by reseeding the run at several moments. Adds a chart to the HTML
    /// page
    #[arg(id = "likelihood", long = "likelihood")]
    pub is_wanted: bool,
    /// Reseed only this random stream (unstable)
    #[arg(long, value_name = "STREAM", requires = "likelihood", value_parser = stream())]
    only: Option<Stream>,
    /// The number of reseeded runs per moment (unstable)
    #[arg(long, value_name = "N", requires = "likelihood", default_value_t = TRIES)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    tries: u16,
}

impl LikelihoodArgs {
    /// Measures the chart of a run, given its report and its failure.
    fn chart<'a>(
        &self,
        origin: &Origin<'_>,
        report: &'a Report,
        failure: &'a Failure,
        batch: &Batch,
    ) -> Result<Chart<'a>> {
        let seed = report.seed;
        let only = self.only;
        let tries = self.tries.into();
        let samples = Search { subject: &origin.subject, seed, failure, only, tries }.measure(batch)?;
        Ok(Chart { samples, tries, failure, faults: &report.faults, only, replay: origin.command("replay") })
    }
}

/// Measures the chart, and prints it as text or as JSON.
///
/// # Errors
///
/// If the input names no run that fails, or a run cannot be made.
pub(super) fn print(args: &ExplainArgs, registry: &Registry<'_>, console: &Console, batch: &Batch) -> Result<Exit> {
    let origin = Origin::resolve(&args.run, registry, console)?;
    let failing = origin.failing(batch, console)?;
    let chart = args.likelihood.chart(&origin, &failing.report, &failing.failure, batch)?;
    if args.json {
        console.json(&to_json(&chart))?;
    } else {
        console.print(chart.text())?;
    }
    Ok(origin.exit())
}

/// Measures the chart, and draws it for the HTML page.
///
/// # Errors
///
/// If the run does not fail, or a run cannot be made.
pub(super) fn html(settings: &LikelihoodArgs, origin: &Origin<'_>, run: &Recording, batch: &Batch) -> Result<String> {
    let failure = failing::failure(&origin.subject.task(), run.report.seed, &run.report)?;
    let chart = settings.chart(origin, &run.report, &failure, batch)?;
    Ok(svg::html(&chart))
}

fn to_json(chart: &Chart<'_>) -> serde_json::Value {
    let moment =
        |sample: &Sample| json!({ "at_ns": sample.at_ns, "failed": sample.failed, "spared": sample.first_pass });
    json!({
        "type": "likelihood",
        "signature": chart.failure.signature,
        "identity": chart.failure.identity,
        "at_ns": chart.failure.at_ns,
        "only": chart.only.map(Stream::name),
        "tries": chart.tries,
        "moments": chart.samples.iter().map(moment).collect::<Vec<_>>(),
        "replay": chart.replay,
    })
}
