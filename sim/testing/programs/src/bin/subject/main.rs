//! `subject NAME ARGS..` does one thing that a test looks at.

mod assertions;
#[path = "../../../../../seedbed/tests/it/fs/recorded/calls.rs"]
mod calls;
mod failures;
mod files;
mod fuzz;
mod library;
mod maelstrom;
mod mappings;
mod node;
mod panics;
mod servers;
mod signals;
mod sockets;
mod status;
mod threads;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, io, thread};

fn main() {
    let args: Vec<String> = env::args().skip(1).collect();
    match &*args[0] {
        "environment" => println!("{:?} {:?}", env::args().collect::<Vec<_>>(), env::vars().collect::<Vec<_>>()),
        "upper" => io::stdin().lines().for_each(|line| println!("{}", line.unwrap().to_uppercase())),
        "maelstrom" => maelstrom::node(&args[1], &args[2..]),
        "machine" => machine(),
        "chance" => chance(),
        "clocks" => clocks(),
        "memory" => memory(),
        "pointers" => pointers(),
        "echo" => echo(),
        "cache" => cache(),
        "server" => servers::server(&args[1]),
        "writer" => writer(),
        "ask" => ask(&args[1]),
        "datagram" => datagram(),
        "count-tcp" => sockets::count_tcp(),
        "count-udp" => sockets::count_udp(),
        "resets" => sockets::resets(),
        "files" => files::files(),
        "mounted" => files::mounted(&args[1]),
        "library" => library::library(),
        "status" => status::status(&args[1]),
        "calls" => {
            let caller = calls::Caller::start("/top".as_ref()).unwrap();
            println!("ok");
            make_calls(caller);
        }
        "calls-in-root" => make_calls(calls::Caller::within("/".as_ref())),
        "boots" => files::boots(),
        "mappings" => mappings::mappings(),
        "stores" => mappings::stores(&args[1]),
        "neighbour" => mappings::neighbour(),
        "sparse" => mappings::sparse(),
        "register" => files::register(args[1] == "syncs"),
        "assertions" => assertions::assertions(args[1] == "old"),
        "asserting-cache" => {
            assertions::assertions(false);
            cache();
        }
        "deadlines" => node::deadlines(),
        "expired" => node::expired(),
        "poll" => node::poll(&args[1]),
        "socket-file" => node::socket_file(),
        "furniture" => node::furniture(),
        "declined" => node::declined(),
        "fuzz" => fuzz::fuzz(args[1].parse().unwrap(), args[2].parse().unwrap()),
        "panics" => panics::panics(&args[1]),
        "signals" => signals::signals(),
        "graceful" => signals::graceful(args[1].parse().unwrap()),
        "threads" => threads::threads(),
        "race" => threads::race(),
        "order" => threads::order(),
        name => failures::fail(name),
    }
}

/// The result of a call of the C library: its value, or the number of its error, negated.
fn result(value: impl TryInto<i64>) -> i64 {
    match value.try_into().ok().unwrap() {
        -1 => -i64::from(io::Error::last_os_error().raw_os_error().unwrap()),
        value => value,
    }
}

/// Makes each call of its input, and prints the answer.
fn make_calls(mut caller: calls::Caller) {
    io::stdin().lines().for_each(|call| println!("{}", caller.answer(&call.unwrap())));
}

fn machine() {
    let mut name = [0u8; 64];
    unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    println!("{}", std::ffi::CStr::from_bytes_until_nul(&name).unwrap().to_str().unwrap());
    println!("{} {}", thread::available_parallelism().unwrap(), std::process::id());
    println!("{:?} {:?}", env::current_exe().unwrap(), env::current_dir().unwrap());
    for host in ["a", "localhost", "nobody"] {
        println!("{:?}", (host, 1).to_socket_addrs().map(Vec::from_iter).ok());
    }
}

