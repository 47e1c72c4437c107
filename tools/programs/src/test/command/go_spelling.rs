//! Rewrites the flags that are spelled as for `go test`, and refuses by name those that `dst test` lacks.
//!
//! The lists cover `go help test`, `go help testflag` and `go help build` up to Go 1.27.

use std::ffi::OsString;

use anyhow::Result;
use seedbed_tools::seam::{BadInput, DST};

/// The flags of Go for which `dst test` has one of its own.
const RENAMED: [(&str, &str); 2] = [("count", "seeds"), ("timeout", "virtual-timeout")];

/// The flags that are refused, separated by spaces, with the reason or what to do.
const REFUSED: [(&str, &str); 10] = [
    ("asan msan", "of the sanitizers, only `-race` is supported; run the others with `go test`"),
    (
        "bench benchmem benchtime blockprofile blockprofilerate cpuprofile memprofile memprofilerate mutexprofile \
         mutexprofilefraction trace",
        "computation takes no virtual time; use `go test` for measurements",
    ),
    ("cover covermode coverpkg coverprofile", "use `--coverage`, or `go test`"),
    (
        "artifacts fuzz fuzzminimizetime fuzztime outputdir",
        "each run discards the files that it writes; use `go test` for this",
    ),
    ("json", "use `--json`, which has another format, or `--junit FILE`"),
    ("cpu", "remove it; each seed chooses from 2 to 4 processors"),
    ("fullpath", "pass it to the test executable: `-args -test.fullpath`"),
    (
        "asmflags buildmode buildvcs compiler gccgoflags gcflags installsuffix ldflags linkshared mod modcacherw \
         modfile overlay pgo pkgdir toolexec trimpath",
        "put it in the variable GOFLAGS, which a replay also uses",
    ),
    ("a c exec i n o work x", "`dst test` builds and starts the executables itself; use `go test` for this"),
    ("C", "change to that directory first"),
];

/// Rewrites flags in Go's spelling for clap: `-run` and `-test.run` become `--run`, and `-count` becomes `--seeds`.
/// `is_flag` returns whether `dst test` has a long flag of a given name.
///
/// # Errors
///
/// If a flag of `go test` is not supported, or a long flag with one dash is unknown.
pub(super) fn respell(args: &mut [OsString], is_flag: impl Fn(&str) -> bool) -> Result<()> {
    for index in 0..args.len() {
        let Some(word) = args[index].to_str() else { continue };
        if word == "--" {
            break;
        }
        let next = args.get(index + 1).and_then(|next| next.to_str());
        let Some((name, value)) = long_flag(word, next, &is_flag)? else { continue };
        // All words after `-args` belong to the test executable.
        let is_last = name == "args";
        args[index] = if name == "v" { format!("-v{value}") } else { format!("--{name}{value}") }.into();
        if is_last {
            break;
        }
    }
    Ok(())
}

/// The name that `dst test` has for the flag in a word, and the rest of the word from `=` on. Returns `None` for a word
/// that is left to clap.
fn long_flag<'a>(
    word: &'a str,
    next: Option<&str>,
    is_flag: &impl Fn(&str) -> bool,
) -> Result<Option<(&'a str, &'a str)>> {
    let (flag, value) = word.split_at(word.find('=').unwrap_or(word.len()));
    let Some(name) = flag.strip_prefix('-') else { return Ok(None) };

    // Go also accepts two dashes, but `--timeout`, `--json` and `--bench` are not Go's.
    let has_two_dashes = name.starts_with('-');
    let name = name.strip_prefix('-').unwrap_or(name);
    if has_two_dashes && is_flag(name) {
        return Ok(Some((name, value)));
    }

    let name = name.strip_prefix("test.").unwrap_or(name);
    if let Some((_, help)) = REFUSED.iter().find(|(names, _)| names.split(' ').any(|it| it == name)) {
        return Err(BadInput::error(format!("`dst test` does not support the flag `-{name}` of `go test`"), *help));
    }
    // For Cargo, `-p` selects a package, whose name cannot be a number.
    if name == "p" && value.strip_prefix('=').or(next).is_some_and(|value| value.parse::<u64>().is_ok()) {
        return Ok(Some(("jobs", value)));
    }
    let name = RENAMED.iter().find(|(go, _)| *go == name).map_or(name, |(_, own)| own);
    if is_flag(name) || name == "v" || name == "help" {
        return Ok(Some((name, value)));
    }

    // Cargo's short flags may be joined, and followed by a value: `-rpNAME`.
    let is_of_cargo = match name.strip_prefix('r').unwrap_or(name).strip_prefix(['p', 'F']) {
        Some(joined) => joined.is_empty() || value.is_empty(),
        None => false,
    };
    if has_two_dashes || is_of_cargo || name.len() < 2 || !name.starts_with(char::is_alphabetic) {
        return Ok(None);
    }
    let help = format!("if your Go tests define it, write it after `-args`; `{DST} test --help` lists the flags");
    Err(BadInput::error(format!("`dst test` has no flag `{flag}`"), help))
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    fn respelled(line: &str) -> Option<String> {
        let mut args = Vec::from_iter(line.split(' ').map(OsString::from));
        super::super::respell(&mut args).ok()?;
        args.join(OsStr::new(" ")).into_string().ok()
    }

    #[test]
    fn each_spelling_of_go_reaches_its_flag() {
        for (go, own) in [
            ("-run A -short=true ./...", "--run A --short=true ./..."),
            ("-test.run=A --test.v --v=false", "--run=A -v -v=false"),
            ("-count 1 --count=2 -timeout 0 --timeout 5s", "--seeds 1 --seeds=2 --virtual-timeout 0 --timeout 5s"),
            ("-p 1 -p=2 --p 3 -parallel 4", "--jobs 1 --jobs=2 --jobs 3 --parallel 4"),
            ("-shuffle -15 -coverage", "--shuffle -15 --coverage"),
            ("-args -cover -update", "--args -cover -update"),
        ] {
            assert_eq!(respelled(go).as_deref(), Some(own));
        }
    }

    #[test]
    fn the_flags_of_cargo_and_the_words_of_a_command_stay() {
        for line in [
            "-p kv -p=kv -pkv -rpkv -r -Fa -F=a",
            "-m a/Cargo.toml -m=a --debug",
            "--bench a --json --unknown",
            "-h",
            "-- ./test -x -count 1",
        ] {
            assert_eq!(respelled(line).as_deref(), Some(line));
        }
    }

    #[test]
    fn other_flags_are_refused() {
        for line in ["-mod=vendor", "--ldflags -s", "-test.cpu 1", "-pgo off", "-bench .", "-x", "-update", "-port=1"] {
            assert_eq!(respelled(line), None, "{line}");
        }
    }
}
