//! Calls the command-line client of a cluster scheduler.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use crate::base::exit::BadInput;
use crate::base::stop::Stop;
use crate::base::text;

/// How long a client may take. `sbatch` tries for two minutes if the queue is full.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Runs a client with this input, and returns its output. An interruption of `stop` ends it.
///
/// # Errors
///
/// If the client is missing, fails, or does not end. The error quotes the end of its standard error.
pub(super) fn call(command: &mut Command, input: &str, stop: &Stop) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();

    // The streams are files. A pipe could fill up, and reading it to its end would wait for any process that the client
    // leaves behind.
    let mut stdin = tempfile::tempfile()?;
    let stdout = tempfile::tempfile()?;
    let stderr = tempfile::tempfile()?;
    stdin.write_all(input.as_bytes())?;
    stdin.rewind()?;
    // Ctrl-C must not reach the client: a job could be submitted without its name being known.
    command.stdin(stdin).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?).process_group(0);
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            let found = if error.kind() == ErrorKind::NotFound { "none".to_owned() } else { error.to_string() };
            let help = "run this on a host that can submit jobs to the cluster, or get the job file with --print";
            return Err(BadInput::error(format!("expected the program `{name}` in PATH, found {found}"), help));
        }
    };

    let began = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if stop.is_interrupted() || began.elapsed() > TIMEOUT {
            child.kill()?;
            child.wait()?;
            bail!("`{name}` did not answer within {} seconds", began.elapsed().as_secs());
        }
        thread::sleep(Duration::from_millis(10));
    };

    if !status.success() {
        // Clients repeat themselves when they retry.
        let said = read(stderr)?;
        let mut lines: Vec<&str> = said.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        lines.dedup();
        let said = lines[lines.len().saturating_sub(3)..].join("; ");
        bail!("`{name}` failed ({status}): {}", text::clipped(text::EXCERPT_BYTES, &said));
    }
    Ok(read(stdout)?)
}

/// Converts the error of a submission to [`BadInput`], unless it is one already.
pub(super) fn submission_error(error: anyhow::Error) -> anyhow::Error {
    let help = "check the options after `--`, and the job file that --print shows";
    if error.is::<BadInput>() { error } else { BadInput::error(format!("the job was not accepted: {error:#}"), help) }
}

fn read(mut file: File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
