//! Posts the lines of stdin to the server, and repeats a read that has no answer.

use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(1)).build()?;
    let url = format!("http://{}/", store::server_address());
    let post =
        async |request: &str| client.post(&url).body(request.to_owned()).send().await?.error_for_status()?.text().await;
    // A planted bug: a write whose answer was lost has taken effect, and does so again.
    let retries_writes = store::has_flag("--retry-writes");
    // This blocks only the main thread. The connections belong to the workers of the runtime.
    for request in std::io::stdin().lines() {
        let request = request?;
        match post(&request).await {
            Ok(reply) => println!("{reply}"),
            Err(error) if error.is_connect() => println!("failed {error}"),
            Err(error) if request.starts_with("get ") || retries_writes => {
                eprintln!("retrying `{request}`: {error}");
                println!("{}", post(&request).await.unwrap_or_else(|error| format!("unknown {error}")));
            }
            Err(error) => println!("unknown {error}"),
        }
    }
    Ok(())
}
