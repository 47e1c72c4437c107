//! Tests of what `/proc`, `/sys` and `/etc` say about a node, mostly through the tools that an administrator uses. The
//! probes in `kernel_files.c` compare the formats with those of Linux.

use std::os::unix::fs::symlink;
use std::path::Path;

use super::*;

/// The output and the errors of a shell line, with one space between two words.
fn words(line: &str, cpus: usize) -> Vec<String> {
    let program = shell(&format!("exec 2>&1; {line}")).cpus(cpus);
    lines(&program).iter().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

#[test]
fn lscpu_finds_the_cores_and_their_caches() {
    let line = "lscpu --parse=CPU,CORE,SOCKET | grep -v '#' | tail -n 2; lscpu --caches=NAME,ONE-SIZE,ALL-SIZE";
    let caches = ["NAME ONE-SIZE ALL-SIZE", "L1d 32K 96K", "L1i 32K 96K", "L2 256K 768K", "L3 8M 8M"];
    assert_eq!(words(line, 3), [&["1,1,0", "2,2,0"][..], &caches].concat());

    // With more than 32 processors, a mask has two words.
    let line = "lscpu | grep -E '^(Core|Socket)'; cat /sys/devices/system/cpu/cpu33/topology/core_cpus";
    assert_eq!(words(line, 40), ["Core(s) per socket: 40", "Socket(s): 1", "02,00000000"]);
}

#[test]
fn df_finds_the_file_system_of_each_path() {
    let all = ["Filesystem Type Size Mounted on", "/dev/vda seedbed 1.0T /", "tmpfs tmpfs 2.0G /dev/shm"];
    assert_eq!(words("df -h --output=source,fstype,size,target", 2), all);

    let line = "df --output=target /usr/bin /proc/self /sys/block /sys/fs/cgroup /dev/null | tail -n +2";
    assert_eq!(words(line, 2), ["/", "/proc", "/sys", "/sys/fs/cgroup", "/dev"]);
}

#[test]
#[ignore = "needs procps: .ci/run psutil"]
fn free_agrees_with_the_control_group() {
    let line = "free -m | tail -n 2; echo $(($(cat /sys/fs/cgroup/memory.current) >> 20))";
    assert_eq!(words(line, 2), ["Mem: 4096 512 3584 0 0 3584", "Swap: 0 0 0", "512"]);
}

#[test]
#[ignore = "needs procps: .ci/run psutil"]
fn ps_lists_init_a_sleeper_a_zombie_and_itself() {
    // `sleep` never waits for the child that it has inherited from its shell.
    let line = "sh -c 'true & exec nice -n 5 sleep 9' & sleep 2; exec ps -e -o pid=,ppid=,user=,s=,ni=,etimes=,comm=";
    let rows = ["1 0 root S 0 86402 init", "100 1 user R 0 2 ps", "101 100 user S 5 2 sleep", "102 101 user Z 0 2 sh"];
    assert_eq!(words(line, 2), rows);
}

#[test]
fn the_disk_counts_its_syncs_until_a_power_loss() {
    // Prints the writes and their sectors, before and after a sync of 64 KiB.
    let show = "read _ _ _ _ _ _ _ writes _ sectors _ </proc/diskstats; echo $writes $sectors";
    let program = shell(&format!("head -c 65536 /dev/zero >f; {show}; sync f; {show}"));
    let run = seedbed::simulate(0, |sim| {
        let node = sim.node("a", std::future::pending);
        let inspect = || sim.wait(sim.spawn(node, output(program.clone())), SECOND).unwrap().0;
        let first = inspect();
        sim.crash(node);
        sim.boot(node);
        [first, inspect()]
    });
    assert_eq!(run.unwrap().value, [["0 0", "1 128"]; 2]);
}

#[test]
fn the_data_of_packages_is_in_etc_from_the_start() {
    let data = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/cert.pem", "/etc/alternatives/awk"];
    let of_host = Vec::from_iter(data.into_iter().filter(|path| Path::new(path).exists()));
    assert!(!of_host.is_empty());
    for path in of_host {
        let len = std::fs::metadata(path).unwrap().len();
        assert_eq!(words(&format!("wc -c <{path}"), 2), [len.to_string()], "{path}");
    }
}

#[test]
fn no_link_adds_to_etc() {
    const OF_HOST: &str = "/etc/ld.so.conf";
    assert!(Path::new(OF_HOST).exists());
    let overlay = tempfile::tempdir().unwrap();
    symlink(OF_HOST, overlay.path().join("link")).unwrap();

    let line = "before=$(ls /etc); cat $0/link || echo dangling; test \"$before\" = \"$(ls /etc)\" && echo same";
    assert_eq!(lines(&shell(line).arg(overlay.path().display()).overlay(overlay.path())), ["dangling", "same"]);
}

#[test]
fn a_private_file_of_etc_is_visible_only_if_it_is_mounted_itself() {
    let list = |directory| shell(&format!("ls {directory} | grep -x -e shadow -e ld.so.conf"));
    assert_eq!(lines(&list("/etc").overlay("/etc")), ["ld.so.conf"]);
    assert_eq!(lines(&list("/host").mount("/etc", "/host")), ["ld.so.conf"]);
    assert_eq!(lines(&list("/etc").mount("/etc/shadow", "/etc/shadow")), ["shadow"]);
    assert_eq!(lines(&list("/host").mount("/usr/../etc", "/host")), ["ld.so.conf"]);
}

#[test]
fn the_dynamic_linker_cannot_open_a_private_file_of_etc() {
    // Neither file is a library, but the linker notices that only in a file that it has read.
    let is_opened = |path: &str| {
        let errors = lines(&shell(&format!("LD_PRELOAD={path} /bin/true 2>&1"))).concat();
        assert!(errors.contains("cannot be preloaded"), "{errors}");
        !errors.contains("cannot open")
    };
    assert!(is_opened("/etc/ld.so.conf"));
    assert!(!is_opened("/etc/shadow"));
}
