//! Runs MapReduce as real processes, with a client for the command line. See `cargo real mapreduce help`.

use std::io;
use std::num::NonZero;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use clap::Subcommand;
use dfs::transfer::{self, TIMEOUT, explain};
use mapreduce::client::{Client, Submission};
use mapreduce::scheduler::Status;
use mapreduce::{JobId, MapReduce, Params};
use seedbed::real::{Error, Executable};
use seedbed::{node, time};

/// The defaults are tiny, so that short tests have many tasks. A real record takes real time, so it needs no sleep.
const SETTINGS: &str = r#"[system]
machines = 5
workers = 5
record_time = "0s"
heartbeat_timeout = "3s"
straggler_delay = "3s"

[system.dfs]
servers = 3
chunkservers = 5
clients = 100
chunk_bytes = 1_048_576
block_bytes = 65_536
chunk_timeout = "500ms"
lease = "3s"
report_interval = "500ms"
heartbeat_timeout = "3s"
freeze_time = "3s"
scrub_interval = "10s"
trash_retention = "1m"
snapshot_bytes = 16_777_216
raft = { segment = 16_777_216, snapshot_chunk = 1_048_576, election_ticks = 25 }
"#;

/// How often the client asks for the job's progress.
const POLL: Duration = Duration::from_millis(500);

#[derive(Subcommand)]
enum Command {
    /// Count the words in local files, and print each word with its count
    WordCount {
        /// Text files in UTF-8
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// The number of reduce tasks. Each task's output is sorted by word
        #[arg(long, value_name = "N", default_value = "8")]
        reduces: NonZero<u16>,
    },
}

async fn run(params: Rc<Params>, Command::WordCount { files, reduces }: Command) -> Result<(), Error> {
    files.iter().try_for_each(|file| transfer::open(file).map(drop))?;
    let mut client = Client::new(&params);
    let directory = format!("word-count-{:016x}", node::boot_id());
    let counted = count_words(&mut client, &files, reduces.get().into(), &directory).await;
    let deleted = client.files.delete(&directory, TIMEOUT).await.map_err(|error| explain(&directory, error));
    counted.and(deleted)
}

/// Uploads the files to a directory, runs the job there, and prints its output.
async fn count_words(client: &mut Client, files: &[PathBuf], reduces: u32, directory: &str) -> Result<(), Error> {
    let mut input = Vec::new();
    for (number, file) in files.iter().enumerate() {
        let path = format!("{directory}/input/{number}");
        transfer::upload(&mut client.files, transfer::open(file)?, &path).await?;
        input.push(path);
    }

    let output = format!("{directory}/output");
    let submission = Submission { job: "word-count", argument: "", input: &input, reduces, output: &output };
    let job = client.submit(&submission, TIMEOUT).await.map_err(Error::failed)?;
    follow(client, job).await?;

    for path in client.files.list(&output, TIMEOUT).await.map_err(|error| explain(&output, error))? {
        transfer::download(&mut client.files, &path, io::stdout()).await?;
    }
    Ok(())
}

/// Logs the progress of a job until it is finished.
async fn follow(client: &mut Client, job: JobId) -> Result<(), Error> {
    let mut logged = None;
    loop {
        let status = client.status(job, TIMEOUT).await.ok().flatten();
        let Status { maps, reduces, is_finished, .. } =
            status.ok_or_else(|| Error::failed("the scheduler does not answer; are the servers running?"))?;
        if logged.replace((maps, reduces)) != Some((maps, reduces)) {
            tracing::info!("{} of {} map tasks and {} of {} reduce tasks done", maps.0, maps.1, reduces.0, reduces.1);
        }
        if is_finished {
            return Ok(());
        }
        time::sleep(POLL).await;
    }
}

fn main() -> ExitCode {
    Executable::new(MapReduce).settings(SETTINGS).main_with_client(run)
}
