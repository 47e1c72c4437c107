//! Files in the working directory, and files of the host.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::symlink;
use std::{env, thread};

use crate::result;

fn names(path: &str) -> Vec<String> {
    let mut names: Vec<String> =
        fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

pub fn files() {
    // A descriptor follows its directory, and not its name.
    fs::create_dir("old").unwrap();
    let directory = File::open("old").unwrap();
    fs::rename("old", "new").unwrap();
    fs::create_dir("old").unwrap();
    let flags = libc::O_RDWR | libc::O_CREAT;
    let mut file = unsafe { File::from_raw_fd(libc::openat(directory.as_raw_fd(), c"file".as_ptr(), flags, 0o644)) };
    println!("{:?} {:?} {:?}", directory.sync_all(), names("old"), names("new"));

    // `Debug` shows the path that a file has now.
    let here = env::current_dir().unwrap().join("").into_os_string().into_string().unwrap();
    let show = |file: &File| println!("{}", format!("{file:?}").split_once(',').unwrap().1.replacen(&here, "", 1));
    let moved = File::create("moves").unwrap();
    fs::rename("moves", "moved").unwrap();
    let removed = File::create("removed").unwrap();
    fs::remove_file("removed").unwrap();
    [&directory, &file, &moved, &removed].into_iter().for_each(show);

    // Two readers share an offset.
    file.write_all(&[1; 100]).unwrap();
    file.seek(SeekFrom::Start(0)).unwrap();
    let read = |mut file: File| thread::spawn(move || file.read(&mut [0; 100]).unwrap());
    println!(
        "{}",
        [read(file.try_clone().unwrap()), read(file.try_clone().unwrap())]
            .map(|reader| reader.join().unwrap())
            .iter()
            .sum::<usize>()
    );

    let other = File::open("new/file").unwrap();
    println!("{:?} {:?}", file.try_lock(), other.try_lock());
    drop(file);
    println!("{:?}", other.try_lock());
    let mapped =
        unsafe { libc::mmap(std::ptr::null_mut(), 100, libc::PROT_READ, libc::MAP_PRIVATE, other.as_raw_fd(), 0) };
    println!("{}", unsafe { mapped.cast::<u8>().add(99).read() });

    env::set_current_dir("new").unwrap();
    println!("{:?} {:?}", names(".."), fs::metadata("../new/./file").unwrap().len());
    env::set_current_dir("..").unwrap();
    fs::remove_dir_all("new").unwrap();
    println!("{}", result(unsafe { libc::openat(directory.as_raw_fd(), c"again".as_ptr(), flags, 0o644) }));
    (0..2000).for_each(|number| drop(File::create(format!("old/{number}")).unwrap()));
    println!("{}", names("old").len());
}

/// `/etc/app` is mounted from `real`.
pub fn mounted(real: &str) {
    println!("{:?} {:?}", names("/etc/app"), fs::read_to_string("/etc/app/inner/settings").unwrap());
    let changes = [
        fs::write("/etc/app/inner/settings", ""),
        fs::write("/etc/app/new", ""),
        fs::remove_file("/etc/app/inner/settings"),
    ];
    println!("{:?}", changes.map(|result| result.unwrap_err().kind()));
    println!("{:?}", [real, "/etc/app/../debian_version", "/var/lib", "/proc/2"].map(|path| fs::exists(path).unwrap()));
    // Links lead into a mount and to a device, and `..` leads out.
    symlink("/etc/app/inner", "/in").and(symlink("dev/null", "/log")).and(fs::write("/own", "own")).unwrap();
    env::set_current_dir("/in").and(fs::write("/log", "lost")).unwrap();
    let read = ["settings", "/in/../inner/settings", "../../../own", "/log"].map(|path| fs::read(path).unwrap().len());
    println!("{read:?} {:?} {:?}", fs::read_link("/in").unwrap(), names(env::temp_dir().to_str().unwrap()));
}

/// Prints what the last incarnation has left, writes with and without a sync, and works on in threads.
pub fn boots() {
    struct Loud;
    impl Drop for Loud {
        fn drop(&mut self) {
            println!("a destructor ran");
        }
    }
    static FRESH: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(true);
    assert!(FRESH.swap(false, std::sync::atomic::Ordering::Relaxed));
    println!("{:?}", ["synced", "unsynced"].map(|name| fs::read(name).map_or(0, |bytes| bytes.len())));
    let mut synced = File::create("synced").unwrap();
    synced.write_all(b"x").and_then(|()| synced.sync_all()).and_then(|()| File::open(".")?.sync_all()).unwrap();
    fs::write("unsynced", b"x").unwrap();
    crate::mappings::Map::of(&crate::mappings::create("mapped", 4096), 4096).set(0, 1);
    let _loud = Loud;
    let _memory = std::hint::black_box(vec![1u8; 256 << 10]);
    thread::spawn(|| thread::sleep(std::time::Duration::MAX)).join().unwrap();
}

/// Keeps the last datagram that is not empty in a file, and answers each datagram with that file.
pub fn register(syncs: bool) {
    let socket = std::net::UdpSocket::bind("0.0.0.0:1").unwrap();
    let mut bytes = [0; 8];
    while let Ok((len, from)) = socket.recv_from(&mut bytes) {
        if len > 0 {
            let mut new = File::create("new").unwrap();
            new.write_all(&bytes).and_then(|()| if syncs { new.sync_all() } else { Ok(()) }).unwrap();
            fs::rename("new", "value").and_then(|()| File::open(".")?.sync_all()).unwrap();
        }
        socket.send_to(&fs::read("value").unwrap_or_default(), from).unwrap();
    }
}
