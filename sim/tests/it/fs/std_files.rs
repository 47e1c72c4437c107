//! `std::fs` in blocking code goes to the node's disk, and behaves as on a real file system.

use std::cell::RefCell;
use std::fs::{self, File, TryLockError};
use std::io::{IoSlice, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use proptest::prelude::*;
use sim::task::{block_on, blocking};
use sim::{Simulated, simulate, task, time};

use super::real::{SLOTS, Step, bytes, path, really, said, step};

/// What code says that blocks on a node.
pub(crate) fn on_a_node<R: Send + 'static>(code: impl Fn() -> R + Send + Clone + 'static) -> Simulated<R> {
    simulate(1, move |sim| {
        let said = Rc::new(RefCell::new(None));
        let log = said.clone();
        sim.node("a", move || {
            let (log, code) = (log.clone(), code.clone());
            blocking(move || {
                let value = code();
                *log.borrow_mut() = Some(value);
            })
        });
        sim.run_for(Duration::from_secs(60));
        said.take().expect("the code came to its end")
    })
    .unwrap()
}

/// What storage crates ask of `std::fs`, and what they hear.
fn ask_all(root: &Path) -> Vec<String> {
    let mut log = Vec::new();
    let mut say = |what: &str, heard: String| log.push(format!("{what}: {heard}"));
    let at = |name: &str| root.join(name);
    say("create_dir_all", said(fs::create_dir_all(at("d/e"))));
    say("write", said(fs::write(at("a"), b"hello world")));
    say("read_to_string", said(fs::read_to_string(at("a"))));
    say("rename", said(fs::rename(at("a"), at("b"))));
    say("gone", said(fs::metadata(at("a")).map(|found| found.len())));
    say("there", said(fs::metadata(at("b")).map(|found| (found.len(), found.is_file(), found.is_symlink()))));
    say("exists", said(fs::exists(at("b"))));
    let mut file = File::options().read(true).write(true).create_new(true).open(at("c")).unwrap();
    say("again", said(File::create_new(at("c")).map(drop)));
    say("write_all", said(file.write_all(b"0123456789")));
    say("write_vectored", said(file.write_vectored(&[IoSlice::new(b"xy"), IoSlice::new(b"z")])));
    say("seek", said(file.seek(SeekFrom::End(-4))));
    say("seek before", said(file.seek(SeekFrom::Current(-40))));
    let mut buf = [0; 3];
    say("read_exact", said(file.read_exact(&mut buf).map(|()| buf)));
    let mut twin = file.try_clone().unwrap();
    say("the clone has the position", said(twin.read(&mut buf)));
    say("end", said(file.read(&mut buf)));
    say("set_len", said(file.set_len(20)));
    say("metadata", said(file.metadata().map(|found| (found.len(), found.is_dir()))));
    say("sync_data", said(file.sync_data()));
    say("sync_all", said(file.sync_all()));
    say("try_lock", format!("{:?}", file.try_lock().is_ok()));
    let other = File::open(at("c")).unwrap();
    say("locked", format!("{}", matches!(other.try_lock_shared(), Err(TryLockError::WouldBlock))));
    drop(file);
    say("the clone holds it", format!("{}", other.try_lock_shared().is_err()));
    drop(twin);
    say("free", format!("{}", other.try_lock_shared().is_ok()));
    say("unlock", said(other.unlock()));
    say("to write what is read", said((&other).write(b"x")));
    let mut log_file = File::options().append(true).open(at("b")).unwrap();
    say("append", said(log_file.write(b"!")));
    say("copy", said(fs::copy(at("b"), at("d/copy"))));
    say("copied", said(fs::read(at("d/copy"))));
    let mut entries: Vec<_> = fs::read_dir(root)
        .unwrap()
        .map(|entry| {
            entry.map(|entry| {
                (entry.file_name(), entry.file_type().unwrap().is_dir(), entry.metadata().unwrap().is_dir())
            })
        })
        .map(Result::unwrap)
        .collect();
    entries.sort();
    say("read_dir", format!("{entries:?}"));
    say("canonicalize", said(fs::canonicalize(at("d/../d/./e")).map(|path| path.ends_with("d/e"))));
    say("canonicalize nothing", said(fs::canonicalize(at("d/x"))));
    say("read_link", said(fs::read_link(at("b"))));
    say("sync dir", said(File::open(root).and_then(|dir| dir.sync_all())));
    say("read dir", said(File::open(root).and_then(|mut dir| dir.read(&mut [0]))));
    say("write dir", said(File::create(at("d")).map(drop)));
    say("remove_file", said(fs::remove_file(at("b"))));
    say("remove_dir", said(fs::remove_dir(at("d"))));
    say("remove_dir_all", said(fs::remove_dir_all(at("d"))));
    say("rights", said(fs::set_permissions(at("c"), fs::metadata(at("c")).unwrap().permissions())));
    say(
        "left",
        said(fs::read_dir(root).map(|entries| entries.map(|entry| entry.unwrap().file_name()).collect::<Vec<_>>())),
    );
    log
}

#[test]
fn what_storage_crates_ask_of_std_is_answered_by_the_nodes_disk() {
    let root = tempfile::tempdir().unwrap();
    let real = ask_all(root.path());
    let run = on_a_node(|| {
        fs::create_dir("/x").unwrap();
        ask_all(Path::new("/x"))
    });
    assert_eq!(run.failures, []);
    assert_eq!(run.value, real);
    assert!(real.len() > 30);
}

