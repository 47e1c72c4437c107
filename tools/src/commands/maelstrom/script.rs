//! What a node that is a script needs of the host. Maelstrom runs it with all files, so its users name none.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// Where the interpreters of a distribution have their libraries and settings.
const LIBRARIES: [&str; 4] = ["/usr/lib", "/usr/share", "/usr/local/lib", "/var/lib/gems"];

/// How a node is started.
pub(super) struct Launch {
    pub command: String,
    /// The arguments that come before the user's.
    pub args: Vec<String>,
    pub mounts: Vec<String>,
}

impl Launch {
    /// A script sees its own directory and the libraries of its interpreter. Any other command is left as it is.
    pub(super) fn of(command: &str) -> Launch {
        let mut launch = Launch { command: command.to_owned(), args: Vec::new(), mounts: Vec::new() };
        let Some((script, line)) = find(command).and_then(|script| Some((script.clone(), first_line(&script)?))) else {
            return launch;
        };
        let mut mounts: Vec<&Path> = LIBRARIES.iter().map(Path::new).chain(script.parent()).collect();
        // `env` would search the PATH of the node, and not that of the user.
        let words: Vec<_> = line.split_whitespace().collect();
        let interpreter = match words[..] {
            [env, name] if env.ends_with("/env") => find(name),
            [path, ..] => find(path),
            [] => None,
        };
        if let Some(interpreter) = interpreter.as_ref().filter(|path| !path.starts_with("/usr")) {
            mounts.extend(interpreter.ancestors().nth(2));
            if words[0].ends_with("/env") {
                (launch.command, launch.args) = (interpreter.display().to_string(), vec![script.display().to_string()]);
            }
        }
        let is_needed = |path: &&&Path| {
            path.parent().is_some()
                && path.is_dir()
                && !mounts.iter().any(|it| it != *path && it.parent().is_some() && path.starts_with(it))
        };
        launch.mounts = mounts.iter().filter(is_needed).map(|path| path.display().to_string()).collect();
        launch.mounts.dedup();
        launch
    }
}

/// The file of a path, or of a name in PATH, without symbolic links.
fn find(command: &str) -> Option<PathBuf> {
    let in_path =
        || std::env::split_paths(&std::env::var_os("PATH")?).map(|it| it.join(command)).find(|it| it.is_file());
    if command.contains('/') { Some(command.into()) } else { in_path() }?.canonicalize().ok()
}

/// What follows the `#!` of a script.
fn first_line(script: &Path) -> Option<String> {
    let line = BufReader::new(File::open(script).ok()?.take(256)).lines().next()?.ok()?;
    line.strip_prefix("#!").map(str::to_owned)
}
