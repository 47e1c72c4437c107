//! Links, exchanges and files without a name: what a crash leaves of them. And the order of a listing.

#![allow(unsafe_code)]

use std::collections::BTreeSet;
use std::ffi::CStr;
use std::fs::{self as real, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, symlink};
use std::time::Duration;

use libc::AT_FDCWD;
use sim::fs::{self, CrashImage, DiskConfig, FileSystem};
use sim::{Simulation, node, simulate, task};

use super::c_files::same_as_on_the_machine;
use super::std_files::on_a_node;

pub(crate) async fn sorted(dir: &str) -> io::Result<Vec<String>> {
    fs::read_dir(dir).await.map(|names| BTreeSet::from_iter(names).into_iter().collect())
}

fn show(image: &CrashImage) -> String {
    let files = image.files().map(|(path, bytes)| format!("{path}={}", String::from_utf8_lossy(bytes)));
    files.collect::<Vec<_>>().join(" ").replace('\0', ".")
}

/// Every outcome of a power loss after `code`, which finds the durable files `a` and `d/b`.
fn outcomes(model: FileSystem, code: fn()) -> Vec<String> {
    let simulation = Simulation::builder().disks(DiskConfig { model, ..DiskConfig::default() }).build().unwrap();
    let run = simulation.run(move |sim| {
        let job = sim.client(
            "a",
            task::blocking(move || {
                real::create_dir("d").and(real::write("a", "A")).and(real::write("d/b", "B")).unwrap();
                // SAFETY: it takes nothing.
                unsafe { libc::sync() };
                code();
                BTreeSet::from_iter(fs::crash_images(node::this(), 100).unwrap().iter().map(show))
            }),
        );
        sim.wait(job, Duration::from_secs(1))
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value.unwrap().into_iter().collect()
}

fn sync(path: &str) {
    File::open(path).unwrap().sync_all().unwrap();
}

fn exchange(from: &CStr, to: &CStr) {
    // SAFETY: the paths are C strings.
    assert_eq!(unsafe { libc::renameat2(AT_FDCWD, from.as_ptr(), AT_FDCWD, to.as_ptr(), libc::RENAME_EXCHANGE) }, 0);
}

fn unnamed() -> File {
    let mut file = File::options().write(true).custom_flags(libc::O_TMPFILE).open("d").unwrap();
    file.write_all(b"T").unwrap();
    file
}

/// Gives an open file the name `t`.
fn publish(file: &File) {
    let path = format!("/proc/self/fd/{}\0", file.as_raw_fd());
    // SAFETY: the paths are C strings.
    let linked =
        unsafe { libc::linkat(AT_FDCWD, path.as_ptr().cast(), AT_FDCWD, c"t".as_ptr(), libc::AT_SYMLINK_FOLLOW) };
    assert_eq!(linked, 0);
}

#[test]
fn a_move_by_link_and_unlink_can_lose_the_file_unless_names_are_saved_in_order() {
    let moved = || real::hard_link("a", "c").and(real::remove_file("a")).unwrap();
    assert_eq!(outcomes(FileSystem::Posix, moved), ["a=A c=A d/b=B", "a=A d/b=B", "c=A d/b=B", "d/b=B"]);
    assert_eq!(outcomes(FileSystem::Ext4, moved), ["a=A c=A d/b=B", "a=A d/b=B", "c=A d/b=B"]);
    let file_synced = || real::hard_link("a", "c").map(|()| sync("a")).unwrap();
    assert_eq!(outcomes(FileSystem::Posix, file_synced), ["a=A c=A d/b=B", "a=A d/b=B"]);
    assert_eq!(outcomes(FileSystem::Ext4, file_synced), ["a=A c=A d/b=B"]);
}

#[test]
fn a_symbolic_link_is_lost_or_whole() {
    assert_eq!(outcomes(FileSystem::Posix, || symlink("d/b", "l").unwrap()), ["a=A d/b=B", "a=A d/b=B l=d/b"]);
    assert_eq!(outcomes(FileSystem::Posix, || symlink("d/b", "l").map(|()| sync("/")).unwrap()), ["a=A d/b=B l=d/b"]);
}

#[test]
fn an_exchange_is_atomic() {
    assert_eq!(outcomes(FileSystem::Posix, || exchange(c"a", c"d/b")), ["a=A d/b=B", "a=B d/b=A"]);
    assert_eq!(outcomes(FileSystem::Posix, || exchange(c"a", c"d")), ["a/b=B d=A", "a=A d/b=B"]);
    let synced = || {
        exchange(c"a", c"d/b");
        sync("d");
    };
    assert_eq!(outcomes(FileSystem::Posix, synced), ["a=B d/b=A"]);
}

#[test]
fn an_unnamed_file_leaves_nothing_and_needs_a_sync_before_its_link() {
    assert_eq!(outcomes(FileSystem::Posix, || unnamed().sync_all().unwrap()), ["a=A d/b=B"]);
    assert!(outcomes(FileSystem::Posix, || publish(&unnamed())).contains(&"a=A d/b=B t=".to_owned()));
    let synced = || {
        let file = unnamed();
        file.sync_all().unwrap();
        publish(&file);
    };
    assert_eq!(outcomes(FileSystem::Posix, synced), ["a=A d/b=B", "a=A d/b=B t=T"]);
}

#[test]
fn syncfs_saves_all_files_and_names() {
    let code = || {
        let file = unnamed();
        real::write("d/c", "C").and(real::remove_file("a")).unwrap();
        // SAFETY: it takes a number.
        assert_eq!(unsafe { libc::syncfs(file.as_raw_fd()) }, 0);
        publish(&file);
    };
    assert_eq!(outcomes(FileSystem::Posix, code), ["d/b=B d/c=C", "d/b=B d/c=C t=T"]);
}

#[test]
fn links_are_counted_and_followed_after_a_crash() {
    let run = simulate(1, |sim| {
        let node = sim.node("a", || {
            task::blocking(|| {
                if node::incarnation() == 1 {
                    real::write("a", "A").and(real::hard_link("a", "b")).and(symlink("b", "l")).unwrap();
                    ["l", "/"].into_iter().for_each(sync);
                } else {
                    assert_eq!((real::read("l").unwrap(), real::metadata("a").unwrap().nlink()), (b"A".to_vec(), 2));
                    real::write("seen", "").unwrap();
                }
            })
        });
        sim.run_until_idle();
        sim.crash(node);
        sim.boot(node);
        sim.run_until_idle();
        fs::crash_image(node, fs::Loss::Nothing).read("seen").is_some()
    });
    assert_eq!(run.map(|run| (run.failures, run.value)).unwrap(), (vec![], true));
}

#[test]
fn std_and_tempfile_use_links_as_on_the_machine() {
    same_as_on_the_machine(|root| {
        let (root, at) = (root.canonicalize().unwrap(), |path| root.join(path));
        real::create_dir_all(at("d/e")).and(real::write(at("f"), "text")).unwrap();
        symlink(at("d/e"), at("absolute")).and(symlink("../../f", at("d/e/up"))).unwrap();
        symlink("loop", at("loop")).and(symlink("nothing", at("dangling"))).unwrap();
        let found = ["absolute/up", "absolute/..", "loop", "dangling", "missing/../f", "f/.."].map(|path| {
            let found = at(path).canonicalize().map_err(|error| error.raw_os_error());
            found.map(|path| path.strip_prefix(&root).unwrap().to_owned())
        });
        let persist = |name| tempfile::NamedTempFile::new_in(&root).unwrap().persist_noclobber(at(name));
        let persisted = ["f", "g"].map(|name| persist(name).map(drop).map_err(|error| error.error.kind()));
        real::remove_dir_all(at("d")).and(real::remove_dir_all(at("absolute"))).unwrap();
        (found, persisted, real::read(at("f")).unwrap(), real::read_dir(&root).unwrap().count())
    });
}

#[test]
fn tmp_is_there_for_code_that_asks_for_it() {
    let listed = || task::block_on(sorted("")).unwrap();
    let run = on_a_node(move || {
        real::write("tmp", "a file").and(real::remove_file("tmp")).map(|()| sync("/")).unwrap();
        let before = listed();
        let file = tempfile::tempfile_in("/tmp").unwrap();
        (before, listed(), file.metadata().unwrap().nlink(), real::read_dir("/tmp").unwrap().count())
    });
    assert_eq!((run.failures, run.value), (vec![], (vec![], vec!["tmp".to_owned()], 0, 0)));
}

#[test]
fn the_order_of_a_listing_is_drawn_once_for_a_run() {
    let order = |seed| {
        let run = simulate(seed, |sim| {
            let list = task::blocking(|| {
                let list =
                    || real::read_dir("/").unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
                ["a", "b", "c"].iter().for_each(|name| real::write(name, "").unwrap());
                let first: Vec<String> = list().collect();
                real::remove_file("a").and(real::write("new", "")).and(real::write("a", "")).unwrap();
                assert_eq!(list().filter(|name| name != "new").collect::<Vec<_>>(), first);
                assert_eq!(task::block_on(fs::read_dir("")).unwrap(), list().collect::<Vec<_>>());
                first
            });
            sim.wait(sim.client("a", list), Duration::from_secs(1))
        });
        run.unwrap().value.unwrap()
    };
    assert_eq!(BTreeSet::from_iter((0..40).map(order)).len(), 6);
}
