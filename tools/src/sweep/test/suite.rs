//! The tests of one executable: their names, their scenarios, and their runs on the real machine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use seedbed::program::{Executables, TestTarget};
use seedbed::{Scenario, Time};

use crate::base::exit::{BadInput, BadScenarios};
use crate::base::supervisor;

/// What the seeds vary. None of it is a fault: a correct test meets all of it on a busy machine.
const VARIATION: &str = r#"
schedule = { one_of = ["random", "pct"] }
wake_jitter = { one_of = ["20us", "100us", "1ms"] }
main = "1us"
event_budget = 1_000_000_000

[disk]
write = { one_of = [{ constant = "0ns" }, { uniform = ["1us", "100us"] }] }

[network]
order = "fifo"
latency = { uniform = ["5us", "200us"] }
"#;

/// The folders of the machine that a test sees, beside its own.
const SYSTEM_FOLDERS: [&str; 2] = ["/etc", "/usr"];

/// What holds for all tests of a command.
pub(crate) struct Settings {
    /// The folder in which `cargo test` builds them, and its flags.
    pub folder: PathBuf,
    pub flags: Vec<String>,
    /// Variables beside those of Cargo.
    pub env: BTreeMap<String, String>,
    /// The variables of `--env`, which take precedence. Their values are written to no file.
    pub secret_env: BTreeMap<String, String>,
    /// The virtual time that a test may take.
    pub time_limit: Duration,
    /// Whether some seeds make loopback a link.
    pub varies_loopback: bool,
}

/// A test, as its executable lists it.
pub(crate) struct ListedTest {
    pub name: String,
    /// Whether it has `#[ignore]`.
    pub is_ignored: bool,
}

/// The tests of one target.
pub(crate) struct Suite<'a> {
    pub target: TestTarget,
    settings: &'a Settings,
}

impl Settings {
    /// Builds the suites. From then on runs can start their executables.
    ///
    /// # Errors
    ///
    /// If they do not build.
    pub(crate) fn build(&self) -> Result<Vec<Suite<'_>>> {
        let help = "`cargo test` with the same flags must build them";
        let targets =
            TestTarget::build(&self.folder, &self.flags).map_err(|it| BadInput::error(it.to_string(), help))?;
        let mut executables = Executables::provided();
        for target in &targets {
            executables.paths.insert(target.name.clone(), target.path.canonicalize()?);
        }
        executables.provide();
        builtin::provide_variables(self.secret_env.clone());
        Ok(targets.into_iter().map(|target| Suite { target, settings: self }).collect())
    }
}

impl Suite<'_> {
    fn package(&self) -> &str {
        self.target.env.get("CARGO_MANIFEST_DIR").map_or("/", String::as_str)
    }

    /// The names of the variables whose values a scenario takes from the environment.
    pub(crate) fn passed_on(&self) -> Vec<String> {
        self.settings.secret_env.keys().cloned().collect()
    }

    /// The executable on the real machine, as Cargo starts it.
    fn command(&self) -> Result<Command> {
        let mut command = supervisor::command(&self.target.path)?;
        command.envs(self.target.env.iter().chain(&self.settings.env).chain(&self.settings.secret_env));
        command.current_dir(self.package()).stdin(Stdio::null());
        Ok(command)
    }

    /// Lists the tests.
    ///
    /// # Errors
    ///
    /// If the executable does not list them.
    pub(crate) fn list(&self) -> Result<Vec<ListedTest>> {
        let names = |flags: &[&str]| -> Result<Vec<String>> {
            let listed = self.command()?.args(["--list", "--format=terse"]).args(flags).output()?;
            if !listed.status.success() {
                let title = format!("`{}` does not list its tests: {}", self.target.name, listed.status);
                return Err(BadInput::error(title, String::from_utf8_lossy(&listed.stderr).trim()));
            }
            let name = |line: &str| Some(line.strip_suffix(": test").or(line.strip_suffix(": benchmark"))?.to_owned());
            Ok(String::from_utf8_lossy(&listed.stdout).lines().filter_map(name).collect())
        };
        let ignored = names(&["--ignored"])?;
        Ok(names(&[])?.into_iter().map(|name| ListedTest { is_ignored: ignored.contains(&name), name }).collect())
    }

    /// Whether a test passes on the real machine; `None` if it does not end within this much real time.
    ///
    /// # Errors
    ///
    /// If it cannot be started.
    pub(crate) fn passes_on_machine(&self, test: &str, limit: Duration) -> Result<Option<bool>> {
        let mut command = self.command()?;
        let began = Instant::now();
        command.args(["--exact", "--include-ignored", "--", test]).stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.spawn().with_context(|| format!("cannot start `{}`", self.target.path.display()))?;
        while child.try_wait()?.is_none() && began.elapsed() < limit {
            std::thread::sleep(Duration::from_millis(5));
        }
        let passes = child.try_wait()?.map(|status| status.success());
        supervisor::end(&mut child)?;
        Ok(passes)
    }

    /// The scenario of a test. Its path is below the target directory, but no file is written.
    ///
    /// # Errors
    ///
    /// If the time limit is none that a scenario can have.
    pub(crate) fn scenario(&self, test: &str) -> Result<Scenario> {
        let TestTarget { name, workspace, target_directory, .. } = &self.target;
        let settings = self.settings;
        let Settings { folder, flags, time_limit, varies_loopback, .. } = settings;
        let own = [workspace, target_directory].map(|folder| folder.display().to_string());
        let overlays: BTreeSet<&str> = SYSTEM_FOLDERS.into_iter().chain([&*own[0], &own[1], self.package()]).collect();
        let env = self.target.env.iter().chain(&settings.env);
        let env: BTreeMap<_, _> = env.filter(|(name, _)| !settings.secret_env.contains_key(*name)).collect();
        let table = serde_json::json!({ "system": {
            "name": "test", "folder": folder, "flags": flags, "target": name, "test": test,
            "cpus": { "draw": [2, 4] }, "overlays": overlays, "env": env, "pass_env": self.passed_on(),
        }});
        let loopback = if *varies_loopback { "loopback = { chance = 0.5 }\n" } else { "" };
        let text =
            format!("{}\n[run]\nquiet = \"{}\"{VARIATION}{loopback}", toml::to_string(&table)?, Time::new(*time_limit));
        let path = target_directory.join(format!("dst-test/{name}/{}.toml", test.replace("::", "/")));
        let path = path.strip_prefix(folder).unwrap_or(&path).display().to_string();
        Ok(Scenario::parse(&path, &text).map_err(BadScenarios::from)?)
    }
}
