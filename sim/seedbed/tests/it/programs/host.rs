//! Tests of a program's view of the host: mounts, root directories, users, the processor and the name server.
//!
//! Most tests run a shell line and compare its standard output. A command that must fail, such as `cat` on a hidden
//! file, writes only to standard error, and so adds no line.
//!
//! In the scripts, `${0%/*}` is the directory of the script. The *prefix* of `PREFIX/bin/NAME` is the directory in
//! which that executable is installed.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use seedbed_linux::program::{InitialDisk, OWNERS};

use super::*;

/// A shell that runs in a root directory of its own, as in a container.
fn shell_in(root: impl AsRef<Path>, line: &str) -> Program {
    Program::new("sh").args(["-c", line]).root(root.as_ref())
}

/// Runs a program on the node `a`, and returns its exit code.
fn exit_code(program: &Program) -> i32 {
    let (_, code) = run(program, 1, Policy::Random).value;
    code
}

/// Creates files below a directory. A text that begins with `->` is the target of a symbolic link.
fn create_files(directory: &Path, files: &[(&str, &str)]) {
    for (path, text) in files {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if let Some(target) = text.strip_prefix("->") {
            symlink(target, path).unwrap();
        } else {
            fs::write(&path, text).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
}

/// Compiles a program in C with further flags.
fn compile(path: &Path, source: &str, flags: &[&str]) -> PathBuf {
    let file = path.with_extension("c");
    fs::write(&file, source).unwrap();
    assert!(Command::new("cc").args(["-O1", "-w", "-o"]).args([path, &file]).args(flags).status().unwrap().success());
    path.to_owned()
}

/// Fills a root directory with a few of the host's commands, the libraries that they need, and three small files.
fn install_commands(root: &Path) {
    let copy = r#"cd "$0" && for command in sh cat ls mv rm sync; do
        path=$(command -v $command) && install -D "$path" usr/bin/$command &&
        for library in $(ldd "$path" | grep -o '/[^ ]*'); do install -D "$library" ".$library"; done; done"#;
    assert!(Command::new("sh").args(["-c", copy]).arg(root).status().unwrap().success());
    create_files(
        root,
        &[("bin", "->/usr/bin"), ("etc/app/one", "1\n"), ("etc/app/two", "2\n"), ("var/lib/app/kept", "3\n")],
    );
}

#[test]
fn a_link_in_a_mount_is_resolved_on_the_node() {
    let host = tempfile::tempdir().unwrap();
    let files = [
        ("app/bin/start", "->../lib/start"),
        ("app/lib/start", "#!/bin/sh\ncat \"$(dirname \"$(readlink -f \"$0\")\")/word\"\n"),
        ("app/lib/word", "beside\n"),
        ("app/settings", "->../outside/settings"),
        ("app/logs", "->/tmp/no-such-logs"),
        ("outside/settings", "outside\n"),
        ("app/absolute", &format!("->{}/outside", host.path().display())),
        ("app/up", "->.."),
    ];
    create_files(host.path(), &files);

    // Only `app` is mounted, so no link or `..` may reach `outside`. A link to a directory of the node does work.
    let line = "/app/bin/start; readlink /app/settings; \
                cat /app/settings /app/absolute/settings /app/up/outside/settings /app/no/../absolute/settings; \
                ls /app/absolute/; mkdir /tmp/no-such-logs; echo logged >/app/logs/a; cat /tmp/no-such-logs/a";
    let program = shell(line).mount(host.path().join("app"), "/app");
    assert_eq!(lines(&program), ["beside", "../outside/settings", "logged"]);

    // A file that the test adds below a link is created at the link's target.
    let program = program.file("/app/absolute/given", "");
    assert_eq!(lines(&program), ["beside", "../outside/settings", "given", "logged"]);
}

#[test]
fn the_dynamic_linker_resolves_the_links_of_a_mount_on_the_node() {
    let host = tempfile::tempdir().unwrap();
    let absolute = format!("->{}/outside.so", host.path().display());
    create_files(host.path(), &[("app/of-host.so", &absolute), ("app/of-node.so", "->/app/inside.so")]);
    let source = r#"__attribute__((constructor)) void say() { write(1, "loaded\n", 7); }"#;
    let library = compile(&host.path().join("outside.so"), source, &["-include", "unistd.h", "-shared", "-fPIC"]);
    fs::copy(library, host.path().join("app/inside.so")).unwrap();

    let preloading = |path: &str| lines(&shell(":").env("LD_PRELOAD", path).mount(host.path().join("app"), "/app"));
    assert!(preloading("/app/of-host.so").is_empty());
    assert_eq!(preloading("/app/of-node.so"), ["loaded"]);
}

#[test]
fn the_library_of_antithesis_is_hidden_but_a_program_that_is_linked_with_it_loads() {
    let host = tempfile::tempdir().unwrap();
    let root = host.path();
    install_commands(root);
    create_files(root, &[("usr/lib/other", "")]);
    let library = compile(&root.join("usr/lib/libvoidstar.so"), "int answer() { return 7; }", &["-shared", "-fPIC"]);
    let source = r#"
        #include <dlfcn.h>
        #include <stdio.h>
        #include <sys/stat.h>
        int answer();
        int main() {
            const char *path = "/usr/lib/libvoidstar.so";
            struct stat status;
            printf("stat %d, dlopen %d, answer %d\n", stat(path, &status), dlopen(path, RTLD_NOW) != 0, answer());
        }"#;
    let directory = format!("-L{}/usr/lib", root.display());
    let executable = compile(&root.join("usr/bin/linked"), source, &[&directory, "-lvoidstar", "-ldl"]);

    // The library is in an image whose `/lib` is a directory, in a mount, and on the disk.
    for program in [
        shell_in(root, "linked"),
        Program::new(&executable).mount(&library, "/usr/lib/libvoidstar.so"),
        shell("cat /app/lib/libvoidstar.so >/usr/lib/libvoidstar.so && /app/bin/linked")
            .mount(root.join("usr"), "/app"),
    ] {
        assert_eq!(lines(&program), ["stat -1, dlopen 0, answer 7"]);
    }
}

#[test]
fn no_link_of_a_root_directory_leads_to_the_host() {
    let host = tempfile::tempdir().unwrap();
    let root = host.path().join("root");
    let outside = host.path().join("outside");

    // The same absolute path exists on the host and in the root directory, with different contents.
    let within = format!("root{}/of-image", outside.display());
    let absolute = format!("->{}", outside.display());
    let files = [("outside/of-host", ""), (&within, ""), ("root/app", &absolute), ("root/up", "->../outside")];
    create_files(host.path(), &files);
    install_commands(&root);

    // `/app` must lead to the copy in the root directory, and `/up` nowhere. No path may reach the file `of-host`.
    let inspect = "ls /app/ /up/; cat /app/of-host || cat /up/of-host || cat /no/../app/of-host || echo hidden";
    assert_eq!(lines(&shell_in(&root, inspect)), ["/app/:", "of-image", "hidden"]);

    // The paths of added files and of mounts are resolved within the root directory too.
    let given = shell_in(&root, inspect).file("/app/a", "").mount(root.join("etc"), "/up/b");
    assert_eq!(lines(&given), ["/app/:", "a", "of-image", "", "/up/:", "b", "hidden"]);

    // The host's file also stays hidden if the program replaces the link by a directory.
    assert_eq!(
        lines(&shell_in(&root, &format!("rm /app; mv /var/lib/app /app; {inspect}"))),
        ["/app/:", "kept", "hidden"]
    );

    // The same holds if the node's disk already has a directory at the path of the link.
    let program = shell_in(&root, inspect);
    let create_and_inspect = || async move {
        seedbed::fs::create_dir_all("/app").await.unwrap();
        output(program).await.0
    };
    let run = seedbed::simulate(0, |sim| sim.wait(sim.client("a", create_and_inspect()), SECOND).unwrap());
    assert_eq!(run.unwrap().value, ["/app/:", "of-image", "hidden"]);
}

#[test]
fn all_of_a_prefix_is_visible_only_if_it_is_marked_as_an_installation() {
    let host = tempfile::tempdir().unwrap();
    let script = "#!/bin/sh\nls ${0%/*}/..\n";
    create_files(host.path(), &[("bin/list", script), ("share/table", ""), ("notes", ""), ("release", "")]);

    let program = Program::new(host.path().join("bin/list"));
    assert_eq!(lines(&program), ["bin", "share"]);

    // This file marks the prefix as an environment of conda.
    create_files(host.path(), &[("conda-meta/history", "")]);
    assert_eq!(lines(&program), ["bin", "conda-meta", "notes", "release", "share"]);
}

#[test]
fn a_command_of_a_virtual_environment_keeps_its_path_and_sees_its_python() {
    let host = tempfile::tempdir().unwrap();
    let top = host.path().canonicalize().unwrap();
    let python = format!("{}/venv/bin/python", top.display());
    let files = [
        ("venv/pyvenv.cfg", ""),
        ("venv/bin/python", "->../../base/bin/python3"),
        ("venv/bin/tool", &format!("#!{python}\n")),
        ("base/lib/os.py", ""),
        ("base/bin/pip", ""),
    ];
    create_files(&top, &files);

    // This stand-in for Python prints its own path, and 0 if it sees both the environment and the base installation.
    let source = r#"int main(int count, char **words) {
        printf("%s %d\n", words[0], access(TOP "/venv/pyvenv.cfg", 0) + access(TOP "/base/lib/os.py", 0)); }"#;
    compile(
        &top.join("base/bin/python3"),
        source,
        &["-include", "stdio.h", "-include", "unistd.h", &format!("-DTOP={top:?}")],
    );

    for command in ["venv/bin/python", "venv/bin/tool"] {
        let executable = Executable::installed(top.join(command)).named(command);
        executable.prepare().unwrap();
        assert_eq!(lines(&Program::new(command)), [format!("{python} 0")], "{command}");
    }
}

#[test]
fn an_installed_executable_keeps_its_path_and_sees_its_installation_alone() {
    let host = tempfile::tempdir().unwrap();
    let script = "#!/bin/sh\necho $0; cat ${0%/*}/../share/word; test -e ${0%/*}/../../other || echo hidden\n";
    create_files(host.path(), &[("prefix/bin/serve", script), ("prefix/share/word", "shared\n"), ("other", "")]);
    let path = host.path().join("prefix/bin/serve");
    assert_eq!(lines(&Program::new(&path)), [path.to_str().unwrap(), "shared", "hidden"]);

    // Another program sees the executable only with `install`. Otherwise the shell exits with 127, for "not found".
    assert_eq!(lines(&shell("serve").install(path.to_str().unwrap()))[1], "shared");
    assert_eq!(exit_code(&shell(path.to_str().unwrap())), 127);
}

#[test]
fn any_other_executable_is_at_the_same_path_wherever_it_was_built() {
    let digest_in_new_directory = || {
        let host = tempfile::tempdir().unwrap();
        create_files(host.path(), &[("tool", "#!/bin/sh\necho $0; cat ${0%/*}/word\n"), ("word", "beside\n")]);
        let run = run(&Program::new(host.path().join("tool")), 1, Policy::Random);
        assert_eq!(run.value.0, ["/opt/tool/tool", "beside"]);
        run.digest
    };
    assert_eq!(digest_in_new_directory(), digest_in_new_directory());
}

#[test]
fn a_root_directory_is_all_that_a_program_reads() {
    let root = tempfile::tempdir().unwrap();
    install_commands(root.path());
    let line = "ls /etc/app; cat /etc/app/one /etc/hostname; /bin/ls /usr/bin; test -e /usr/share || echo hidden";
    // The simulator adds `/etc/hostname`, with the name of the node. The rest comes from `install_commands`.
    let expected = ["one", "two", "1", "a", "cat", "ls", "mv", "rm", "sh", "sync", "hidden"];
    assert_eq!(lines(&shell_in(&root, line)), expected);
}

/// A root directory with the user `app`, who owns `/var/lib/app`.
fn root_with_users() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    install_commands(root.path());

    // Each entry has the mode, the user, the group and the path.
    let owners = ["700 7 8 var/lib/app", "644 7 8 var/lib/app/kept", "640 0 9 etc/app/two"].join("\0");
    let passwd = "root:x:0:0::/root:/bin/sh\napp:x:7:8::/var/lib/app:/bin/sh\n";
    create_files(
        root.path(),
        &[(OWNERS, &owners), ("etc/passwd", passwd), ("etc/group", "app:x:8:\nstaff:x:9:other,app\n")],
    );
    root
}

