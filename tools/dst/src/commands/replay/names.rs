//! `--named`: selects the records of a trace by the name of their event or message.

use std::collections::BTreeSet;

use anyhow::Result;
use seedbed::scenario::suggest_closest;
use seedbed::system::Description;
use seedbed::trace::{Data, Kind, Record};

use crate::base::exit::BadInput;
use crate::commands::console::Console;

/// The kinds of record that have a name.
pub(super) const KINDS: [Kind; 4] = [Kind::Event, Kind::Send, Kind::Recv, Kind::Drop];

/// The names of a record. As in a trigger, a message `Execute { command: Put }` goes by `Execute` and by `Put`.
pub(super) fn of(record: &Record) -> Vec<&str> {
    let mut names = Vec::from_iter(record.event().map(|event| event.name.as_str()));
    if let Some(message) = record.message().filter(|message| !message.name.is_empty()) {
        names.push(&message.name);
        names.extend(message.data.as_deref().map(variants).unwrap_or_default());
    }
    names
}

/// The enum variants in a value. Lists and maps do not count, so a batch is not named after its entries.
fn variants(data: &Data) -> Vec<&str> {
    let own = match data {
        Data::List(_) | Data::Map(_) | Data::Encoded(_) => return Vec::new(),
        Data::Named(named) if named.is_variant => Some(&*named.name),
        _ => None,
    };
    own.into_iter().chain(data.parts().into_iter().flat_map(|(_, part)| variants(part))).collect()
}

/// Tells the user of each `wanted` name that is not among those `seen` in the whole run.
///
/// # Errors
///
/// If the system does not declare such a name either, so that it is probably misspelt.
pub(super) fn report_absent(
    wanted: &[String],
    seen: &BTreeSet<String>,
    system: &Description,
    console: &Console,
) -> Result<()> {
    let events = system.events.iter().map(|event| event.name.as_str());
    let declared = Vec::from_iter(events.chain(system.messages.iter().copied()));

    for name in wanted.iter().filter(|name| !seen.contains(*name)) {
        let absence = format!("this run has no event or message `{name}`");
        if !declared.contains(&name.as_str()) {
            let known = seen.iter().map(String::as_str).chain(declared);
            return Err(BadInput::error(
                absence,
                suggest_closest(name, "names", known, "--trace shows those of this run"),
            ));
        }
        console.say(format!("note: {absence}\n"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_goes_by_its_variants_outside_of_lists() {
        #[derive(serde::Serialize)]
        enum Message {
            Execute { command: Box<Message>, batch: Vec<Message> },
            Put,
            Get,
        }
        let message = Message::Execute { command: Box::new(Message::Put), batch: vec![Message::Get] };
        assert_eq!(variants(&Data::of(&message)), ["Execute", "Put"]);
    }
}
