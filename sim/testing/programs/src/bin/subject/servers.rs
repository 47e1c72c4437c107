//! Servers on port 80 that look healthier than they are.

use std::net::TcpListener;
use std::os::fd::AsRawFd;
use std::time::Duration;
use std::{fs, process, thread};

pub fn server(flaw: &str) {
    let listener = TcpListener::bind("0.0.0.0:80").unwrap();
    let is_first_boot = fs::File::create_new("/booted").is_ok();
    match flaw {
        "never-accepts" => thread::sleep(Duration::from_secs(3600)),
        // This is no flaw: the kernel reports a connection only when its client sends something, or after 30 seconds.
        "defers-accept" => unsafe {
            let seconds: *const libc::c_int = &30;
            let socket = listener.as_raw_fd();
            let option = libc::TCP_DEFER_ACCEPT;
            assert_eq!(libc::setsockopt(socket, libc::IPPROTO_TCP, option, seconds.cast(), 4), 0);
        },
        // The C library decides from the kind of standard output whether it buffers this line.
        "prints-with-stdio" => unsafe { _ = libc::puts(c"checksum mismatch".as_ptr()) },
        "prints-half-a-line" => eprint!("checksum mismatch"),
        "exits-once" if is_first_boot => process::exit(1),
        "panics-once" if is_first_boot => panic!("on purpose"),
        "aborts-once" if is_first_boot => process::abort(),
        "exits-always" => {
            eprintln!("cannot read the log");
            process::exit(1)
        }
        _ => {}
    }
    listener.incoming().for_each(drop);
}
