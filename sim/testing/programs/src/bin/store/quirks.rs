//! The switches for defects and legal oddities. Each argument of the server is the name of a quirk, and the code that
//! implements one asks for it by that name. Two variables say when the quirks act:
//!
//! - `FROM` is `start` (the default), `restart` for all starts but the first, or a number of milliseconds after the
//!   start.
//! - With `EVERY=3`, a quirk acts on every third occasion.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};
use std::{env, fs};

struct Start {
    at: Instant,
    is_restart: bool,
}

static START: OnceLock<Start> = OnceLock::new();

pub fn start() {
    START.get_or_init(|| Start { at: Instant::now(), is_restart: fs::File::create_new("/started").is_err() });
}

pub fn uptime() -> Duration {
    START.get().unwrap().at.elapsed()
}

/// Whether a quirk acts on this occasion. The first time that it does, that is printed, so that a test can tell a
/// quirk that was tolerated from one that never happened.
pub fn now(quirk: &str) -> bool {
    static OCCASIONS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());
    if !env::args().any(|arg| arg == quirk) || !has_begun() {
        return false;
    }
    let every = env::var("EVERY").map_or(1, |every| every.parse().unwrap());
    let mut occasions = OCCASIONS.lock().unwrap();
    let count = occasions.entry(quirk.to_owned()).or_default();
    *count += 1;
    if *count == every {
        println!("quirk {quirk}");
    }
    count.is_multiple_of(every)
}

fn has_begun() -> bool {
    match env::var("FROM").as_deref().unwrap_or("start") {
        "start" => true,
        "restart" => START.get().unwrap().is_restart,
        millis => uptime() >= Duration::from_millis(millis.parse().unwrap()),
    }
}

/// True for half of the seeds.
pub fn coin() -> bool {
    RandomState::new().hash_one(0).is_multiple_of(2)
}
