//! Obtains the image of a reference through the installed tools, which know the user's registries and credentials.

use std::io::{self, Error};
use std::path::PathBuf;
use std::process::Command;

use super::cache::Cache;

/// The tools that store images themselves, such as those that the user has built.
const ENGINES: [&str; 2] = ["docker", "podman"];

/// Returns the path of the image's configuration in the cache. Like `docker run`, it pulls only a missing image.
pub(super) fn fetch(reference: &str, cache: &Cache) -> io::Result<PathBuf> {
    if !reference.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Err(Error::other("expected a reference or a path"));
    }
    let id_in = |engine| run(engine, &["image", "inspect", "--format", "{{.Id}}", reference]);
    let save = |engine, id: String| cache.fetched(&id, |path| run(engine, &["save", "--output", path, &id]).map(drop));
    for engine in ENGINES {
        if let Ok(id) = id_in(engine) {
            return save(engine, id);
        }
    }

    let copy =
        |path: &str| run("skopeo", &["copy", &format!("docker://{reference}"), &format!("docker-archive:{path}")]);
    let mut reasons = match cache.fetched(reference, |path| copy(path).map(drop)) {
        Ok(path) => return Ok(path),
        Err(error) => format!("no tool has it or can pull it\n{error}"),
    };
    for engine in ENGINES {
        match run(engine, &["pull", reference]) {
            Ok(_) => return save(engine, id_in(engine)?),
            Err(error) => reasons += &format!("\n{error}"),
        }
    }
    Err(Error::other(reasons))
}

/// Returns the output of a tool. An error has the last line of its standard error.
fn run(tool: &str, args: &[&str]) -> io::Result<String> {
    let why = match Command::new(tool).args(args).output() {
        Ok(output) if output.status.success() => return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().lines().last().unwrap_or("it failed").to_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => "not installed".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Error::other(format!("{tool}: {why}")))
}
