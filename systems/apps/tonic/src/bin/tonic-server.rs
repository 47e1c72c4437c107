//! A key/value server on tonic.

use std::sync::Arc;

use store::Store;
use tokio_stream::StreamExt;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status, Streaming};
use tonic_example::Line;
use tonic_example::kv_server::{Kv, KvServer};

struct Service(Arc<Store>);

#[tonic::async_trait]
impl Kv for Service {
    type SessionStream = BoxStream<Line>;

    async fn session(&self, requests: Request<Streaming<Line>>) -> Result<Response<BoxStream<Line>>, Status> {
        let store = self.0.clone();
        let replies = requests.into_inner().then(move |request| execute(store.clone(), request));
        Ok(Response::new(Box::pin(replies)))
    }
}

async fn execute(store: Arc<Store>, request: Result<Line, Status>) -> Result<Line, Status> {
    let commit = move || Ok(Line { text: store.commit(&request?.text) });
    tokio::task::spawn_blocking(commit).await.expect("the store does not panic")
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let service = KvServer::new(Service(Arc::new(Store::open()?)));
    Ok(tonic::transport::Server::builder().serve(([0, 0, 0, 0], store::PORT).into(), service).await?)
}
