//! `seedbed::scenario_tests!`: a `#[test]` for each scenario file in a directory.
//!
//! Cargo rebuilds when a file that the compiler has read changes, but not when a file is added to a directory. One
//! additional test therefore lists the directory at run time.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::parse::{ParseStream, Parser};
use syn::{Error, Expr, Ident, LitStr, Result, Token};

use crate::options::Options;

/// The name of the test that runs the files that do not have their own test yet.
const ADDED: &str = "added_since_the_build";
/// The name of the test that searches for the planted bugs. Only the systems know them, so they share one test.
const PLANTED: &str = "planted_bugs";
/// The name of the test that runs the regression scenarios. A project may get its first one without a rebuild.
const KEPT: &str = "regression_scenarios";

/// Generates the module of tests. `source` is the file that calls the macro, and `package` is the directory of its
/// `Cargo.toml`.
pub(crate) fn expand(input: TokenStream, source: &Path, package: &Path) -> Result<TokenStream> {
    let (directory, systems, options) = arguments.parse2(input)?;
    let (home, files) = find(&directory.value(), source, package).map_err(|why| Error::new(directory.span(), why))?;
    let seedbed = options.seedbed();
    let seeds = options.seeds();
    let tests = files.iter().zip(names(&files)).map(|(file, name)| {
        let path = Path::new(&directory.value()).join(file).display().to_string();
        quote! {
            #[::core::prelude::v1::test]
            fn #name() {
                // This makes the compiler read the file, so that deleting the file triggers a rebuild.
                const _: &[u8] =
                    ::core::include_bytes!(::core::concat!(::core::env!("CARGO_MANIFEST_DIR"), "/", #home, "/", #path));
                super::__scenario_test(::core::stringify!(#name), |test, systems, home| {
                    test.scenario(systems, home, #path);
                });
            }
        }
    });
    let added = Ident::new(ADDED, Span::call_site());
    let planted = Ident::new(PLANTED, Span::call_site());
    let kept = Ident::new(KEPT, Span::call_site());
    Ok(quote! {
        mod scenario {
            #(#tests)*

            #[::core::prelude::v1::test]
            fn #added() {
                // With an empty name, the printed command still runs the file after the next build.
                super::__scenario_test("", |test, systems, home| {
                    test.other_scenarios(systems, home, #directory, &[#(#files),*]);
                });
            }

            #[::core::prelude::v1::test]
            fn #planted() {
                super::__scenario_test(#PLANTED, |test, systems, home| test.planted_bugs(systems, home, #directory));
            }

            #[::core::prelude::v1::test]
            fn #kept() {
                super::__scenario_test(#KEPT, |test, systems, home| test.kept_scenarios(systems, home, #directory));
            }
        }

        // Outside of the module, where the names of tests cannot hide those in the arguments.
        #[cfg(test)]
        fn __scenario_test(name: &str, run: fn(&#seedbed::testing::Test, &[&dyn #seedbed::DynSystem], &::std::path::Path)) {
            let module = ::core::concat!(::core::module_path!(), "::scenario");
            let test = #seedbed::testing::Test::in_module(module, name, #seeds);
            run(&test, &[#(&#systems),*], &#seedbed::private::package(::core::env!("CARGO_MANIFEST_DIR")).join(#home));
        }
    })
}

fn arguments(input: ParseStream<'_>) -> Result<(LitStr, Vec<Expr>, Options)> {
    let usage = "expected a directory and systems, as in `scenario_tests!(\"scenarios\", MySystem, seeds = 10)`";
    let directory: LitStr = input.parse().map_err(|error| Error::new(error.span(), usage))?;
    let mut systems = Vec::new();
    while !input.is_empty() {
        input.parse::<Token![,]>()?;
        if input.is_empty() || Options::follow(input) {
            break;
        }
        systems.push(input.parse()?);
    }
    if systems.is_empty() {
        return Err(Error::new(directory.span(), usage));
    }
    Ok((directory, systems, Options::parse(input, &["seeds", "crate"])?))
}

/// Finds the nearest directory above `source` in which `directory` contains scenarios, and returns it with these
/// scenarios. The directory is relative to `package`, so that a copy of a project does not test the files of the
/// original.
fn find(directory: &str, source: &Path, package: &Path) -> std::result::Result<(String, Vec<String>), String> {
    if !Path::new(directory).components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(format!(
            "expected a path without `.` and `..`, as you would pass it to `cargo dst`, found `{directory}`"
        ));
    }
    let unreadable = |error| format!("cannot read the directory `{directory}`: {error}");
    // Cargo passes source paths relative to the workspace root, so the search ends there.
    for home in source.ancestors().skip(1).map(|home| Path::new(".").join(home)) {
        let mut files = BTreeSet::new();
        if home.join(directory).is_dir() {
            walk(&home.join(directory), Path::new(""), &mut files).map_err(unreadable)?;
        }
        if !files.is_empty() {
            let home = relative(&home, package).map_err(unreadable)?;
            return Ok((home.display().to_string(), files.into_iter().collect()));
        }
    }
    Err(format!(
        "no scenario: expected `*.toml` files in a directory `{directory}` beside or above {}",
        source.display()
    ))
}

/// Lists the files that get tests of their own. `other_scenarios` runs the rest, such as those in linked directories.
fn walk(directory: &Path, below: &Path, files: &mut BTreeSet<String>) -> io::Result<()> {
    for entry in fs::read_dir(directory.join(below))? {
        let entry = entry?;
        let file = below.join(entry.file_name());
        let has_extension = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
        if entry.file_type()?.is_dir() {
            walk(directory, &file, files)?;
        } else if has_extension && entry.path().is_file() {
            files.insert(file.display().to_string());
        }
    }
    Ok(())
}

fn relative(to: &Path, from: &Path) -> io::Result<PathBuf> {
    Ok(pathdiff::diff_paths(to.canonicalize()?, from.canonicalize()?).expect("both paths are absolute"))
}

/// Returns a distinct function name for each file.
fn names(files: &[String]) -> Vec<Ident> {
    let mut taken = BTreeSet::from([ADDED.to_owned(), PLANTED.to_owned(), KEPT.to_owned(), "gen".to_owned()]);
    let name = |file: &String| {
        let stem = file.strip_suffix(".toml").unwrap_or(file);
        let words = stem.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let mut plain = words.collect::<Vec<_>>().join("_").to_ascii_lowercase();
        if !plain.starts_with(|c: char| c.is_ascii_lowercase()) {
            plain.insert(0, '_');
        }
        let numbered = (2..).map(|number| format!("{plain}_{number}"));
        let mut free = [plain.clone()].into_iter().chain(numbered).filter(|name| taken.insert(name.clone()));
        // A keyword does not parse, except for `gen`.
        free.find_map(|name| syn::parse_str(&name).ok()).expect("there are enough numbers")
    };
    files.iter().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_file_has_a_name_of_its_own() {
        let files = ["kv/Slow-leader", "kv/slow_leader", "loop", "2pc", "é", ADDED].map(|stem| format!("{stem}.toml"));
        let names: Vec<String> = names(&files).iter().map(Ident::to_string).collect();
        assert_eq!(names, ["kv_slow_leader", "kv_slow_leader_2", "loop_2", "_2pc", "__2", "added_since_the_build_2"]);
    }

    #[test]
    fn the_directory_is_the_nearest_with_scenarios() {
        let found = |directory| find(directory, Path::new("../seedbed/tests/macros/main.rs"), Path::new("."));
        let files = || vec!["calm.toml".into(), "more/one-crash.toml".into()];
        assert_eq!(found("scenarios"), Ok(("../seedbed/tests/macros".into(), files())));
        assert_eq!(found("tests/macros/scenarios"), Ok(("../seedbed".into(), files())));
        for empty_or_missing in ["src", "no/such/directory"] {
            assert!(found(empty_or_missing).unwrap_err().starts_with("no scenario: expected `*.toml` files"));
        }
        assert!(found("../scenarios").unwrap_err().starts_with("expected a path without"));
    }

    #[test]
    fn each_invalid_use_has_its_error() {
        for (input, expected) in [
            ("Lock, \"scenarios\"", "expected a directory and systems"),
            ("\"scenarios\", seeds = 3", "expected a directory and systems"),
            ("\"scenarios\", Lock, timeout = 3", "unknown option `timeout`"),
        ] {
            let error = expand(input.parse().unwrap(), Path::new(""), Path::new("")).unwrap_err().to_string();
            assert!(error.contains(expected), "{input}: {error}");
        }
    }
}
