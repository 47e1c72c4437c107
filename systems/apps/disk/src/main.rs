//! The threaded server with six ways to keep its state. The first argument names one, and `--bug` switches its bug on.
//!
//! The state of all keys is one short text, which each request loads from the disk.

mod abort;
mod dsync;
mod eviction;
mod full;
mod moves;
mod record;
mod truncation;

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;

/// A text that survives a power loss. It is empty at first.
trait Storage: Send {
    fn load(&mut self) -> io::Result<String>;

    /// Replaces the text durably. After an error it is the old or the new one.
    fn save(&mut self, text: &str) -> io::Result<()>;
}

fn main() -> io::Result<()> {
    let bug = store::has_flag("--bug");
    let storage: Box<dyn Storage> = match std::env::args().nth(1).unwrap_or_default().as_str() {
        "truncation" => Box::new(truncation::Log::open(bug)?),
        "eviction" => Box::new(eviction::Slots::open(bug)?),
        "full" => Box::new(full::Preallocated::open(bug)?),
        "abort" => Box::new(abort::Replaced { bug }),
        "dsync" => Box::new(dsync::Shadowed::open(bug)?),
        "moves" => Box::new(moves::Drafts::open(bug)?),
        other => return Err(io::Error::other(format!("expected the name of a module, found {other:?}"))),
    };
    let storage = Mutex::new(storage);
    threads::serve(|request| answer(&mut **storage.lock().unwrap(), request).unwrap_or_else(|e| format!("unknown {e}")))
}

fn answer(storage: &mut dyn Storage, request: &str) -> io::Result<String> {
    let text = storage.load()?;
    let mut values: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once(' ')).collect();
    let (reply, write) = store::execute(request, |key| values.get(key).copied().unwrap_or_default().to_owned());
    if let Some((key, value)) = &write {
        values.insert(key, value);
        storage.save(&values.iter().map(|(key, value)| format!("{key} {value}\n")).collect::<String>())?;
    }
    Ok(reply)
}
