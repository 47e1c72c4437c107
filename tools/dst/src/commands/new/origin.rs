//! Where `cargo install` got this program from.
//!
//! Cargo tells a build nothing about its source, but records it in `.crates2.json`, beside the directory `bin`. So no
//! path or URL is compiled into the program, and a copy of it in another directory has no origin.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs};

use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The start of the ID of the package that has this program. The whole ID is `NAME VERSION (KIND+URL)`.
const PACKAGE: &str = "seedbed-cli ";

/// The source of the package.
#[derive(Debug, PartialEq)]
pub(super) enum Origin {
    /// The directory of the package.
    Path(PathBuf),
    Git {
        /// The repository, without any credentials.
        url: String,
        commit: String,
    },
    /// Cargo's default registry.
    Registry,
}

#[derive(Deserialize)]
struct Record {
    /// The keys are the IDs of the packages.
    installs: BTreeMap<String, IgnoredAny>,
}

impl Origin {
    /// Returns `None` if Cargo has not installed this program, or has taken it from a registry of the user's own.
    pub(super) fn of_this_program() -> Option<Origin> {
        let program = env::current_exe().ok()?.canonicalize().ok()?;
        let root = program.ancestors().nth(2).filter(|_| program.ends_with("bin/dst"))?;
        let record: Record = serde_json::from_slice(&fs::read(root.join(".crates2.json")).ok()?).ok()?;
        Origin::of_package(record.installs.keys().find(|id| id.starts_with(PACKAGE))?)
    }

    fn of_package(id: &str) -> Option<Origin> {
        let (_, source) = id.strip_suffix(')')?.split_once(" (")?;
        match source.split_once('+')? {
            ("path", url) => {
                let path = percent_decode_str(url.strip_prefix("file://")?).decode_utf8().ok()?;
                Some(Origin::Path(PathBuf::from(&*path)))
            }
            ("git", url) => {
                let (url, commit) = url.rsplit_once('#')?;
                // The query names the branch, the tag or the revision that led to the commit.
                let url = url.split_once('?').map_or(url, |(url, _)| url);
                Some(Origin::Git { url: without_credentials(url)?, commit: commit.to_owned() })
            }
            // In the default registry, the names of another registry's packages may belong to anybody.
            ("registry", url) if url.ends_with("/rust-lang/crates.io-index") => Some(Origin::Registry),
            _ => None,
        }
    }
}

/// Removes the secrets from a URL, since it goes into files that are committed. Over HTTP, a token can take the place
/// of the user's name, whereas SSH needs that name.
fn without_credentials(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let Some((credentials, host)) = authority.rsplit_once('@') else { return Some(url.to_owned()) };
    let user = credentials.split_once(':').map_or(credentials, |(user, _)| user);
    Some(if scheme == "ssh" { format!("ssh://{user}@{host}{path}") } else { format!("{scheme}://{host}{path}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(source: &str) -> Option<Origin> {
        Origin::of_package(&format!("{PACKAGE}0.1.0+build ({source})"))
    }

    #[test]
    fn a_repository_is_known_by_its_commit_and_has_no_secret() {
        for (recorded, url) in [
            ("https://example.com/seedbed.git", "https://example.com/seedbed.git"),
            ("https://example.com/seedbed?branch=fix/#12", "https://example.com/seedbed"),
            ("https://example.com/@me/c++?tag=v0.1.0", "https://example.com/@me/c++"),
            ("https://token@example.com:8443/seedbed", "https://example.com:8443/seedbed"),
            ("https://me:secret@example.com/seedbed", "https://example.com/seedbed"),
            ("ssh://git@example.com/seedbed?rev=c0", "ssh://git@example.com/seedbed"),
            ("ssh://git:secret@example.com/seedbed", "ssh://git@example.com/seedbed"),
            ("file:///my%20code/seedbed", "file:///my%20code/seedbed"),
        ] {
            let expected = Origin::Git { url: url.to_owned(), commit: "c0ffee".to_owned() };
            assert_eq!(origin(&format!("git+{recorded}#c0ffee")), Some(expected));
        }
    }

    #[test]
    fn a_path_is_decoded() {
        assert_eq!(origin("path+file:///caf%C3%A9%20(1)/a+b"), Some(Origin::Path("/café (1)/a+b".into())));
    }

    #[test]
    fn other_sources_are_unknown() {
        for source in ["sparse+https://example.com/", "registry+https://example.com/index", "git+file:///a", "path"] {
            assert_eq!(origin(source), None, "{source}");
        }
    }
}
