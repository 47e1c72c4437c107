//! Recognizes the databases for which the presets have a *dump*: a script that prints their contents, so that runs with
//! and without faults can be compared.

use std::path::Path;

use super::project::Service;
use seedbed_tools::seam::presets::presets;

/// A database, and the signs by which it is recognized.
pub(super) struct Store {
    /// The name of its script in the directory `dumps` of the presets.
    pub script: &'static str,
    /// The port on which it listens by default.
    pub port: u32,
    images: &'static [&'static str],
    /// The commands that its health checks use.
    health_commands: &'static [&'static str],
}

static STORES: [Store; 3] = [
    Store {
        script: "postgres.sh",
        port: 5432,
        images: &["postgres", "postgresql", "postgis", "pgvector", "timescaledb"],
        health_commands: &["pg_isready"],
    },
    Store {
        script: "mysql.sh",
        port: 3306,
        images: &["mysql", "mariadb", "percona"],
        health_commands: &["mysqladmin", "mariadb-admin"],
    },
    Store {
        script: "redis.sh",
        port: 6379,
        images: &["redis", "valkey", "redis-stack-server"],
        health_commands: &["redis-cli", "valkey-cli"],
    },
];

/// The images of web consoles for these databases, which no test needs.
const CONSOLES: [&str; 6] = ["adminer", "pgadmin4", "pgweb", "phpmyadmin", "redis-commander", "redisinsight"];

/// The database that a service is, if it is a known one.
pub(super) fn store_of(service: &Service) -> Option<&'static Store> {
    let image = short_name(service.image.as_deref().unwrap_or_default())?;
    let health_check = service.healthcheck.as_ref().map(|check| check.test.join(" ")).unwrap_or_default();
    STORES.iter().find(|store| {
        store.images.contains(&image) || store.health_commands.iter().any(|command| health_check.contains(command))
    })
}

pub(super) fn is_console(service: &Service) -> bool {
    service.image.as_deref().and_then(short_name).is_some_and(|image| CONSOLES.contains(&image))
}

impl Store {
    /// The patterns for the tables in which libraries keep their own state. They are in a file beside the script.
    pub(super) fn private_tables(&self) -> impl Iterator<Item = &'static str> {
        let path = Path::new("dumps").join(self.script).with_extension("exempt");
        let text = presets().0.get(path.as_path()).copied().unwrap_or_default();
        text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    }
}

/// Returns `redis` for the reference `HOST/library/redis:7`. An image in a local OCI layout is named by its tag, so
/// the result is the same for `./images:redis`.
fn short_name(image: &str) -> Option<&str> {
    let last_component = image.rsplit('/').next()?;
    let mut parts = last_component.split([':', '@']);
    let is_local = image.starts_with(['.', '/']);
    if is_local { parts.next_back() } else { parts.next() }
}
