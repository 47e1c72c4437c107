//! What must not take more and more memory. One test at a time in a process of its own, whose memory is measured.

use std::cell::Cell;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::rc::Rc;
use std::sync::Mutex;
use std::time::Duration;

use seedbed::fs::{self, File};
use seedbed::{Simulated, Simulation};
use seedbed_linux::program::{Executable, Program};

const SECTOR: u64 = 512;
const WRITES: u64 = 100_000;

static ALONE: Mutex<()> = Mutex::new(());

fn resident() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    pages.split(' ').nth(1).unwrap().parse::<u64>().unwrap() * 4096
}

#[test]
fn overwriting_and_renaming_without_a_sync_needs_no_more_memory() {
    let _alone = ALONE.lock();
    let run = Simulation::builder().seed(1).livelock_after(u32::MAX).build().unwrap().run(|sim| {
        let done = Rc::new(Cell::new(0));
        let count = done.clone();
        sim.node("a", move || {
            let count = count.clone();
            async move {
                let file = File::create("f").await.unwrap();
                file.write_all_at(&[1; 64 * SECTOR as usize], 0).await.unwrap();
                file.sync_all().await.unwrap();
                for i in 0..WRITES {
                    file.write_at(&i.to_le_bytes(), i * 8 % (64 * SECTOR)).await.unwrap();
                    if i % 10 == 0 {
                        fs::write("new", &[2; 100]).await.unwrap();
                        fs::rename("new", "name").await.unwrap();
                        // Short-lived files.
                        let other = format!("other-{i}");
                        fs::write(&other, &[3; 100]).await.unwrap();
                        fs::remove_file(&other).await.unwrap();
                    }
                    count.set(i + 1);
                }
            }
        });
        let mut before = None;
        while done.get() < WRITES {
            sim.run_for(Duration::from_millis(10));
            if done.get() >= WRITES / 10 {
                before.get_or_insert_with(resident);
            }
        }
        resident().saturating_sub(before.unwrap())
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    assert!(run.value < 4 << 20, "{} bytes more", run.value);
}

#[test]
fn a_thousand_crashes_of_a_program_leave_nothing() {
    let _alone = ALONE.lock();
    let path =
        Executable::cargo(concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs"), "subject").prepare().unwrap();
    crash_a_thousand_times(Program::new(&path).arg("boots"));
}

#[test]
fn crashes_of_several_processes_with_fixed_addresses_leak_no_memory() {
    let _alone = ALONE.lock();
    let directory = tempfile::tempdir().unwrap();
    let source = "int fork(), pause(); int main() { fork(); fork(); pause(); }";
    std::fs::write(directory.path().join("main.c"), source).unwrap();
    assert!(Command::new("cc").args(["-no-pie", "main.c"]).current_dir(&directory).status().unwrap().success());
    crash_a_thousand_times(Program::new("/bin/sh").args(["-c", "/app/a.out; exit"]).mount(directory.path(), "/app"));
}

fn crash_a_thousand_times(program: Program) {
    let mappings = || std::fs::read_to_string("/proc/self/maps").unwrap().lines().count();
    let descriptors = || std::fs::read_dir("/proc/self/fd").unwrap().count();
    let run = seedbed::simulate(1, |sim| {
        let node = sim.node("a", move || program.clone().serve());
        [50, 1000].map(|crashes| {
            for _ in 0..crashes {
                sim.boot(node);
                sim.run_for(Duration::from_millis(100));
                sim.crash(node);
            }
            (resident(), [mappings(), descriptors()])
        })
    });
    let run = run.unwrap();
    let [(before, open), (after, still_open)] = run.value;
    assert_eq!((run.failures, still_open), (vec![], open));
    assert!(after < before + (256 << 10), "{before} bytes before, {after} after");
}

#[test]
fn a_large_mapping_of_a_sparse_file_takes_no_memory() {
    let _alone = ALONE.lock();
    let path =
        Executable::cargo(concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs"), "subject").prepare().unwrap();
    // The pages of files in memory are not resident unless they are touched, but they are blocks.
    let in_files = || -> u64 {
        let open = std::fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| entry.ok()?.path().metadata().ok());
        open.filter(|file| file.len() == 1 << 30).map(|file| file.blocks() * SECTOR).sum()
    };
    let before = resident();
    let run = seedbed::simulate(1, |sim| {
        sim.node("a", move || Program::new(&path).arg("sparse").serve());
        sim.run_for(Duration::from_secs(1));
        (resident().saturating_sub(before), in_files())
    });
    let Simulated { value: (more, in_files), failures, .. } = run.unwrap();
    assert_eq!(failures, []);
    assert!(more < 32 << 20 && (1..32 << 20).contains(&in_files), "{more} bytes more, and {in_files} in files");
}
