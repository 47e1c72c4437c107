//! `dst maelstrom` with the example nodes.

use std::fs;

use e2e::Exit;

use super::{Lab, apps, guide, lines_after, path_preferring, prepare, project_at};

#[test]
#[ignore = "builds the example programs: .ci/run programs_maelstrom"]
fn the_commands_of_the_guide_and_the_help_have_their_verdicts() {
    let build = "build --locked --release --package caspaxos --target-dir target";
    prepare(&project_at(apps()), env!("CARGO"), build);
    let lab = Lab::in_scratch();
    fs::copy(apps().join("target/release/caspaxos"), lab.file("caspaxos")).unwrap();

    // The guide shows the beginning of each verdict below its command.
    for step in guide("maelstrom").split("\n$ dst ").skip(1) {
        let (line, rest) = step.split_once('\n').unwrap();
        let shown = rest.split("```").next().unwrap();
        let finds_a_bug = line.starts_with("maelstrom") && shown.lines().any(|line| line.starts_with("FAIL"));
        lab.dst(line).expect(if finds_a_bug { Exit::BugFound } else { Exit::Passed });
    }
    lab.assert_narrative("small.toml", &["FAIL linearizable", "'s accept .* is lost: "]);

    for line in lines_after("  cargo dst ", &lab.dst("maelstrom --help").expect(Exit::Passed).out) {
        lab.dst(&line).expect(Exit::Passed);
    }
}

#[test]
#[ignore = "needs Go, Java, Node, Python and Ruby: .ci/run programs_maelstrom"]
fn nodes_in_five_languages_need_no_flag_but_those_of_maelstrom() {
    // Within the work tree a script would see all files, also those that `dst` has failed to find.
    let lab = Lab::in_scratch();
    let sources = apps().join("echo");
    for directory in ["app/bin", "app/lib"] {
        fs::create_dir_all(lab.file(directory)).unwrap();
    }
    let scripts = ["echo.py", "echo.js", "echo.rb", "echo.sh"];
    for script in scripts {
        fs::copy(sources.join(script), lab.file(&format!("app/bin/{script}"))).unwrap();
    }
    for source in ["echo.go", "Echo.java"] {
        fs::copy(sources.join(source), lab.file(source)).unwrap();
    }
    prepare(&lab, "go", "build -o app/bin/echo echo.go");
    prepare(&lab, "javac", "-d classes Echo.java");
    prepare(&lab, "jar", "--create --file app/lib/echo.jar --main-class Echo -C classes .");
    for node in scripts.into_iter().chain(["echo"]) {
        let line = format!("maelstrom test -w echo --bin app/bin/{node} --node-count 2 --time-limit 10 --test-count 2");
        lab.dst(&line).expect(Exit::Passed);
    }

    // A JDK that is not the distribution's is selected in one of two ways.
    prepare(&lab, "jlink", "--add-modules java.logging --output jdk");
    let jdk = lab.file("jdk");
    let by_path = project_at(lab.directory()).with_env("PATH", path_preferring(format!("{jdk}/bin")));
    let by_path = by_path.without_env("JAVA_HOME");
    let by_variable = project_at(lab.directory()).with_env("JAVA_HOME", &jdk);
    for selected in [by_path, by_variable] {
        selected
            .dst("maelstrom -w echo --bin app/bin/echo.sh --node-count 1 --seeds 1 -o jdk.toml")
            .expect(Exit::Passed);
        let log = lab.dst("replay jdk.toml 0 --kind log").expect(Exit::Passed).out;
        assert!(log.contains(&format!("runs on {jdk}")), "{log}");
    }
}