#[test]
fn who_waits_for_a_lock_gets_it_when_it_is_free() {
    let run = simulate(1, |sim| {
        sim.node("a", || async {
            fn hold(of: Duration) {
                let file = File::options().append(true).create(true).open("/lock").unwrap();
                file.lock().unwrap();
                std::thread::sleep(of);
            }
            let first = task::spawn(blocking(|| hold(Duration::from_millis(50))));
            time::sleep(Duration::from_millis(1)).await;
            blocking(|| {
                let began = time::Instant::now();
                hold(Duration::ZERO);
                assert!(began.elapsed() > Duration::from_millis(48));
            })
            .await;
            assert!(first.is_finished());
        });
        sim.run_for(Duration::from_secs(1));
    });
    assert_eq!(run.unwrap().failures, []);
}

#[test]
fn what_a_simulated_disk_cannot_do_is_refused_by_name() {
    #[allow(unsafe_code)]
    fn map() {
        use std::os::fd::AsRawFd;
        fs::write("/x", [7; 4096]).unwrap();
        let file = File::open("/x").unwrap();
        let (rights, flags) = (libc::PROT_READ, libc::MAP_SHARED);
        // SAFETY: it is a new mapping, which nobody uses.
        let at = unsafe { libc::mmap(std::ptr::null_mut(), 4096, rights, flags, file.as_raw_fd(), 0) };
        assert_eq!(at, libc::MAP_FAILED);
    }
    for (call, code) in [("mmap", map as fn()), ("pthread_create", || drop(std::thread::Builder::new().spawn(|| ())))] {
        let run = on_a_node(code);
        let signature = &run.failures[0].signature;
        assert!(signature.starts_with(&format!("boundary:{call}:")), "{signature}");
    }
}

/// What `sim::fs` has no call for.
#[derive(Clone, Debug)]
enum More {
    Same(Step),
    OpenToAppend(usize, String),
    Read(usize, usize),
    Write(usize, Vec<u8>),
    Seek(usize, SeekFrom),
    Clone(usize, usize),
    TryLock(usize, bool),
    Unlock(usize),
    Copy(String, String),
    RemoveDirAll(String),
}

fn more() -> impl Strategy<Value = More> {
    let slot = || 0..SLOTS;
    let seek = prop_oneof![
        (0..60u64).prop_map(SeekFrom::Start),
        (-40..40i64).prop_map(SeekFrom::Current),
        (-40..40i64).prop_map(SeekFrom::End),
    ];
    prop_oneof![
        30 => step().prop_map(More::Same),
        2 => (slot(), path()).prop_map(|(slot, path)| More::OpenToAppend(slot, path)),
        3 => (slot(), 0..50usize).prop_map(|(slot, size)| More::Read(slot, size)),
        4 => (slot(), bytes()).prop_map(|(slot, data)| More::Write(slot, data)),
        3 => (slot(), seek).prop_map(|(slot, to)| More::Seek(slot, to)),
        1 => (slot(), slot()).prop_map(|(from, to)| More::Clone(from, to)),
        3 => (slot(), any::<bool>()).prop_map(|(slot, is_shared)| More::TryLock(slot, is_shared)),
        1 => slot().prop_map(More::Unlock),
        2 => (path(), path()).prop_map(|(from, to)| More::Copy(from, to)),
        1 => path().prop_map(More::RemoveDirAll),
    ]
}

fn heard(root: &Path, slots: &mut [Option<File>], step: &More) -> Option<String> {
    let at = |path: &str| root.join(path);
    Some(match step {
        More::Same(step) => return really(root, slots, step),
        More::OpenToAppend(slot, path) => {
            said(File::options().append(true).create(true).open(at(path)).map(|file| slots[*slot] = Some(file)))
        }
        More::Read(slot, size) => {
            let mut buf = vec![0; *size];
            said(slots[*slot].as_ref()?.read(&mut buf).map(|size| buf[..size].to_vec()))
        }
        More::Write(slot, data) => said(slots[*slot].as_ref()?.write(data)),
        More::Seek(slot, to) => said(slots[*slot].as_ref()?.seek(*to)),
        More::Clone(from, to) => {
            slots[*to] = Some(slots[*from].as_ref()?.try_clone().unwrap());
            String::new()
        }
        More::TryLock(slot, true) => format!("{:?}", slots[*slot].as_ref()?.try_lock_shared().is_ok()),
        More::TryLock(slot, false) => format!("{:?}", slots[*slot].as_ref()?.try_lock().is_ok()),
        More::Unlock(slot) => said(slots[*slot].as_ref()?.unlock()),
        More::Copy(from, to) => said(fs::copy(at(from), at(to))),
        More::RemoveDirAll(path) => said(fs::remove_dir_all(at(path))),
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn std_hears_what_it_hears_from_the_machine(steps in prop::collection::vec(more(), 1..150)) {
        let root = tempfile::tempdir().unwrap();
        let all = |root: &Path, steps: &[More]| {
            let mut slots: [Option<File>; SLOTS] = Default::default();
            steps.iter().map(|step| heard(root, &mut slots, step)).collect::<Vec<_>>()
        };
        let real = all(root.path(), &steps);
        let code = steps.clone();
        let run = on_a_node(move || {
            fs::create_dir("/x").unwrap();
            let said = all(Path::new("/x"), &code);
            block_on(time::sleep(Duration::from_nanos(1)));
            said
        });
        prop_assert_eq!(run.failures, vec![]);
        for (i, (real, simulated)) in real.iter().zip(&run.value).enumerate() {
            prop_assert_eq!(real, simulated, "step {} {:?}", i, steps[i]);
        }
        prop_assert_eq!(real.len(), run.value.len());
    }
}
