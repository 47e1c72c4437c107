//! Writes the initial files of a server to its disk, and erases a disk whose preparation must begin again.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use seedbed::fs;
use seedbed_linux::program::Program;

use crate::servers::config::files::Contents;
use crate::servers::wire::{SHELL, execute};

/// The virtual time that the copy of a file or a directory of the host may take.
const COPY_TIMEOUT: Duration = Duration::from_secs(3600);

/// Creates the entries on the disk of the running node, each with the directories above it. A directory would hide a
/// link of the node's image, such as `/var/run`, so paths are resolved as for the program `in_image`.
pub(super) async fn write(entries: &BTreeMap<String, Contents>, in_image: Option<&Program>) -> Result<(), String> {
    for (path, contents) in entries {
        let resolved = in_image.map_or_else(|| path.clone(), |program| program.resolve_parents(path));
        create(&resolved, contents).await.map_err(|error| format!("cannot create `{path}`: {error}"))?;
    }
    Ok(())
}

async fn create(path: &str, contents: &Contents) -> io::Result<()> {
    let parent = Path::new(path).parent().unwrap_or(Path::new("/"));
    fs::create_dir_all(parent).await?;

    match contents {
        Contents::File { bytes, mode } => {
            fs::write(path, bytes).await?;
            if let Some(mode) = *mode {
                fs::names::chmod(path, mode).await?;
            }
        }
        Contents::Directory => fs::create_dir_all(path).await?,
        Contents::Host(original) => {
            // A program makes the copy, because a bundle includes the host files that programs have read.
            let line = r#"cp -RT /.original "$0" && chmod -R u+w "$0""#;
            let copy = Program::new(SHELL).args(["-c", line, path]).mount(original, "/.original");
            let ended = execute(copy, COPY_TIMEOUT).await;
            ended.judge().map_err(|problem| io::Error::other(problem.to_string()))?;
        }
    }
    Ok(())
}

/// Removes everything from the disk of the running node.
pub(super) async fn clear() -> io::Result<()> {
    // The search is breadth-first, so each directory is listed after its parent. The first entry is the root.
    let mut directories = vec![String::new()];
    let mut visited = 0;
    while let Some(directory) = directories.get(visited).cloned() {
        visited += 1;
        for name in fs::read_dir(format!("{directory}/")).await? {
            let path = format!("{directory}/{name}");
            if fs::symlink_metadata(&path).await?.is_dir() {
                directories.push(path);
            } else {
                fs::remove_file(path).await?;
            }
        }
    }

    // In reverse order, each directory is empty when its turn comes. The root stays.
    for directory in directories[1..].iter().rev() {
        fs::remove_dir(directory).await?;
    }
    Ok(())
}
