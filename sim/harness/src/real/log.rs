//! Log lines on standard error, each labelled with the node that wrote it.

use std::fmt;

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

struct Labelled(String);

impl<S, N> FormatEvent<S, N> for Labelled
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        SystemTime.format_time(&mut writer)?;
        write!(writer, " {:>5} {}: ", event.metadata().level(), self.0)?;
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

/// Installs the subscriber of this process.
pub(super) fn init(label: &str, is_verbose: bool) {
    let level = if is_verbose { Level::DEBUG } else { Level::INFO };
    let format = Labelled(label.to_owned());
    // By default, the subscriber panics if standard error is closed or full. That must not end a node.
    let subscriber = tracing_subscriber::fmt().log_internal_errors(false);
    subscriber.with_max_level(level).with_writer(std::io::stderr).event_format(format).init();
}
