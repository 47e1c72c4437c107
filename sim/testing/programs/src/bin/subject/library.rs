//! What storage engines ask of `std::fs` and of the C library, in the working directory.

use std::fmt::Debug;
use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, IoSlice, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};
use std::{env, thread};

pub fn library() {
    let root = env::current_dir().unwrap();
    let parts: [fn(&Path); _] = [everyday_calls, links, times_and_modes, a_lock_is_waited_for];
    for (number, part) in parts.into_iter().enumerate() {
        let directory = root.join(number.to_string());
        fs::create_dir(&directory).unwrap();
        part(&directory);
    }
}

fn say(what: &str, result: String) {
    println!("{what}: {result}");
}

fn said<T: Debug>(result: io::Result<T>) -> String {
    format!("{:?}", result.map_err(|error| error.raw_os_error()))
}

fn everyday_calls(root: &Path) {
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
}

fn links(root: &Path) {
    let at = |path| root.join(path);
    fs::create_dir_all(at("d/e")).and(fs::write(at("f"), "text")).unwrap();
    symlink(at("d/e"), at("absolute")).and(symlink("../../f", at("d/e/up"))).unwrap();
    symlink("loop", at("loop")).and(symlink("nothing", at("dangling"))).unwrap();
    for path in ["absolute/up", "absolute/..", "loop", "dangling", "missing/../f", "f/.."] {
        say(path, said(at(path).canonicalize().map(|path| path.strip_prefix(root).unwrap().to_owned())));
    }
    fs::remove_dir_all(at("d")).and(fs::remove_dir_all(at("absolute"))).unwrap();
    say("not followed", said(fs::read(at("f"))));
    say("left", said(fs::read_dir(root).map(Iterator::count)));
}

fn times_and_modes(root: &Path) {
    let file = File::options().write(true).create_new(true).mode(0o600).open(root.join("f")).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH - Duration::new(5, 7)).unwrap();
    say("created", said(file.metadata().map(|found| (found.modified().unwrap(), found.mode()))));
    file.set_permissions(Permissions::from_mode(0o751)).and(fs::copy(root.join("f"), root.join("g"))).unwrap();
    say("copied", said(fs::metadata(root.join("g")).map(|found| found.mode())));
}

fn a_lock_is_waited_for(root: &Path) {
    let [first, second] = [(); 2].map(|()| File::create(root.join("lock")).unwrap());
    let began = Instant::now();
    let held = Duration::from_millis(20);
    first.lock().unwrap();
    thread::spawn(move || {
        thread::sleep(held);
        drop(first);
    });
    say("waited", said(second.lock().map(|()| began.elapsed() >= held)));
}
