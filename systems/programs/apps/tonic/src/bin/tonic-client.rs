//! Sends the lines of stdin to the server in one session, and in a new one after an error.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic_example::Line;
use tonic_example::kv_client::KvClient;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
type Session = (mpsc::Sender<Line>, tonic::Streaming<Line>);

const TIMEOUT: Duration = Duration::from_secs(1);

#[tokio::main]
async fn main() -> Result<()> {
    let mut kept = None;
    // This blocks only the main thread. The connections belong to the workers of the runtime.
    for request in std::io::stdin().lines() {
        match resume(kept.take()).await {
            Err(error) => println!("failed {error}"),
            Ok(mut session) => match exchange(&mut session, request?).await {
                Err(error) => println!("unknown {error}"),
                Ok(reply) => {
                    println!("{reply}");
                    kept = Some(session);
                }
            },
        }
    }
    Ok(())
}

/// A new session has a new connection: TCP may need a long time to revive the old one after a partition.
async fn resume(kept: Option<Session>) -> Result<Session> {
    if let Some(session) = kept {
        return Ok(session);
    }
    let mut client = timeout(TIMEOUT, KvClient::connect(format!("http://{}", store::server_address()))).await??;
    let (requests, stream) = mpsc::channel(1);
    Ok((requests, timeout(TIMEOUT, client.session(ReceiverStream::new(stream))).await??.into_inner()))
}

async fn exchange((requests, replies): &mut Session, text: String) -> Result<String> {
    requests.send(Line { text }).await?;
    Ok(timeout(TIMEOUT, replies.message()).await??.ok_or("the server has ended the session")?.text)
}
