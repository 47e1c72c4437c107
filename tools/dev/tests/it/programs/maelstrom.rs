//! `dst maelstrom` with the example nodes.

use std::fs;

use super::{Dst, apps, guide, lines_after};

#[test]
#[ignore = "builds the example programs: .ci/run programs_maelstrom"]
fn the_commands_of_the_guide_and_the_help_have_their_verdicts() {
    let build = "build --locked --release --package caspaxos --target-dir target";
    Dst::at(apps()).prepare(env!("CARGO"), build);
    let dst = Dst::in_scratch();
    fs::copy(apps().join("target/release/caspaxos"), dst.file("caspaxos")).unwrap();

    // The guide shows the beginning of each verdict below its command.
    for step in guide("maelstrom").split("\n$ dst ").skip(1) {
        let (line, rest) = step.split_once('\n').unwrap();
        let shown = rest.split("```").next().unwrap();
        let finds_a_bug = line.starts_with("maelstrom") && shown.lines().any(|line| line.starts_with("FAIL"));
        dst.run(line).expect(i32::from(finds_a_bug));
    }
    dst.assert_narrative("small.toml", &["FAIL linearizable", "'s accept .* is lost: "]);

    for line in lines_after("  cargo dst ", &dst.run("maelstrom --help").expect(0).out) {
        dst.run(&line).expect(0);
    }
}

#[test]
#[ignore = "needs Go, Java, Node, Python and Ruby: .ci/run programs_maelstrom"]
fn nodes_in_five_languages_need_no_flag_but_those_of_maelstrom() {
    // Within the work tree a script would see all files, also those that `dst` has failed to find.
    let dst = Dst::in_scratch();
    let sources = apps().join("echo");
    for directory in ["app/bin", "app/lib"] {
        fs::create_dir_all(dst.file(directory)).unwrap();
    }
    let scripts = ["echo.py", "echo.js", "echo.rb", "echo.sh"];
    for script in scripts {
        fs::copy(sources.join(script), dst.file(&format!("app/bin/{script}"))).unwrap();
    }
    for source in ["echo.go", "Echo.java"] {
        fs::copy(sources.join(source), dst.file(source)).unwrap();
    }
    dst.prepare("go", "build -o app/bin/echo echo.go");
    dst.prepare("javac", "-d classes Echo.java");
    dst.prepare("jar", "--create --file app/lib/echo.jar --main-class Echo -C classes .");
    for node in scripts.into_iter().chain(["echo"]) {
        let line = format!("maelstrom test -w echo --bin app/bin/{node} --node-count 2 --time-limit 10 --test-count 2");
        dst.run(&line).expect(0);
    }

    // A JDK that is not the distribution's is selected in one of two ways.
    dst.prepare("jlink", "--add-modules java.logging --output jdk");
    let jdk = dst.file("jdk");
    let mut by_path = Dst::at(&dst.directory).preferring(format!("{jdk}/bin"));
    by_path.env.push(("JAVA_HOME", None));
    let by_variable = Dst { env: vec![("JAVA_HOME", Some(jdk.clone().into()))], ..Dst::at(&dst.directory) };
    for selected in [by_path, by_variable] {
        selected.run("maelstrom -w echo --bin app/bin/echo.sh --node-count 1 --seeds 1 -o jdk.toml").expect(0);
        let log = dst.run("replay jdk.toml 0 --kind log").expect(0).out;
        assert!(log.contains(&format!("runs on {jdk}")), "{log}");
    }
}
