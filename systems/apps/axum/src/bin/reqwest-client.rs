//! Posts requests to the server, and repeats a read that has no answer.

use workload::{NoReply, TIMEOUT};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    let client = reqwest::Client::builder().timeout(TIMEOUT).build()?;
    let url = format!("http://{}/", workload::server_address());
    let post =
        async |request: &str| client.post(&url).body(request.to_owned()).send().await?.error_for_status()?.text().await;
    // A planted bug: a write whose answer was lost has taken effect, and does so again.
    let retries_writes = store::has_flag("--retry-writes");
    workload::run(|request| match runtime.block_on(post(request)) {
        Ok(reply) => Ok(reply),
        Err(error) if error.is_connect() => Err(NoReply::NotSent(error.into())),
        Err(error) if request.starts_with("get ") || retries_writes => {
            eprintln!("retrying `{request}`: {error}");
            runtime.block_on(post(request)).map_err(|error| NoReply::Lost(error.into()))
        }
        Err(error) => Err(NoReply::Lost(error.into())),
    });
    Ok(())
}
