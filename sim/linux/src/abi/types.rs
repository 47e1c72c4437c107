//! The structures of locks, polls and limits.

use super::structures;

structures! {
    /// `struct flock`, which describes a record lock.
    #[derive(Default)]
    struct Flock {
        /// `F_RDLCK`, `F_WRLCK` or `F_UNLCK`.
        pub kind: i16,
        pub whence: i16,
        pub padding: u32,
        pub start: i64,
        pub len: i64,
        pub process: i32,
        pub end_padding: u32,
    }

    /// `struct pollfd`.
    struct PollFd {
        pub fd: i32,
        pub wanted: u16,
        pub found: u16,
    }

    /// `struct epoll_event`, which is packed on x86-64.
    struct EpollEvent {
        pub events: u32,
        pub data: [u8; 8],
    }

    /// `struct rlimit`.
    struct Rlimit {
        pub soft: u64,
        pub hard: u64,
    }
}
