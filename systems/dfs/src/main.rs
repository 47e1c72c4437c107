//! Runs the file system as real processes, with a client for the command line. See `cargo real dfs help`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;

use clap::Subcommand;
use dfs::transfer::{self, TIMEOUT, explain};
use dfs::{Client, Dfs, Params};
use seedbed::node;
use seedbed::real::{Error, Executable};

/// The defaults are tiny, so that short tests fill chunks and outlast leases.
const SETTINGS: &str = r#"[system]
servers = 3
chunkservers = 4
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

#[derive(Subcommand)]
enum Command {
    /// Copy a file from this machine into the file system
    Put {
        /// The file on this machine
        local: PathBuf,
        /// The destination in the file system, such as books/moby-dick.txt
        path: String,
    },
    /// Copy a file from the file system to this machine
    Get {
        /// The path in the file system
        path: String,
        /// The file on this machine, which is replaced if it exists
        local: PathBuf,
    },
    /// List the files below a directory
    List {
        /// The directory [default: the root]
        directory: Option<String>,
    },
    /// Delete a file, or all files below a directory
    Delete {
        /// The path in the file system
        path: String,
    },
}

async fn run(params: Rc<Params>, command: Command) -> Result<(), Error> {
    let mut client = Client::new(&params);
    match command {
        Command::Put { local, path } => put(&mut client, &local, &path).await,
        Command::Get { path, local } => get(&mut client, &path, &local).await,
        Command::List { directory } => {
            let directory = directory.unwrap_or_default();
            let paths = client.list(&directory, TIMEOUT).await.map_err(|error| explain(&directory, error))?;
            paths.iter().try_for_each(|path| Ok(writeln!(io::stdout(), "{path}")?))
        }
        Command::Delete { path } => client.delete(&path, TIMEOUT).await.map_err(|error| explain(&path, error)),
    }
}

/// The file gets its name only once it is complete.
async fn put(client: &mut Client, local: &Path, path: &str) -> Result<(), Error> {
    let source = transfer::open(local)?;
    client.check_free(path, TIMEOUT).await.map_err(|error| explain(path, error))?;
    let draft = format!("uploads-in-progress/{:016x}", node::boot_id());
    let result = async {
        transfer::upload(client, source, &draft).await?;
        client.rename(&draft, path, TIMEOUT).await.map_err(|error| explain(path, error))
    };
    let result = result.await;
    if result.is_err() {
        _ = client.delete(&draft, TIMEOUT).await;
    }
    result
}

/// The local file is replaced only once the copy is complete.
async fn get(client: &mut Client, path: &str, local: &Path) -> Result<(), Error> {
    let unwritable = |error: io::Error| {
        Error::bad_input(format!("cannot write `{}`: {error}", local.display()), "name a file in a writable directory")
    };
    let directory = std::path::absolute(local).map_err(unwritable)?.with_file_name("");
    let create = |draft: &Path| std::fs::File::create_new(draft);
    let mut draft = tempfile::Builder::new().make_in(directory, create).map_err(unwritable)?;
    transfer::download(client, path, &mut draft).await?;
    draft.as_file().sync_all()?;
    draft.persist(local).map_err(|error| unwritable(error.error))?;
    Ok(())
}

fn main() -> ExitCode {
    Executable::new(Dfs).settings(SETTINGS).main_with_client(run)
}
