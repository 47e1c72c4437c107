//! Log lines on standard error, each labelled with the node that wrote it.
//!
//! A node that retries after a failure, such as a full disk, would repeat its warning many times a second. So each
//! statement that warns may write only a few lines in a minute.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The most warnings that one statement may write in a [`PERIOD`].
const BURST: u64 = 3;
const PERIOD: Duration = Duration::from_secs(60);

/// The warnings of one statement since the start of its present period.
struct Period {
    start: Instant,
    warnings: u64,
}

struct Labelled {
    label: String,
    repeats: Repeats,
    periods: Mutex<HashMap<Identifier, Period>>,
}

/// Whether all of a statement's warnings are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeats {
    Written,
    Limited,
}

impl Labelled {
    /// Counts an event, and returns its number among its statement's warnings in this period, or 0 if it has no limit.
    fn count(&self, event: &Event<'_>) -> u64 {
        if self.repeats == Repeats::Written || *event.metadata().level() != Level::WARN {
            return 0;
        }
        let new_period = || Period { start: Instant::now(), warnings: 0 };
        let mut periods = self.periods.lock().unwrap_or_else(PoisonError::into_inner);
        let period = periods.entry(event.metadata().callsite()).or_insert_with(new_period);
        if period.start.elapsed() >= PERIOD {
            *period = new_period();
        }
        period.warnings += 1;
        period.warnings
    }
}

impl<S, N> FormatEvent<S, N> for Labelled
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let number = self.count(event);
        if number > BURST {
            return Ok(());
        }
        SystemTime.format_time(&mut writer)?;
        write!(writer, " {:>5} {}: ", event.metadata().level(), self.label)?;
        context.format_fields(writer.by_ref(), event)?;
        if number == BURST {
            write!(writer, " (further warnings of this kind are omitted for up to a minute)")?;
        }
        writeln!(writer)
    }
}

/// Installs the subscriber of this process.
pub(super) fn init(label: &str, is_verbose: bool, repeats: Repeats) {
    let level = if is_verbose { Level::DEBUG } else { Level::INFO };
    let format = Labelled { label: label.to_owned(), repeats, periods: Mutex::default() };
    // By default, the subscriber panics if standard error is closed or full. That must not end a node.
    let subscriber = tracing_subscriber::fmt().log_internal_errors(false);
    subscriber.with_max_level(level).with_writer(std::io::stderr).event_format(format).init();
}