/// Prints all that differs between two real runs.
fn chance() {
    let mut bytes = [0; 8];
    fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
    println!("{bytes:?}");
    println!("{}", std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 1));
    let on_stack = thread::spawn(|| format!("{:p} {:p}", &std::hint::black_box(1), Box::new(1))).join().unwrap();
    println!("{on_stack} {:p} {:p} {:p}", &bytes, chance as fn(), libc::malloc as *const ());
    println!("{:?} {}", SystemTime::now(), unsafe { std::arch::x86_64::_rdtsc() });
    // What the calls above have left below the stack pointer.
    let mut unused = std::mem::MaybeUninit::<[u8; 32 << 10]>::uninit();
    unsafe { libc::write(2, std::hint::black_box(&mut unused).as_ptr().cast(), 32 << 10) };
}

/// Prints the wall clock in seconds, and the milliseconds that a sleep of ten seconds takes on each clock.
fn clocks() {
    let counter = || unsafe { std::arch::x86_64::__rdtscp(&mut 0) };
    let wall = SystemTime::now();
    let monotonic = Instant::now();
    let counted = counter();
    assert!(Instant::now() < Instant::now());
    thread::sleep(Duration::from_secs(10));
    let seconds = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
    println!("{seconds} {} {}", monotonic.elapsed().as_millis(), (counter() - counted) / 1_000_000);
}

fn memory() {
    let mut grown = vec![7u8; 1 << 20];
    grown.resize(64 << 20, 8);
    grown.truncate(2 << 20);
    grown.shrink_to_fit();
    println!("{} {}", grown[0], grown[(2 << 20) - 1]);
    let small: Vec<Box<[u8; 1000]>> = (0..10_000).map(|_| Box::new([1; 1000])).collect();
    drop(std::hint::black_box(small));
    println!("{}", vec![0u8; 100_000].iter().any(|byte| std::hint::black_box(*byte) != 0));
    unsafe {
        let private = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        let size = 8 << 30;
        let reserved = libc::mmap(std::ptr::null_mut(), size, libc::PROT_NONE, private | libc::MAP_NORESERVE, -1, 0);
        println!("{}", result(libc::mprotect(reserved, 4096, libc::PROT_READ | libc::PROT_WRITE)));
        reserved.cast::<u8>().write(1);
        println!(
            "{} {}",
            result(libc::madvise(reserved, 4096, libc::MADV_DONTNEED)),
            reserved.cast::<u8>().read_volatile()
        );
        println!("{}", result(libc::mmap(reserved, 4096, 0, private | libc::MAP_FIXED_NOREPLACE, -1, 0) as i64));
        println!("{} {}", result(libc::munmap(reserved.byte_add(1), 1)), result(libc::munmap(reserved, size)));
        println!("{}", result(libc::mprotect(reserved, 4096, libc::PROT_READ)));
        let beyond_break = libc::sbrk(0).map_addr(|end| end.next_multiple_of(4096));
        println!("{}", result(libc::mprotect(beyond_break.byte_add(512 << 20), 4096, libc::PROT_READ)));
        // A raw call preserves all registers but two.
        let mut float = 1.5f64;
        let mut integer = 77u64;
        std::arch::asm!("syscall", inout("rax") libc::SYS_getpid => _, inout("xmm3") float, inout("r9") integer, out("rcx") _, out("r11") _);
        println!("{float} {integer}");
    }
}

