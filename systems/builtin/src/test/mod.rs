//! The system `test`: one test of a Cargo workspace, as a program on one node. `dst test` writes its scenarios.

pub(crate) mod variables;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::check::{Invariant, Violation};
use seedbed::event::{self, On};
use seedbed::history::{self, Op};
use seedbed::program::{Executable, Program};
use seedbed::scenario::Diagnostic;
use seedbed::{Client, Cluster, Manifest, NoArgs, Phase, System};
use serde::{Deserialize, Serialize};

pub(crate) const NAME: &str = "test";

/// The most lines of output that a failure shows: the last ones.
const MAX_LINES: usize = 200;

/// A test may well be busy for seconds. After this long, libtest too warns of one.
const LIVELOCK: Duration = Duration::from_secs(60);

/// The executable of a scenario, which is the same for all seeds.
#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub(crate) struct Test {
    folder: String,
    flags: Vec<String>,
    target: String,
}

/// One test of a Cargo workspace.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "TestParams")]
pub(crate) struct Params {
    /// The folder in which `cargo test` builds it.
    folder: String,
    /// The flags of that command, each as one word.
    flags: Vec<String>,
    /// Its target, as PACKAGE/KIND/NAME.
    target: String,
    /// Its full name.
    test: String,
    /// The number of processors that it sees.
    #[schemars(range(min = 1, max = 64))]
    cpus: usize,
    /// The folders of the machine that it sees. It changes only copies.
    overlays: Vec<String>,
    /// The environment. CARGO_MANIFEST_DIR is the working directory.
    env: BTreeMap<String, String>,
    /// Further variables, whose values come from the environment of `dst` and are masked in its output.
    #[serde(default)]
    pass_env: Vec<String>,
}

impl System for Test {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "One test of a Cargo workspace, for `dst test`").client_role(NAME);
        // Only the last phase ends with its workload, however long that takes.
        m.workload("idle", async |_, _: NoArgs| {}).workload("run", run).suggest(Phase::Final, "run");
        m.ops::<Run>().invariant::<LibtestResult>();
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        if !self.target.is_empty() {
            m.executable(Executable::cargo_test(&self.folder, &self.flags, &self.target));
        }
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        if (&self.folder, &self.flags, &self.target) != (&params.folder, &params.flags, &params.target) {
            cluster.refuse(Diagnostic::error("`folder`, `flags` and `target` cannot be drawn"));
        }
        if let Some(name) = params.pass_env.iter().find(|name| variables::get(name).is_none()) {
            cluster.refuse(Diagnostic::error(format!(
                "`pass_env` names the variable `{name}`, which is not set: set it for this command"
            )));
        }
        cluster.nodes(NAME, 1);
    }
}

/// The one operation of a run: the test with this name.
#[derive(Clone, Debug, Hash, Serialize)]
struct Run(String);

impl Op for Run {
    /// The exit code.
    type Ret = i32;
    const KINDS: &'static [&'static str] = &["test"];
}

async fn run(cx: Client<Params>, _: NoArgs) {
    let Params { target, test, cpus, overlays, env, pass_env, .. } = &*cx.params;
    // With more threads libtest would wait with a timeout, which hides a deadlock.
    let flags = ["--exact", "--include-ignored", "--nocapture", "--test-threads=1", "--quiet", "--", test];
    let program = Program::new(target).args(flags).cpus(*cpus).allow_panics().livelock_after(LIVELOCK);
    let program = program.current_dir(env.get("CARGO_MANIFEST_DIR").map_or("/", String::as_str));
    let program = env.iter().fold(program, |program, (name, value)| program.env(name, value));
    let program = pass_env.iter().fold(program, |program, name| {
        program.secret_env(name, &variables::get(name).expect("`build` has found the variable"))
    });
    let (call, lines) = (history::invoke(Run(test.clone())), Rc::new(RefCell::new(VecDeque::new())));
    let (mut child, printed) = (overlays.iter().fold(program, Program::overlay).spawn(), lines.clone());
    child.close_stdin();
    child.watch(move |line, _| {
        let mut printed = printed.borrow_mut();
        printed.push_back(line.to_owned());
        if printed.len() > MAX_LINES {
            printed.pop_front();
        }
    });
    let (mut has_begun, mut has_passed) = (false, false);
    while let Some(line) = child.next_line().await {
        has_begun |= line.ends_with("running 1 test");
        has_passed |= line.contains("test result: ok.");
    }
    let code = child.wait().await;
    call.ok(code);
    let output = own_output(test, lines.take());
    match code {
        0 if has_begun && has_passed => {}
        0 if has_begun => {
            event::note(Failed("failed", format!("the test has exited with code 0 before its end\n{output}")))
        }
        0 => event::note(Failed("missing", format!("`{target}` has no test `{test}`"))),
        101 => event::note(Failed("failed", format!("the test has failed\n{output}"))),
        code => event::note(Failed("failed", format!("the test has exited with code {code}\n{output}"))),
    }
}

/// What a test has printed, without the lines that libtest prints around it.
pub fn own_output(test: &str, lines: impl IntoIterator<Item = String>) -> String {
    let (failed, around) = (format!("{test} --- FAILED"), [format!("---- {test} stdout ----"), format!("    {test}")]);
    let is_own = |line: &String| {
        !["running 1 test", ".", "failures:"].contains(&line.as_str())
            && !around.contains(line)
            && !line.starts_with("test result: ")
            && !line.starts_with("note: run with `RUST_BACKTRACE=1`")
    };
    let own = lines.into_iter().filter(is_own).map(|line| line.replace(&failed, ""));
    own.collect::<Vec<_>>().join("\n").trim_matches('\n').to_owned()
}

struct Failed(&'static str, String);

/// The verdict is libtest's: a panic may be what the test wants.
#[derive(Default)]
struct LibtestResult;

impl Invariant for LibtestResult {
    const NAME: &'static str = NAME;

    fn subscribe(on: &mut On<Self>) {
        on.note(|_, _, Failed(about, text)| Err(Violation::about(*about, text)));
    }
}
