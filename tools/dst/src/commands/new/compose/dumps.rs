//! Recognizes the databases for which the presets have a *dump*: a script that prints their contents, so that runs with
//! and without faults can be compared.

use super::project::Service;

/// A database, and the signs by which it is recognized.
struct Store {
    /// The name of its script in the directory `dumps` of the presets.
    script: &'static str,
    images: &'static [&'static str],
    /// The commands that its health checks use.
    health_commands: &'static [&'static str],
}

const STORES: [Store; 3] = [
    Store {
        script: "postgres.sh",
        images: &["postgres", "postgresql", "postgis", "pgvector", "timescaledb"],
        health_commands: &["pg_isready"],
    },
    Store {
        script: "mysql.sh",
        images: &["mysql", "mariadb", "percona"],
        health_commands: &["mysqladmin", "mariadb-admin"],
    },
    Store {
        script: "redis.sh",
        images: &["redis", "valkey", "redis-stack-server"],
        health_commands: &["redis-cli", "valkey-cli"],
    },
];

/// The name of the script that dumps a service, if the service is a known database.
pub(super) fn script_for(service: &Service) -> Option<&'static str> {
    let image = short_name(service.image.as_deref().unwrap_or_default())?;
    let health_check = service.healthcheck.as_ref().map(|check| check.test.join(" ")).unwrap_or_default();
    for store in STORES {
        let has_health_command = store.health_commands.iter().any(|command| health_check.contains(command));
        if store.images.contains(&image) || has_health_command {
            return Some(store.script);
        }
    }
    None
}

/// Returns `redis` for the reference `docker.io/library/redis:7`. An image in a local OCI layout is named by its tag,
/// so the result is the same for `./images:redis`.
fn short_name(image: &str) -> Option<&str> {
    let last_component = image.rsplit('/').next()?;
    let mut parts = last_component.split([':', '@']);
    let is_local = image.starts_with(['.', '/']);
    if is_local { parts.next_back() } else { parts.next() }
}
