//! The structures of locks, polls, limits and shared memory.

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

    /// `struct shmid64_ds`, which describes a segment of System V shared memory.
    #[derive(Default)]
    struct SegmentStatus {
        pub key: i32,
        /// The user and the group of the owner, and those of the creator.
        pub owners: [u32; 4],
        pub mode: u32,
        pub padding: [u64; 3],
        pub len: u64,
        /// The times of the last operations, in seconds since 1970.
        pub attached: u64,
        pub detached: u64,
        pub changed: u64,
        pub creator: i32,
        pub last_user: i32,
        pub attachments: usize,
        pub end_padding: [u64; 2],
    }

    /// `struct rlimit`.
    struct Rlimit {
        pub soft: u64,
        pub hard: u64,
    }
}
