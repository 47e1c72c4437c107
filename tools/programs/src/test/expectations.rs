//! The file `dst-test.toml`, which gives the generated scenarios of tests their table `[expect]`:
//!
//! ```toml
//! [expect."cache::evicts_*"]
//! known = ["test:failed"]
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::existing_tests::NAME;
use seedbed::scenario::{Draft, Expect, ScenarioFile, Source, glob_matches};
use seedbed_tools::seam::{BadInput, BadScenarios, Loaded, files, scenarios};
use serde::Deserialize;

const FILE: &str = "dst-test.toml";

/// What a project expects of its tests.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TestExpectations {
    /// The keys are the names of tests, in which `*` matches any characters.
    expect: BTreeMap<String, Expect>,
}

impl TestExpectations {
    /// Reads the nearest file in the directory of some tests or above it, if there is one.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or is invalid.
    pub(crate) fn load(directory: &Path) -> Result<TestExpectations> {
        let Some(file) = directory.ancestors().map(|it| it.join(FILE)).find(|file| file.exists()) else {
            return Ok(TestExpectations::default());
        };
        let expectations: TestExpectations = toml::from_str(&files::read_text(&file)?).map_err(|error| {
            let title = format!("`{}` is invalid: {}", file.display(), error.to_string().trim_end());
            BadInput::error(title, "write a table such as [expect.\"NAME OF TEST\"], with the keys of [expect]")
        })?;
        for table in expectations.expect.values() {
            let keys = [("avoid_known", table.avoid_known.is_some()), ("reaches", !table.reaches.is_empty())];
            if let Some((key, _)) = keys.into_iter().find(|(_, is_given)| *is_given) {
                let title = format!("`{key}` has no effect in `{}`", file.display());
                return Err(BadInput::error(title, "remove the key, which applies only to a scenario file"));
            }
        }
        Ok(expectations)
    }

    /// The union of the tables that match any of these tests.
    pub(crate) fn of(&self, tests: &[String]) -> Expect {
        let mut union = Expect::default();
        for (pattern, table) in &self.expect {
            if tests.iter().any(|test| glob_matches(pattern, test)) {
                let Expect { run, sweep, windows, sweep_seeds, fails, known, avoid_known: _, reaches: _, unreachable } =
                    table.clone();
                union.run.extend(run);
                union.sweep.extend(sweep);
                union.sweep_seeds = union.sweep_seeds.max(sweep_seeds);
                union.windows.extend(windows);
                union.fails.extend(fails);
                union.known.extend(known);
                union.unreachable.extend(unreachable);
            }
        }
        union
    }
}

/// Gives the scenario of a test the expectations that its `dst-test.toml` has today. Any other scenario is returned as
/// it is, and so is that of a test without such a file.
///
/// # Errors
///
/// If that file is invalid.
pub(super) fn with_current_expectations(loaded: Loaded<'_>) -> Result<Loaded<'_>> {
    #[derive(Deserialize)]
    struct TestSystem {
        directory: PathBuf,
        #[serde(default)]
        tests: Vec<String>,
    }

    if loaded.scenario.system() != NAME || loaded.frozen().is_some() {
        return Ok(loaded);
    }
    let path = loaded.scenario.path();
    let mut file = ScenarioFile::read(path, loaded.scenario.source())?;
    let Ok(TestSystem { directory, tests }) = file.system.clone().try_into() else { return Ok(loaded) };
    let expect = TestExpectations::load(&Path::new(".").join(directory).canonicalize().unwrap_or_default())?.of(&tests);
    if expect == Expect::default() || expect == file.expect {
        return Ok(loaded);
    }
    file.expect = expect;
    let draft = Draft::new(Source::new(path, &file.to_string()));
    Ok(scenarios::load_derived(&draft, loaded).map_err(BadScenarios::from)?)
}
