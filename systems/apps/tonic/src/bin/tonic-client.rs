//! Sends requests to the server in one session, and in a new one after an error.

use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic_example::Line;
use tonic_example::kv_client::KvClient;
use workload::{NoReply, TIMEOUT};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
type Session = (mpsc::Sender<Line>, tonic::Streaming<Line>);

fn main() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let mut kept = None;
    workload::run(|request| {
        let mut session = runtime.block_on(resume(kept.take())).map_err(NoReply::NotSent)?;
        let reply = runtime.block_on(exchange(&mut session, request.to_owned())).map_err(NoReply::Lost)?;
        kept = Some(session);
        Ok(reply)
    });
    Ok(())
}

/// A new session has a new connection: TCP may need a long time to revive the old one after a partition.
async fn resume(kept: Option<Session>) -> Result<Session> {
    if let Some(session) = kept {
        return Ok(session);
    }
    let mut client = timeout(TIMEOUT, KvClient::connect(format!("http://{}", workload::server_address()))).await??;
    let (requests, stream) = mpsc::channel(1);
    Ok((requests, timeout(TIMEOUT, client.session(ReceiverStream::new(stream))).await??.into_inner()))
}

async fn exchange((requests, replies): &mut Session, text: String) -> Result<String> {
    requests.send(Line { text }).await?;
    Ok(timeout(TIMEOUT, replies.message()).await??.ok_or("the server has ended the session")?.text)
}
