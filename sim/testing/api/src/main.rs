//! The suite on the real back end.

use std::process::ExitCode;

use clap::Subcommand;
use seedbed::real::Executable;

#[derive(Subcommand)]
enum Command {
    /// Run the suite
    Run,
    /// Print the server's disk state, incarnation and boot id
    Boot,
}

fn main() -> ExitCode {
    Executable::new(api_suite::Api).main_with_client(async |_, command| {
        match command {
            Command::Run => {
                api_suite::run(|case| println!("passed {case}")).await;
                println!("the suite has passed");
            }
            Command::Boot => println!("{}", api_suite::describe_boot().await),
        }
        Ok(())
    })
}
