//! The `dst` of all storage engines that are programs.

fn main() -> std::process::ExitCode {
    storage_kit::main_of_programs()
}
