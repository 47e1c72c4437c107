//! The configuration of an image. Docker writes `null` for what is not set, so most fields are optional.

use std::collections::BTreeMap;
use std::io;

use serde::Deserialize;
use serde::de::IgnoredAny;

#[derive(Deserialize)]
pub(super) struct ConfigFile {
    #[serde(flatten)]
    platform: Platform,
    pub config: Option<Config>,
    pub rootfs: RootFs,
}

#[derive(Deserialize)]
pub(super) struct Platform {
    os: String,
    architecture: String,
    /// The level of the instruction set, such as `v3`.
    pub variant: Option<String>,
}

impl Platform {
    pub(super) fn is_supported(&self) -> bool {
        self.os == "linux" && self.architecture == "amd64"
    }
}

#[derive(Deserialize)]
pub(super) struct RootFs {
    /// The digests of the uncompressed layers, the lowest first.
    pub diff_ids: Vec<String>,
}

/// How the program of an image is started.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Config {
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub env: Option<Vec<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub volumes: Option<BTreeMap<String, IgnoredAny>>,
    /// An extension of Docker.
    pub healthcheck: Option<Healthcheck>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Healthcheck {
    /// The command, as `["CMD", EXECUTABLE, ARGUMENTS..]` or `["CMD-SHELL", LINE]`.
    pub test: Option<Vec<String>>,
}

/// Parses a configuration file. Fails if the image is for another platform than linux/amd64.
pub(super) fn parse(bytes: &[u8]) -> io::Result<ConfigFile> {
    let file: ConfigFile = serde_json::from_slice(bytes)
        .map_err(|error| io::Error::other(format!("its configuration is invalid: {error}")))?;
    if !file.platform.is_supported() {
        let Platform { os, architecture, .. } = file.platform;
        return Err(io::Error::other(format!("expected the platform linux/amd64, found {os}/{architecture}")));
    }
    Ok(file)
}
