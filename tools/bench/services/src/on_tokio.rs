//! `on-tokio WORKERS SERVICE` runs one service, with that many threads or on the main one.

mod services;

use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;

fn main() {
    let [_, workers, command] = &std::env::args().collect::<Vec<_>>()[..] else { panic!("expected two arguments") };
    let runtime = match workers.parse().unwrap() {
        0 => Builder::new_current_thread().enable_all().build(),
        workers => Builder::new_multi_thread().worker_threads(workers).enable_all().build(),
    };
    runtime.unwrap().block_on(async { tokio::spawn(services::run(command.clone())).await.unwrap() });
}
