//! The files of the host's `/etc` that belong to the software in `/usr`, and that every node therefore has.
//!
//! `/etc` mixes such data with the host's secrets and the configuration of its own servers, and nothing marks which is
//! which. So this list decides, and no symbolic link adds to it. Of the listed files, those that not every user may
//! read are [left out](crate::host::files) too.

use super::{below, next_name};

pub(super) const DIRECTORY: &str = "etc";

/// Files and whole directories, in the layouts of Debian, Fedora and Arch Linux.
const PATHS: [&str; 20] = [
    // The links between the commands of `/usr` and their implementations.
    "etc/alternatives",
    // The root certificates, and the defaults of the libraries for TLS.
    "etc/ca-certificates/extracted",
    "etc/crypto-policies",
    "etc/pki/ca-trust/extracted",
    "etc/pki/java",
    "etc/pki/tls/cert.pem",
    "etc/pki/tls/certs",
    "etc/pki/tls/openssl.cnf",
    "etc/ssl/cert.pem",
    "etc/ssl/certs",
    "etc/ssl/openssl.cnf",
    // Tables that libraries read.
    "etc/X11/rgb.txt",
    "etc/fonts",
    "etc/locale.alias",
    "etc/mime.types",
    // The parts of runtimes and tools to which their directories in `/usr` link.
    "etc/R",
    "etc/groff",
    "etc/maven/logging",
    "etc/maven/m2.conf",
    "etc/mono",
];

/// The beginnings of the paths of runtimes that have a directory for each version, such as `etc/java-17-openjdk`.
const PREFIXES: [&str; 2] = ["etc/java", "etc/python3"];

/// Whether a normalized path is such data, or a directory on the way to it.
pub(super) fn includes(path: &str) -> bool {
    let is_related = |listed: &&str| below(path, listed).is_some() || next_name(listed, path).is_some();
    below(path, DIRECTORY).is_some()
        && (PATHS.iter().any(is_related) || PREFIXES.iter().any(|prefix| path.starts_with(prefix)))
}
