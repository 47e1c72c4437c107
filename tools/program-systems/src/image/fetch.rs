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

    // An image that an engine already has is preferred, since the user may have built it.
    for engine in ENGINES {
        if let Ok(id) = image_id(engine, reference) {
            return save_from_engine(engine, &id, cache);
        }
    }

    // Otherwise the image is pulled by the first tool that succeeds.
    let mut reasons = match copy_with_skopeo(reference, cache) {
        Ok(path) => return Ok(path),
        Err(error) => format!("no tool has it or can pull it\n{error}"),
    };
    for engine in ENGINES {
        match run(engine, &["pull", reference]) {
            Ok(_) => {
                let id = image_id(engine, reference)?;
                return save_from_engine(engine, &id, cache);
            }
            Err(error) => reasons += &format!("\n{error}"),
        }
    }
    Err(Error::other(reasons))
}

/// Returns the id under which an engine stores an image. Fails if the engine does not have the image.
fn image_id(engine: &str, reference: &str) -> io::Result<String> {
    run(engine, &["image", "inspect", "--format", "{{.Id}}", reference])
}

fn save_from_engine(engine: &str, id: &str, cache: &Cache) -> io::Result<PathBuf> {
    cache.get_or_fetch(id, |path| run(engine, &["save", "--output", path, id]).map(drop))
}

fn copy_with_skopeo(reference: &str, cache: &Cache) -> io::Result<PathBuf> {
    let source = format!("docker://{reference}");
    cache.get_or_fetch(reference, |path| run("skopeo", &["copy", &source, &format!("docker-archive:{path}")]).map(drop))
}

/// Returns the output of a tool. An error has the last line of its standard error.
fn run(tool: &str, args: &[&str]) -> io::Result<String> {
    let output = Command::new(tool).args(args).output().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Error::other(format!("{tool}: not installed")),
        _ => Error::other(format!("{tool}: {error}")),
    })?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let why = stderr.trim().lines().last().unwrap_or("it failed");
        return Err(Error::other(format!("{tool}: {why}")));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
