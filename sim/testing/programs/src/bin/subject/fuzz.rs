//! System calls with random numbers and random arguments.

use std::ptr;

use libc::*;

const WORDS: usize = 4096;

/// These end the program, copy it or take its registers, whatever their arguments are.
const FATAL: [c_long; 7] = [SYS_exit, SYS_exit_group, SYS_rt_sigreturn, SYS_clone, SYS_fork, SYS_vfork, SYS_arch_prctl];

/// These could unmap the program itself, so their address is always in a region of its own.
const ON_ADDRESSES: [c_long; 6] = [SYS_mmap, SYS_munmap, SYS_mprotect, SYS_mremap, SYS_madvise, SYS_brk];

/// Paths, and an address of each family of sockets.
const TEXTS: [&[u8]; 10] = [
    b"a",
    b"d",
    b"d/\xff",
    b"",
    b"/proc/self/fd/3",
    b"/proc/self/maps",
    b"/dev/shm/s",
    b"\x01\0u",
    b"\x02\0\x1f\x40\x7f\0\0\x01",
    b"\x0a\0\x1f\x40",
];

struct Fuzzer {
    state: u64,
    /// Words that are arguments themselves, so that structures have pointers and lengths.
    arena: *mut u64,
    /// A read-only page with `TEXTS`.
    texts: *mut [u8; 128],
}

impl Fuzzer {
    fn below(&mut self, limit: u64) -> u64 {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 24) % limit
    }

    fn argument(&mut self) -> u64 {
        match self.below(16) {
            0..=2 => 0,
            3..=7 => self.below(20),
            8 => self.below(300),
            9 => 1 << self.below(64),
            10 => (1u64 << [15, 31, 32, 47, 63][self.below(5) as usize]) - self.below(2),
            11 => [-1, -2, -100, -4096][self.below(4) as usize] as i64 as u64,
            12 | 13 => self.arena as u64 + 8 * self.below(WORDS as u64),
            14 => self.below(20) << 32 | self.below(20),
            _ => self.texts as u64 + 128 * self.below(TEXTS.len() as u64),
        }
    }
}

extern "C" fn interrupt(_: i32) {}

/// Undoes what would keep a call from being interrupted, or let another signal end the program.
unsafe fn arm() {
    let every = timeval { tv_sec: 0, tv_usec: 1000 };
    unsafe {
        let mut action: sigaction = std::mem::zeroed();
        action.sa_sigaction = interrupt as *const () as usize;
        sigaction(SIGALRM, &action, ptr::null_mut());
        syscall(SYS_rt_sigprocmask, SIG_SETMASK, &!(1u64 << (SIGALRM - 1)), 0, 8);
        syscall(SYS_setitimer, ITIMER_REAL, &itimerval { it_interval: every, it_value: every }, 0);
    }
}

/// Opens a descriptor of each kind.
unsafe fn open_all() {
    let mut pair = [0; 2];
    unsafe {
        syscall(SYS_close_range, 3, 1000, 0);
        open(c"a".as_ptr(), O_RDWR | O_CREAT, 0o644);
        open(c".".as_ptr(), O_RDONLY);
        open(c"/dev/zero".as_ptr(), O_RDWR);
        memfd_create(c"m".as_ptr(), MFD_ALLOW_SEALING);
        pipe(pair.as_mut_ptr());
        socketpair(AF_UNIX, SOCK_STREAM, 0, pair.as_mut_ptr());
        for (family, kind) in
            [(AF_UNIX, SOCK_DGRAM), (AF_INET, SOCK_STREAM), (AF_INET6, SOCK_DGRAM), (AF_NETLINK, SOCK_RAW)]
        {
            socket(family, kind, 0);
        }
        epoll_create1(0);
        eventfd(0, 0);
        timerfd_create(CLOCK_REALTIME, 0);
    }
}

/// Makes so many calls, unless one of them ends the program.
pub fn fuzz(seed: u64, calls: usize) {
    let map = |len| unsafe { mmap(ptr::null_mut(), len, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) };
    let arena = map(8 * WORDS + 4096);
    let region = map(64 << 12) as u64;
    unsafe { mprotect(arena.byte_add(8 * WORDS), 4096, PROT_NONE) };
    let mut fuzzer = Fuzzer { state: seed, arena: arena.cast(), texts: map(4096).cast() };
    for (index, text) in TEXTS.iter().enumerate() {
        unsafe { (&mut *fuzzer.texts.add(index))[..text.len()].copy_from_slice(text) };
    }
    unsafe { mprotect(fuzzer.texts.cast(), 4096, PROT_READ) };
    for call in 0..calls {
        if call % 100 == 0 {
            unsafe { open_all() };
            (0..WORDS).for_each(|index| unsafe { fuzzer.arena.add(index).write(fuzzer.argument()) });
        }
        let number = fuzzer.below(460) as c_long;
        let mut args = [(); 6].map(|()| fuzzer.argument());
        if ON_ADDRESSES.contains(&number) {
            let len = |fuzzer: &mut Fuzzer| [0, 1, 4096, 20_000, 1 << 63, u64::MAX][fuzzer.below(6) as usize];
            args[..2].copy_from_slice(&[region + (fuzzer.below(32) << 12) + fuzzer.below(8) / 7, len(&mut fuzzer)]);
            // Random bytes must never run.
            args[2] = if number == SYS_mremap { len(&mut fuzzer) } else { args[2] & !(PROT_EXEC as u64) };
        }
        if !FATAL.contains(&number) {
            unsafe { arm() };
            unsafe { syscall(number, args[0], args[1], args[2], args[3], args[4], args[5]) };
        }
    }
    unsafe { _exit(0) }
}