/// Passes pointers to nothing, to a page without rights, and to constants.
fn pointers() {
    unsafe {
        let guard = libc::mmap(std::ptr::null_mut(), 4096, 0, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, -1, 0) as usize;
        let zeros = libc::open(c"/dev/zero".as_ptr(), libc::O_RDONLY);
        let mut pipe = [0; 2];
        libc::pipe(pipe.as_mut_ptr());
        for bad in [8, guard, 0x7654_3210_0000, usize::MAX - 3] {
            let results = [
                result(libc::syscall(libc::SYS_write, pipe[1], bad, 8)),
                result(libc::syscall(libc::SYS_writev, pipe[1], bad, 1)),
                result(libc::syscall(libc::SYS_read, zeros, bad, 8)),
                result(libc::syscall(libc::SYS_open, bad, 0)),
                result(libc::syscall(libc::SYS_fstat, zeros, bad)),
                result(libc::syscall(libc::SYS_clock_gettime, 1, bad)),
                result(libc::syscall(libc::SYS_nanosleep, bad, 0)),
                result(libc::syscall(libc::SYS_poll, bad, 1, 0)),
                result(libc::syscall(libc::SYS_pipe2, bad, 0)),
                result(libc::syscall(libc::SYS_uname, bad)),
                result(libc::syscall(libc::SYS_rt_sigaction, libc::SIGTERM, bad, 0, 8)),
            ];
            println!("{results:?}");
        }
        println!("{}", result(libc::syscall(libc::SYS_read, zeros, c"constant".as_ptr(), 4)));
    }
}

/// Answers each line on port 80 with itself, in a thread for each connection.
fn echo() {
    for stream in TcpListener::bind("0.0.0.0:80").unwrap().incoming() {
        let stream = stream.unwrap();
        thread::spawn(move || io::copy(&mut &stream, &mut &stream));
    }
}

/// Prints `/etc/banner`. Then answers GET and SET of Redis' protocol from its memory, on loopback. With the variable
/// `REPLICA` it rejects each write.
fn cache() {
    let listener = TcpListener::bind("127.0.0.1:6379").unwrap();
    let values = Mutex::new(BTreeMap::new());
    print!("{}", fs::read_to_string("/etc/banner").unwrap_or_default());
    let is_replica = env::var_os("REPLICA").is_some();
    let serve = |mut stream: &TcpStream| {
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        while let Some(count) = lines.next() {
            let words: Vec<String> = lines.by_ref().take(2 * count[1..].parse::<usize>().unwrap()).collect();
            let reply = match &words[..] {
                [_, _, _, key] => values.lock().unwrap().get(key).cloned().unwrap_or("$-1".to_owned()),
                [_, _, _, _, _, _] if is_replica => "-READONLY This is a replica.".to_owned(),
                [_, set, _, key, len, value] if set == "SET" => {
                    values.lock().unwrap().insert(key.clone(), format!("{len}\r\n{value}"));
                    "+OK".to_owned()
                }
                _ => "-ERR unknown command".to_owned(),
            };
            _ = stream.write_all((reply + "\r\n").as_bytes());
        }
    };
    thread::scope(|scope| listener.incoming().for_each(|stream| _ = scope.spawn(|| serve(&{ stream }.unwrap()))));
}

/// Writes to a [`cache`] for ever, and prints its operations.
fn writer() {
    let mut stream = TcpStream::connect("server-0:6379").unwrap();
    loop {
        println!(r#"{{"process": 0, "type": "invoke", "f": "put", "key": "k", "value": "a"}}"#);
        stream.write_all(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\na\r\n").unwrap();
        stream.read_exact(&mut [0; 5]).unwrap();
        println!(r#"{{"process": 0, "type": "ok", "f": "put"}}"#);
        thread::sleep(Duration::from_millis(50));
    }
}

/// Sends each line of its input, and prints the answer or the error.
fn ask(address: &str) {
    let mut stream = BufReader::new(TcpStream::connect(address).unwrap());
    stream.get_ref().set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    for line in io::stdin().lines() {
        let mut answer = String::new();
        match writeln!(stream.get_mut(), "{}", line.unwrap()).and_then(|()| stream.read_line(&mut answer)) {
            Ok(_) => println!("{:?}", answer.trim_end()),
            Err(error) => println!("{:?}", error.kind()),
        }
    }
}

/// Answers one datagram on port 53.
fn datagram() {
    let socket = UdpSocket::bind("0.0.0.0:53").unwrap();
    let mut bytes = [0; 100];
    let (len, from) = socket.recv_from(&mut bytes).unwrap();
    socket.send_to(&bytes[..len].to_ascii_uppercase(), from).unwrap();
}
