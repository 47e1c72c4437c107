//! The name of a run, `SEED@DIGEST`. A seed alone gives another run whenever the code or a file of the host changes.

use std::fmt::{self, Display};
use std::str::FromStr;

use seedbed::Report;
use seedbed::scenario::Replay;
use twox_hash::XxHash3_128;

/// The number of hexadecimal digits of a digest that a name has at least.
pub(super) const DIGITS: usize = 8;

/// A seed, and perhaps the beginning of the digest that its run must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunName {
    pub seed: u64,
    pub digest: Option<String>,
}

impl RunName {
    /// The name under which a run is reported.
    pub(crate) fn of(report: &Report) -> RunName {
        RunName { seed: report.seed, digest: digest(report).map(|digest| digest[..DIGITS].to_owned()) }
    }
}

impl FromStr for RunName {
    type Err = String;

    fn from_str(text: &str) -> Result<RunName, String> {
        let expected = "expected a seed such as 17, or a run as a sweep prints it, such as 17@9bdcc9fe";
        let mut parts = text.splitn(2, '@');
        let seed = parts.next().and_then(|seed| seed.parse().ok()).ok_or(expected)?;
        let digest = parts.next();
        let is_digest =
            |digest: &str| (DIGITS..=32).contains(&digest.len()) && digest.chars().all(|c| c.is_ascii_hexdigit());
        if !digest.is_none_or(is_digest) {
            return Err(expected.to_owned());
        }
        Ok(RunName { seed, digest: digest.map(str::to_ascii_lowercase) })
    }
}

impl Display for RunName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.digest {
            Some(digest) => write!(f, "{}@{digest}", self.seed),
            None => write!(f, "{}", self.seed),
        }
    }
}

/// The digest of a run. For one that has ended its process, the hash of its failure and of the files that it has read
/// stands in. One that has reached a limit has none, since it may end anywhere.
pub(crate) fn digest(report: &Report) -> Option<String> {
    if !report.digest.is_empty() {
        return Some(report.digest.clone());
    }
    let failure = report.violations().chain(&report.known).find(|failure| !failure.kind.is_limit())?;
    let mut text = format!("{} {}", report.system, failure.signature);
    text.extend(report.programs.files.contents().map(|(_, hash)| hash.as_str()));
    Some(format!("{:032x}", XxHash3_128::oneshot(text.as_bytes())))
}

/// The digest that a saved run records. A frozen run lacks the draws of its original, so it records the world digest.
pub(crate) fn recorded(replay: &Replay) -> Option<&str> {
    replay.digest.as_deref().or(replay.frozen.as_deref())
}

/// If a run is not the one that a table records, returns what it has in place of the [recorded] digest.
pub(crate) fn differing_digest(replay: &Replay, report: &Report) -> Option<String> {
    let expected = recorded(replay)?;
    let found =
        if replay.digest.is_none() && !report.world.is_empty() { report.world.clone() } else { digest(report)? };
    let is_same = expected.len() >= DIGITS && found.starts_with(expected);
    (!is_same).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_seed_with_at_least_eight_digits_of_a_digest() {
        for valid in ["17", "17@9bdcc9fe", "0@9bdcc9fe00"] {
            assert_eq!(valid.parse::<RunName>().unwrap().to_string(), valid);
        }
        for invalid in ["", "17@", "@9bdcc9fe", "17@9bdc", "17@9bdcc9fx", "-1"] {
            assert!(invalid.parse::<RunName>().is_err(), "{invalid}");
        }
    }
}
