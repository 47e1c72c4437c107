//! The `dst` command, with the systems of the example programs.

fn main() -> std::process::ExitCode {
    tools::main(programs::systems())
}
