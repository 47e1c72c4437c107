//! Recognizes the stores for which the presets have a dump.

use super::project::Service;

/// The script in `dumps/`, the names of its images, and the commands that its health checks use.
const STORES: [(&str, &[&str], &[&str]); 3] = [
    ("postgres.sh", &["postgres", "postgresql", "postgis", "pgvector", "timescaledb"], &["pg_isready"]),
    ("mysql.sh", &["mysql", "mariadb", "percona"], &["mysqladmin", "mariadb-admin"]),
    ("redis.sh", &["redis", "valkey", "redis-stack-server"], &["redis-cli", "valkey-cli"]),
];

pub(super) fn script_for(service: &Service) -> Option<&'static str> {
    // The name of an image in a layout is its tag.
    let image = service.image.as_deref().unwrap_or_default();
    let mut parts = image.rsplit('/').next()?.split([':', '@']);
    let name = if image.starts_with(['.', '/']) { parts.next_back()? } else { parts.next()? };
    let check = service.healthcheck.as_ref().map(|check| check.test.join(" ")).unwrap_or_default();
    let store = STORES
        .iter()
        .find(|(_, images, commands)| images.contains(&name) || commands.iter().any(|it| check.contains(it)));
    store.map(|(script, ..)| *script)
}
