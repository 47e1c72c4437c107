//! A key/value server on axum: the body of a POST is a request. After SIGTERM it answers the requests that it has
//! begun.

use std::sync::Arc;

use axum::{Router, extract::State, routing::post};
use store::Store;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let router = Router::new().route("/", post(execute)).with_state(Arc::new(Store::open()?));
    let listener = TcpListener::bind(("0.0.0.0", store::PORT)).await?;
    axum::serve(listener, router).with_graceful_shutdown(async move { _ = terminate.recv().await }).await?;
    println!("stopped gracefully");
    Ok(())
}

async fn execute(State(store): State<Arc<Store>>, request: String) -> String {
    tokio::task::spawn_blocking(move || store.commit(&request)).await.expect("the store does not panic")
}
