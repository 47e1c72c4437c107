//! Key/value servers that run as unmodified programs: those in `apps`, and Redis. See the README.

mod apps;
mod clients;
mod redis;
mod workload;

fn main() -> std::process::ExitCode {
    use apps::{Axum, Fjall, Threads, Tonic, Udp};
    tools::main(vec![
        Box::new(Threads),
        Box::new(Axum),
        Box::new(Tonic),
        Box::new(Udp),
        Box::new(Fjall),
        Box::new(redis::Redis),
    ])
}
