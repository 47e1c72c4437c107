//! Running a build tool on the host.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

/// Runs a command with the given standard input, and returns its standard output. If the command fails, the error is
/// its standard error, provided that the caller has piped it. If there is no such text, or if a signal has ended the
/// command, the error says how it ended.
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
    if output.status.signal().is_some() {
        return Err(format!("{program} was terminated by {}\n{error}", output.status).trim_end().to_owned());
    }
    if error.is_empty() {
        return Err(format!("{program} failed with {}; see any error above", output.status));
    }
    Err(format!("\n{error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_says_how_a_silent_or_killed_tool_ended() {
        let error = |line| output(Command::new("sh").args(["-c", line]).stderr(Stdio::piped()), "").unwrap_err();
        assert_eq!(error("exit 3"), "sh failed with exit status: 3; see any error above");
        assert_eq!(error("kill -KILL $$"), "sh was terminated by signal: 9 (SIGKILL)");
        assert_eq!(error("echo compiling >&2; kill -KILL $$"), "sh was terminated by signal: 9 (SIGKILL)\ncompiling");
        assert_eq!(error("echo wrong >&2; exit 1"), "\nwrong");
    }
}
