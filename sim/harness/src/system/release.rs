//! The releases of the servers in a run, as they report them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::str::FromStr;

use semver::Version;
use serde::{Deserialize, Serialize};

/// A release of a server, such as etcd 3.5.16.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Release {
    /// The name of the software.
    pub name: String,
    /// The version as the server prints it.
    pub version: String,
}

impl Release {
    /// The release of the software with this name.
    pub fn new(name: &str, version: &str) -> Release {
        Release { name: name.to_owned(), version: version.to_owned() }
    }
}

impl Release {
    /// The first three numbers of the version, where missing ones are 0. A suffix such as `-MariaDB` or `beta1` is
    /// ignored. The result is `None` if the version does not begin with a number.
    pub(crate) fn numbers(&self) -> Option<Version> {
        let dotted = self.version.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
        let mut numbers = dotted.split('.').map_while(|number| number.parse().ok());
        let major = numbers.next()?;
        let minor = numbers.next().unwrap_or(0);
        let patch = numbers.next().unwrap_or(0);
        Some(Version::new(major, minor, patch))
    }

    /// Whether this is a later release of the same software.
    pub(crate) fn is_newer_than(&self, other: &Release) -> bool {
        self.name == other.name && self.numbers() > other.numbers()
    }
}

/// Reads a release as it is displayed, such as `etcd 3.5.16`.
impl FromStr for Release {
    type Err = String;

    fn from_str(text: &str) -> Result<Release, String> {
        let (name, version) = text.rsplit_once(' ').unwrap_or_default();
        let release = Release::new(name, version);
        if name.is_empty() || release.numbers().is_none() {
            return Err(format!("expected a name and a version, such as \"etcd 3.5.16\", found {text:?}"));
        }
        Ok(release)
    }
}

impl Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.version)
    }
}

thread_local! {
    // Each run has a thread of its own.
    static RELEASES: RefCell<BTreeSet<Release>> = RefCell::default();
}

/// Notes that the run has a server of this release. Reports name it, and known failures can depend on it. This is not
/// an event, so it changes no digest.
pub fn note_release(release: Release) {
    RELEASES.with_borrow_mut(|releases| releases.insert(release));
}

/// The releases that the run has noted. There are several after an upgrade.
pub(crate) fn releases() -> BTreeSet<Release> {
    RELEASES.with_borrow(BTreeSet::clone)
}
