//! Running a build tool on the host.

use std::io::Write;
use std::process::{Command, Stdio};

/// Runs a command with the given standard input, and returns its standard output. If the command fails, the error is
/// its standard error, provided that the caller has piped it.
pub(super) fn output(command: &mut Command, input: &str) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let failed = |error: std::io::Error| format!("cannot run {program}: {error}");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failed)?;
    if let Some(mut stdin) = child.stdin.take() {
        // The write fails if the command ends early, and then the command's own message is more useful.
        _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output().map_err(failed)?;

    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    let error = text(&output.stderr);
    if error.is_empty() { Err("see the error above".to_owned()) } else { Err(format!("\n{error}")) }
}
