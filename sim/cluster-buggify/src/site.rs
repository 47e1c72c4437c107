//! One use of a macro, and its requests to the simulator. `seedbed-programs` defines them.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::OnceLock;

use crate::Value;

/// Without the feature, the optimiser removes all the code below.
const MAY_BE_SIMULATED: bool = cfg!(feature = "simulator");

const DEVICE: &str = "/dev/seedbed";

/// The place of a failpoint or a knob.
pub struct Site {
    name: &'static str,
    /// An answer that holds for the whole run: the number of a knob, or `None` if the site is off.
    settled: OnceLock<Option<u64>>,
}

impl Site {
    /// Panics at compile time if the name is invalid.
    pub const fn new(name: &'static str) -> Site {
        // Such a name needs no escapes in JSON.
        let mut rest = name.as_bytes();
        while let [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_', tail @ ..] = rest {
            rest = tail;
        }
        assert!(rest.is_empty() && !name.is_empty(), "expected a name of ASCII letters, digits, `.`, `-` and `_`");
        Site { name, settled: OnceLock::new() }
    }

    /// The body of `buggify!`.
    #[inline(always)]
    pub fn fires(&self) -> bool {
        MAY_BE_SIMULATED && self.settled.get().is_none() && self.ask_whether_it_fires()
    }

    fn ask_whether_it_fires(&self) -> bool {
        let fires = ask(&format!(r#"{{"failpoint":"{}"}}"#, self.name)).expect("a failpoint cannot be misused");
        if fires.is_none() {
            _ = self.settled.set(None);
        }
        fires == Some(true)
    }

    /// The body of `knob!`.
    #[inline(always)]
    #[track_caller]
    pub fn knob<T: Value>(&self, default: T, range: RangeInclusive<T>) -> T {
        if !MAY_BE_SIMULATED {
            return default;
        }
        let number = match self.settled.get() {
            Some(number) => *number,
            None => self.ask_for_number(range.start().to_number(), range.end().to_number(), T::IS_DURATION),
        };
        number.map_or(default, T::from_number)
    }

    #[track_caller]
    fn ask_for_number(&self, low: u64, high: u64, is_duration: bool) -> Option<u64> {
        let range = format!(r#"{{"low":{low},"high":{high},"is_duration":{is_duration}}}"#);
        match ask(&format!(r#"{{"knob":{{"name":"{}","range":{range}}}}}"#, self.name)) {
            Ok(number) => *self.settled.get_or_init(|| number),
            Err(mistake) => panic!("{mistake}"),
        }
    }
}

/// Sends a request, and returns its reply. That is `None` if the site is off, or if there is no simulator. An error
/// describes a mistake of the caller.
fn ask<T: FromStr>(request: &str) -> Result<Option<T>, String> {
    // The device is closed again, so that the code under test has no more descriptors than in production.
    let Ok(mut device) = File::options().read(true).write(true).open(DEVICE) else { return Ok(None) };
    device.write_all(format!("{request}\n").as_bytes()).expect("the device accepts any line");
    let mut line = String::new();
    BufReader::new(device).read_line(&mut line).expect("the device can be read");
    match line.trim_end() {
        "null" => Ok(None),
        reply => reply.parse().map(Some).map_err(|_| reply.to_owned()),
    }
}
