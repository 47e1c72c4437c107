//! What a program sees of its node, where that differs from machine to machine.

use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixListener;
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io, mem, ptr, thread};

use crate::result;

/// Waits in four ways for a time of the wall clock that is two seconds ahead, and prints the seconds that each took.
pub fn deadlines() {
    let wait = |way: usize| unsafe {
        let began = Instant::now();
        let mut deadline = mem::zeroed::<libc::timespec>();
        libc::clock_gettime(libc::CLOCK_REALTIME, &mut deadline);
        deadline.tv_sec += 2;
        match way {
            0 => _ = libc::clock_nanosleep(libc::CLOCK_REALTIME, libc::TIMER_ABSTIME, &deadline, ptr::null_mut()),
            1 => _ = libc::sem_timedwait(&mut mem::zeroed(), &deadline),
            2 => {
                let timer = libc::timerfd_create(libc::CLOCK_REALTIME, 0);
                let setting = libc::itimerspec { it_interval: mem::zeroed(), it_value: deadline };
                libc::timerfd_settime(timer, libc::TFD_TIMER_ABSTIME, &setting, ptr::null_mut());
                libc::read(timer, (&raw mut deadline).cast(), 8);
            }
            _ => thread::sleep(Duration::from_secs(2)),
        }
        began.elapsed().as_secs_f64().round()
    };
    println!("{:?}", [0, 1, 2, 3].map(|way| thread::spawn(move || wait(way))).map(|thread| thread.join().unwrap()));
}

/// Polls in one way until another thread has slept for ten seconds.
pub fn poll(how: &str) {
    let began = Instant::now();
    let (sender, receiver) = mpsc::channel();
    let mut ends = [0; 2];
    unsafe { libc::pipe2(ends.as_mut_ptr(), libc::O_NONBLOCK) };
    thread::spawn(move || {
        thread::sleep(Duration::from_secs(10));
        unsafe { libc::close(ends[1]) };
        sender.send(())
    });
    let mut entry = libc::pollfd { fd: ends[0], events: libc::POLLIN, revents: 0 };
    match how {
        "channel" => while receiver.try_recv().is_err() {},
        "clock" => while began.elapsed() < Duration::from_secs(10) {},
        "counts" => while count_in_memory() < 200_000 {},
        "poll" => while unsafe { libc::poll(&mut entry, 1, 0) } == 0 {},
        _ => while unsafe { libc::read(ends[0], (&raw mut entry).cast(), 1) } == -1 {},
    }
    println!("{}", began.elapsed().as_millis());
}

#[inline(never)]
fn count_in_memory() -> u64 {
    static mut COUNT: u64 = 0;
    std::hint::black_box(Instant::now());
    unsafe {
        COUNT += 1;
        (&raw const COUNT).read_volatile()
    }
}

/// Reads a timer on the wall clock two seconds after it has expired.
pub fn expired() {
    unsafe {
        let timer = libc::timerfd_create(libc::CLOCK_REALTIME, 0);
        let mut setting = mem::zeroed::<libc::itimerspec>();
        setting.it_value.tv_sec = libc::time(ptr::null_mut()) + 1;
        libc::timerfd_settime(timer, libc::TFD_TIMER_ABSTIME, &setting, ptr::null_mut());
        thread::sleep(Duration::from_secs(3));
        println!("{}", libc::read(timer, (&raw mut setting).cast(), 8));
    }
}

/// Says what has become of the socket's file that the last incarnation has bound and made durable.
pub fn socket_file() {
    let is_socket = fs::metadata("socket").is_ok_and(|found| found.file_type().is_socket());
    let listener = UnixListener::bind("socket");
    let errors = [listener.as_ref().err(), fs::File::open("socket").as_ref().err()].map(|it| it?.raw_os_error());
    fs::File::open(".").and_then(|directory| directory.sync_all()).unwrap();
    println!("{is_socket} {errors:?}");
    thread::sleep(Duration::from_secs(1000));
}

pub fn furniture() {
    for path in ["/etc/passwd", "/etc/hostname", "/sys/devices/system/cpu/online", "/proc/self/comm"] {
        println!("{}", fs::read_to_string(path).unwrap().lines().last().unwrap());
    }
    let status = fs::read_to_string("/proc/self/status").unwrap();
    println!("{:?}", status.lines().find(|line| line.starts_with("Threads:")));
    // The SDK of Antithesis for Go does this.
    println!("{:?}", fs::File::create("/dev/antithesis").and_then(|file| file.set_len(0)).map_err(|it| it.kind()));
    println!("{}", SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs());
    println!("{:?}", fs::metadata("/app/settings").map(|found| found.mtime()).map_err(|error| error.kind()));
}

/// Asks for what is not simulated, and prints the answers.
pub fn declined() {
    let answers = unsafe {
        [
            result(libc::syscall(libc::SYS_io_uring_setup, 1, &mut [0u8; 120])),
            result(libc::syscall(libc::SYS_io_setup, 1, 0)),
            result(libc::setxattr(c"/tmp".as_ptr(), c"user.a".as_ptr(), c"b".as_ptr().cast(), 1, 0)),
            result(libc::socket(libc::AF_BLUETOOTH, libc::SOCK_STREAM, 0)),
            result(libc::syscall(9999)),
        ]
    };
    println!("{answers:?}");
    println!("{:?}", fs::read("conf/missing").map_err(|error: io::Error| error.kind()));
    eprintln!("error: certificate is not yet valid");
    std::process::exit(1);
}
