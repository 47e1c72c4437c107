//! Events from the messages that an engine logs.

/// Reports an [event](crate::event) for each message that begins with one of the texts, down to the level `debug`.
/// Warnings and errors go to standard error. `tracing` logs here too if it has its feature `log`.
///
/// ```
/// storage_shell::events_from_log(&[("Flushed memtable", "flush")]);
/// ```
pub fn events_from_log(events: &'static [(&'static str, &'static str)]) {
    log::set_logger(Box::leak(Box::new(Messages(events)))).expect("there is no other logger");
    log::set_max_level(log::LevelFilter::Debug);
}

struct Messages(&'static [(&'static str, &'static str)]);

impl log::Log for Messages {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        let message = record.args().to_string();
        if let Some((_, event)) = self.0.iter().find(|(text, _)| message.starts_with(text)) {
            crate::event(event);
        } else if record.level() <= log::Level::Warn {
            let line = format!("{}: {message}\n", record.level());
            eprint!("{line}");
        }
    }

    fn flush(&self) {}
}
