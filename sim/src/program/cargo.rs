//! The build of a Rust program with counted atomics.
//!
//! LLVM's pass `tsan` replaces each atomic operation by a call, and touches nothing else in functions that are not
//! marked for the sanitizer. Stable rustc takes the flag, but does not promise the pass, so each build checks for it.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use serde_json::Value;

use super::ExecutableError;
use crate::trace::digest::hash_bytes;

const PASS: [&str; 2] = ["-Cpasses=function(tsan)", "-Cllvm-args=-tsan-instrument-func-entry-exit=0"];

/// With a target, Cargo keeps the flags away from build scripts and procedural macros.
const TARGET: &str = "x86_64-unknown-linux-gnu";

/// Builds a binary, and returns its path.
pub(super) fn build(folder: &Path, bin: &str) -> Result<PathBuf, ExecutableError> {
    let failed = |why: String| ExecutableError(format!("cannot build `{bin}` in {}: {why}", folder.display()));
    let tool = |variable, default: &str| {
        let mut command = Command::new(env::var_os(variable).unwrap_or(default.into()));
        command.current_dir(folder);
        command
    };
    if !folder.is_dir() {
        return Err(failed("there is no such folder, expected one with a Cargo.toml".to_owned()));
    }
    let metadata = output(tool("CARGO", "cargo").args(["metadata", "--no-deps", "--format-version=1"]), "");
    let metadata: Value =
        serde_json::from_str(&metadata.map_err(failed)?).map_err(|error| failed(error.to_string()))?;
    let package = package_of(&metadata, bin).map_err(failed)?;
    let target = Path::new(metadata["target_directory"].as_str().unwrap_or("target")).join("programs");
    check_pass(tool("RUSTC", "rustc").arg("--out-dir").arg(&target)).map_err(failed)?;
    let mut flags = OsString::from(PASS.join("\x1f") + "\x1f-Clink-arg=");
    flags.push(write_atomics(&target).map_err(|error| failed(format!("{}: {error}", target.display())))?);
    let mut cargo = tool("CARGO", "cargo");
    cargo.args(["build", "--package", package, "--bin", bin, "--target", TARGET, "--target-dir"]).arg(&target);
    output(cargo.env("CARGO_ENCODED_RUSTFLAGS", flags), "").map_err(failed)?;
    Ok(target.join(TARGET).join("debug").join(bin))
}

/// The standard output of a command, or else its standard error.
fn output(command: &mut Command, input: &str) -> Result<String, String> {
    let cannot = |error| format!("cannot run {}: {error}", command.get_program().display());
    let cannot_start = cannot(String::new());
    let failed = |error: std::io::Error| format!("{cannot_start}{error}");
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(failed)?;
    // A command that ends early says why.
    _ = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().map_err(failed)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(format!("\n{}", text(&output.stderr))) }
}

/// The package that has a binary. Naming it keeps the features of the other packages out of the build.
fn package_of<'a>(metadata: &'a Value, bin: &str) -> Result<&'a str, String> {
    let list = |value: &'a Value| value.as_array().into_iter().flatten();
    let mut found = Vec::new();
    for package in list(&metadata["packages"]) {
        for target in list(&package["targets"]).filter(|target| target["kind"][0] == "bin") {
            match target["name"].as_str() {
                Some(name) if name == bin => return Ok(package["name"].as_str().unwrap_or_default()),
                name => found.extend(name),
            }
        }
    }
    Err(format!("there is no such binary, expected one of: {}", found.join(", ")))
}

/// Checks that the compiler turns an atomic load into a call.
fn check_pass(rustc: &mut Command) -> Result<(), String> {
    let probe = "#![no_std] use core::sync::atomic::*; \
                 #[no_mangle] pub fn f(a: &AtomicU32) -> u32 { a.load(Ordering::SeqCst) }";
    // The compiler names a temporary file after the crate, and other processes may make this check at the same time.
    let name = format!("--crate-name=probe_{}", std::process::id());
    let assembly = output(
        rustc.args(PASS).args(["-", &name, "--crate-type=lib", "-O", "--emit=asm=-", "--target", TARGET]),
        probe,
    );
    if assembly.as_ref().is_ok_and(|assembly| assembly.contains("__tsan_atomic32_load")) {
        return Ok(());
    }
    Err(format!(
        "the compiler does not count atomics with `{}`, so races would stay hidden: use a release of Rust that does, \
         such as 1.95{}",
        PASS[0],
        assembly.err().unwrap_or_default()
    ))
}

/// Writes the object file that counts. Its name changes with its contents, so that Cargo links again.
fn write_atomics(folder: &Path) -> std::io::Result<PathBuf> {
    let path = folder.join(format!("atomics-{:016x}.o", hash_bytes(loader::ATOMICS_OBJECT)));
    if !path.exists() {
        let partial = path.with_extension(std::process::id().to_string());
        fs::create_dir_all(folder)?;
        fs::write(&partial, loader::ATOMICS_OBJECT)?;
        fs::rename(partial, &path)?;
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compiler_without_the_pass_is_noticed() {
        assert_eq!(check_pass(&mut Command::new("rustc")), Ok(()));
        // It drops the first flag, as a compiler would that ignores the pass.
        let mut ignoring = Command::new("sh");
        let error = check_pass(ignoring.args(["-c", "shift; exec rustc \"$@\"", "sh"])).unwrap_err();
        assert!(error.ends_with("use a release of Rust that does, such as 1.95"), "{error}");
    }
}
