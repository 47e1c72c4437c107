//! The name of a run, `SEED@DIGEST`. A seed alone gives another run whenever the code or a file of the host changes.

use std::fmt::{self, Display};
use std::str::FromStr;

use seedbed::Report;
use seedbed::scenario::Replay;
use twox_hash::XxHash3_128;

/// The number of hexadecimal digits of a digest that a name has at least.
pub(super) const DIGITS: usize = 8;
/// The number of hexadecimal digits of a whole digest, which has 128 bits.
const MAX_DIGITS: usize = 32;

/// A seed, and perhaps the beginning of the digest that its run must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunName {
    pub seed: u64,
    pub digest: Option<String>,
}

impl RunName {
    /// The name under which a run is reported.
    pub(crate) fn from_report(report: &Report) -> RunName {
        RunName { seed: report.seed, digest: digest(report).map(|digest| digest[..DIGITS].to_owned()) }
    }
}

impl FromStr for RunName {
    type Err = String;

    fn from_str(text: &str) -> Result<RunName, String> {
        let expected = "expected a seed such as 17, or a run as a sweep prints it, such as 17@9bdcc9fe";
        let (seed, digest) = match text.split_once('@') {
            Some((seed, digest)) => (seed, Some(digest)),
            None => (text, None),
        };
        let seed = seed.parse().map_err(|_| expected)?;
        if !digest.is_none_or(is_digest_prefix) {
            return Err(expected.to_owned());
        }
        Ok(RunName { seed, digest: digest.map(str::to_ascii_lowercase) })
    }
}

fn is_digest_prefix(text: &str) -> bool {
    (DIGITS..=MAX_DIGITS).contains(&text.len()) && text.chars().all(|c| c.is_ascii_hexdigit())
}

impl Display for RunName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.digest {
            Some(digest) => write!(f, "{}@{digest}", self.seed),
            None => write!(f, "{}", self.seed),
        }
    }
}

/// The digest that names a run. A run that has ended its process reports no digest, so the hash of its failure and of
/// the files that it has read is used instead. Returns `None` for a run that was stopped at a limit, since that may
/// happen at any point.
pub(crate) fn digest(report: &Report) -> Option<String> {
    if !report.digest.is_empty() {
        return Some(report.digest.clone());
    }
    let failure = report.violations().chain(&report.known).find(|failure| !failure.kind.is_limit())?;
    let mut text = format!("{} {}", report.system, failure.signature);
    text.extend(report.programs.files.contents().map(|(_, hash)| hash.as_str()));
    Some(format!("{:032x}", XxHash3_128::oneshot(text.as_bytes())))
}

/// The digest that a saved run records. Freezing a run changes its digest, so a frozen run records its *world digest*
/// instead, under the key `frozen`. That covers only what the system under test could observe.
pub(crate) fn recorded(replay: &Replay) -> Option<&str> {
    replay.digest.as_deref().or(replay.frozen.as_deref())
}

/// Returns the digest of a run if it differs from the [recorded] one, and `None` if they match or either is unknown.
pub(crate) fn differing_digest(replay: &Replay, report: &Report) -> Option<String> {
    let expected = recorded(replay)?;
    // A run that has ended its process reports no world digest.
    let is_world_digest = replay.digest.is_none() && !report.world.is_empty();
    let found = if is_world_digest { report.world.clone() } else { digest(report)? };
    let is_same = expected.len() >= DIGITS && found.starts_with(expected);
    if is_same { None } else { Some(found) }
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