#[test]
fn a_user_is_looked_up_in_the_root_directory() {
    let root = root_with_users();

    // Prints the user id, the group id, the supplementary groups and the home directory.
    let line = "while read key first rest; do case $key in Uid:|Gid:) echo $first;; Groups:) echo $first $rest;; esac; \
                done </proc/self/status; echo $HOME";
    let program = |user| shell(line).root(root.path()).user(user);
    let expected = [
        ("app", "7,8,8 9,/var/lib/app"),
        ("7:staff", "7,9,9,/var/lib/app"),
        ("0:3", "0,3,3,/root"),
        ("42", "42,0,0,/"),
    ];
    for (user, expected) in expected {
        assert_eq!(lines(&program(user)).join(","), expected);
    }

    for (user, expected) in [("nobody", "has no user `nobody`"), ("app:wheel", "has no group `wheel`")] {
        let unknown = program(user);
        let run = seedbed::simulate(0, |sim| drop(sim.wait(sim.client("a", output(unknown)), SECOND)));
        let error = run.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_owners_and_accounts_of_a_root_directory_apply_to_a_program_with_a_user() {
    let root = root_with_users();

    // Each permitted step prints a word: `2` needs the group `staff`; `3`, `kept` and `wrote` need the user `app`; and
    // `removed` needs root. The last word shows whose `/etc/group` the program sees.
    let line = "cat /etc/app/two /var/lib/app/kept; ls /var/lib/app; echo >>/var/lib/app/kept && echo wrote; \
                rm -f /etc/app/one && echo removed; read first </etc/group; echo $first";
    let program = shell(line).root(root.path());

    // Without a user, the owners do not apply, and the simulator provides the accounts.
    assert_eq!(lines(&program).join(" "), "2 3 kept wrote removed root:x:0:");
    for (user, expected) in
        [("root", "2 3 kept wrote removed app:x:8:"), ("app", "2 3 kept wrote app:x:8:"), ("42", "app:x:8:")]
    {
        assert_eq!(lines(&program.clone().user(user)).join(" "), expected);
    }
}

#[test]
fn root_changes_the_owner_of_a_deep_tree_of_the_host_but_cannot_write_to_a_mount() {
    let host = tempfile::tempdir().unwrap();
    create_files(host.path(), &[("a/b/c/d/e/f/g/h/file", "")]);
    let line = "chown -R 7 $0/a && stat -c %u $0/a $0/a/b/c/d/e/f/g/h/file; test -w /mounted || echo read-only";
    let program = shell(line).arg(host.path().display()).overlay(host.path()).mount(host.path(), "/mounted");
    assert_eq!(lines(&program.user("root")), ["7", "7", "read-only"]);
}

#[test]
fn changes_to_a_root_directory_are_on_the_disk_and_need_a_sync() {
    let root = tempfile::tempdir().unwrap();
    install_commands(root.path());
    let change = "echo more >>/etc/app/one; rm /etc/app/two; mv /var/lib/app /var/lib/moved; echo new >/var/lib/new";
    let inspect = "cat /etc/app/* /var/lib/*/kept; ls /var/lib";
    let after_power_loss = |line: String, seed| {
        let change = shell_in(&root, &line);
        let inspect = shell_in(&root, inspect);
        let run = seedbed::simulate(seed, |sim| {
            let node = sim.node("a", std::future::pending);
            sim.wait(sim.spawn(node, output(change)), SECOND).unwrap();
            sim.crash(node);
            sim.boot(node);
            sim.wait(sim.spawn(node, output(inspect)), SECOND).unwrap().0.join(" ")
        });
        run.unwrap().value
    };

    // The words are the contents of the files that remain, and then the names in `/var/lib`.
    assert_eq!(after_power_loss(format!("{change}; sync"), 0), "1 more 3 moved new");

    // Without a sync, some power loss undoes all changes, and none loses a file of the image that was only moved.
    seeds::reach(&["1 2 3 app"], 30, |seed| [after_power_loss(change.to_owned(), seed)]);
    for seed in seeds::sample(3, 30) {
        let state = after_power_loss(change.to_owned(), seed);
        assert!(state.contains("3 "), "seed {seed}: {state}");
    }

    // The host's copy is never changed.
    assert_eq!(fs::read_to_string(root.path().join("etc/app/one")).unwrap(), "1\n");
}

#[test]
fn an_open_directory_of_the_lower_layer_follows_a_rename() {
    let root = tempfile::tempdir().unwrap();
    install_commands(root.path());
    // The working directory is moved itself, and the directory of descriptor 3 moves with its parent.
    let line = "cd /etc/app; exec 3</var/lib/app; mv /etc/app /etc/moved; mv /var/lib /var/moved; \
                cat one /proc/self/fd/3/kept; echo new >new; cat /etc/moved/new";
    assert_eq!(lines(&shell_in(&root, line)), ["1", "3", "new"]);
}

#[test]
fn an_initial_disk_keeps_links_owners_and_removals() {
    let prepare = shell("echo a >f; ln f hard; ln -s f soft; mkfifo fifo; chown 1000:8 f; rm /usr/bin/env");
    let prepare = prepare.user("root");
    let capture = async || {
        output(prepare).await;
        InitialDisk::capture().await.unwrap()
    };
    let disk = seedbed::simulate(0, |sim| sim.wait(sim.client("a", capture()), SECOND)).unwrap().value.unwrap();

    let inspect = async |disk: InitialDisk| {
        disk.restore().await.unwrap();
        let line =
            "echo b >>hard; cat soft; stat -c %g f; test -p fifo && echo fifo; test -e /usr/bin/env || echo gone";
        output(shell(line)).await.0
    };
    let run = seedbed::simulate(0, |sim| sim.wait(sim.client("b", inspect(disk)), SECOND)).unwrap();

    // Both links still lead to `f`, which has kept its group. The FIFO and the removal have survived too.
    assert_eq!(run.value.unwrap(), ["a", "b", "8", "fifo", "gone"]);
}

#[test]
fn the_name_server_knows_the_nodes() {
    let source = r#"
        #include <resolv.h>
        #include <stdio.h>
        // Prints the byte of the reply that lies this far before its end, or -1 if there is no answer.
        void query(const char *name, int type, int options, int from_end) {
            unsigned char reply[512];
            res_init();
            _res.options |= options;
            int len = res_query(name, C_IN, type, reply, sizeof reply);
            printf("%d\n", len < 0 ? -1 : reply[len - from_end]);
        }
        int main() {
            query("a", T_A, 0, 1);                       // The last byte of the address, over UDP.
            query("A.", T_A, RES_USEVC, 1);              // The same over TCP.
            query("1.0.0.10.in-addr.arpa", T_PTR, 0, 2); // The last letter of the name.
            query("b", T_A, 0, 1);                       // No node has this name.
        }"#;
    let host = tempfile::tempdir().unwrap();
    let program = Program::new(compile(&host.path().join("query"), source, &["-lresolv"]));

    // The node has the address 10.0.0.1 and the name `a`, which is 97 in ASCII.
    assert_eq!(lines(&program), ["1", "1", "97", "-1"]);
}

/// `.ci/run processors` runs the same program on processors of both vendors.
#[test]
fn programs_see_one_fixed_processor() {
    let expected = [
        "Simulated processor",
        "cpuid: 46080 bytes, hash cc221768",
        "XCR0 is 0x7, and both halves of ymm1 come back",
        "xsave: 832 bytes, hash 49f37268",
        "signal frame: 2692 bytes, hash 0e78dd01",
        "AT_HWCAP2 0, AT_MINSIGSTKSZ 3392",
        "caches of 32, 256 and 8192 KiB",
        "Haswell 1, AVX2 1, AVX-512 0",
    ];
    let host = tempfile::tempdir().unwrap();
    for linking in ["-Wl,-z,lazy", "-static"] {
        let path = compile(
            &host.path().join(linking),
            include_str!("../../../../testing/programs/probes/processor.c"),
            &[linking],
        );
        assert_eq!(lines(&Program::new(path)), expected, "{linking}");
    }
    assert_eq!(lines(&shell("grep -m 1 -ow 'avx.' /proc/cpuinfo")), ["avx2"]);
}

#[test]
fn the_cpu_id_is_fixed_and_rdrand_comes_from_the_seed() {
    let source = r#"
        #include <cpuid.h>
        #include <stdio.h>
        int main() {
            unsigned eax, ebx, ecx, edx, limit = 9;
            unsigned long random;
            unsigned char is_valid;
            __cpuid(1, eax, ebx, ecx, edx);
            asm volatile("lsl %1, %0" : "+r"(limit) : "r"(0x7B));
            asm volatile("rdrand %0; setc %1" : "=r"(random), "=q"(is_valid));
            printf("%u %u %u\n%lu\n", ebx >> 24, limit, is_valid, random);
        }"#;
    let host = tempfile::tempdir().unwrap();
    let program = Program::new(compile(&host.path().join("ask"), source, &[]));
    let [first, again, other] = [1, 1, 2].map(|seed| run(&program, seed, Policy::Random).value.0);

    // The first line has the number of the CPU from `cpuid`, the same from the limit of segment 0x7B, where Linux keeps
    // it, and the success flag of `rdrand`. The second line is the random number.
    assert_eq!(first[0], "0 0 1");
    assert_eq!(first, again);
    assert_ne!(first, other);
}

#[test]
fn the_settings_of_the_terminal_can_be_changed() {
    // `stty` works on its standard input, whereas the terminal is the standard output.
    let line = "exec <&1; stty echo rows 30 && stty size && stty -a | grep -ow -- '-*echo'";
    assert_eq!(lines(&shell(line).terminal(true)), ["30 0", "echo"]);
}

#[test]
#[ignore = "needs the sanitizers of GCC: .ci/run programs_runtimes"]
fn sanitizers_run_or_are_refused_by_name() {
    let host = tempfile::tempdir().unwrap();

    // Without arguments, the program is correct. With one, it reads past its buffer, and with two, it shifts by 33
    // bits. It locks a mutex because both AddressSanitizer and our preloaded library replace that function.
    let source = "#include <pthread.h>
        int main(int count) {
            static pthread_mutex_t mutex;
            pthread_mutex_lock(&mutex);
            return ((volatile char *)__builtin_calloc(8, 1))[count == 2 ? 8 : 0] << 11 * count;
        }";
    let build = |name: &str| compile(&host.path().join(name), source, &["-O0", &format!("-fsanitize={name}")]);

    let program = Program::new(build("address"));
    assert_eq!(exit_code(&program), 0);
    let signature = |program| super::failures::failure_of(program).signature;
    assert_eq!(signature(program.arg("overflow")), "program:address:sanitizer:heap-buffer-overflow");

    let program = Program::new(build("undefined"));
    assert_eq!(exit_code(&program), 0);
    assert_eq!(signature(program.args(["shift"; 2])), "program:undefined:sanitizer:undefined-behavior");

    for (flag, name) in [("thread", "ThreadSanitizer"), ("leak", "LeakSanitizer")] {
        let error = Executable::installed(build(flag)).prepare().unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
#[ignore = "needs musl: .ci/run programs_runtimes"]
fn musl_is_simulated_like_any_other_c_library() {
    let source = r#"
        #include <netdb.h>
        #include <pthread.h>
        #include <stdio.h>
        #include <unistd.h>
        void *work(void *unused) { sleep(5); return fopen("made", "w"); }
        int main() {
            pthread_t thread;
            pthread_create(&thread, 0, work, 0);
            pthread_join(thread, 0);
            printf("%d %d %d\n", access("made", F_OK), access("/etc/shadow", F_OK), !gethostbyname("no-such-node"));
        }"#;
    let host = tempfile::tempdir().unwrap();
    fs::write(host.path().join("main.c"), source).unwrap();
    let build = "musl-gcc -w main.c -o main && install -D /lib/ld-musl-x86_64.so.1 lib/ld-musl-x86_64.so.1";
    assert!(Command::new("sh").args(["-c", build]).current_dir(&host).status().unwrap().success());

    // The new file exists, the host's file does not, and the unknown name is not resolved.
    for program in [Program::new(host.path().join("main")), Program::new("/main").root(host.path())] {
        assert_eq!(lines(&program), ["0 -1 1"]);
    }
}

#[test]
fn the_monotonic_clock_and_the_boot_id_change_at_a_reboot_but_not_at_a_kill() {
    let inspect = shell("sleep 2; cat /proc/uptime /proc/sys/kernel/random/boot_id");
    let run = seedbed::simulate(0, |sim| {
        let node = sim.node("a", std::future::pending);
        let inspect = || sim.wait(sim.spawn(node, output(inspect.clone())), 3 * SECOND).unwrap().0;
        let first = inspect();
        drop(sim.inject(seedbed::fault::Fault::Kill(vec![node])));
        sim.boot(node);
        let killed = inspect();
        sim.crash(node);
        sim.boot(node);
        [first, killed, inspect()]
    });

    // Each output has the uptime in its first line, and the boot id in its second. The uptime begins at one day in a
    // new run, and at 30 s after a reboot. Each inspection sleeps for 2 s.
    let [first, killed, rebooted] = run.unwrap().value;
    assert_eq!([&first[0], &killed[0], &rebooted[0]], ["86402.00 86402.00", "86404.00 86404.00", "32.00 32.00"]);
    assert!(first[1] == killed[1] && killed[1] != rebooted[1], "{first:?} {killed:?} {rebooted:?}");
}
