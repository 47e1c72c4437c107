//! The environment variables that control tests.

use std::io::Write;
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::LazyLock;

pub(super) struct Settings {
    seed: Option<u64>,
    seeds: Option<NonZeroU64>,
    /// Whether each run is made twice.
    pub verify: bool,
}

impl Settings {
    /// Ends the process if a variable is invalid. A panic would be repeated by each test, and pass `#[should_panic]`.
    pub(super) fn of_process() -> &'static Settings {
        static SETTINGS: LazyLock<Settings> = LazyLock::new(|| {
            Settings::read().unwrap_or_else(|error| {
                // The test harness would capture `eprintln`, and never show it.
                let _ = writeln!(std::io::stderr(), "\nerror: {error}");
                std::process::exit(2)
            })
        });
        &SETTINGS
    }

    fn read() -> Result<Settings, String> {
        let seed: Option<u64> = variable("DST_SEED", "a seed, such as 17", |_| true)?;
        let fits = |seeds: &NonZeroU64| seed.unwrap_or(0).checked_add(seeds.get() - 1).is_some();
        let seeds =
            variable("DST_SEEDS", "a number of seeds, at least 1, such that the last seed is below 2^64", fits)?;
        let verify = variable("DST_VERIFY", "1 or 0", |value: &u8| *value <= 1)?;
        Ok(Settings { seed, seeds, verify: verify == Some(1) })
    }

    /// Whether the variables ask for one particular run, as the command does that a failure prints.
    pub(super) fn names_one_seed(&self) -> bool {
        self.seed.is_some() && self.seeds.is_none()
    }

    /// The seeds of a test that asks for `own` seeds.
    pub(super) fn seeds(&self, own: NonZeroU64) -> RangeInclusive<u64> {
        let first = self.seed.unwrap_or(0);
        let count = self.seeds.unwrap_or(if self.seed.is_some() { NonZeroU64::MIN } else { own });
        first..=first + (count.get() - 1)
    }
}

fn variable<T: FromStr>(name: &str, expected: &str, is_valid: impl Fn(&T) -> bool) -> Result<Option<T>, String> {
    let Some(text) = std::env::var_os(name).filter(|text| !text.is_empty()) else { return Ok(None) };
    let value = text.to_str().and_then(|text| text.parse().ok()).filter(is_valid);
    value.map(Some).ok_or_else(|| format!("the variable {name} is `{}`, expected {expected}", text.display()))
}
