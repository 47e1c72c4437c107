//! The table of the calls that are always refused in a run.

use super::super::refuse::{Kind, is_refused};
use super::*;

/// Defines functions that fail in a run with a result of their own. `KIND => RESULT: NAMES`. A name after `on_path` has
/// a path as its first argument, which the failure shows.
///
/// The functions take at most seven numbers and pointers. A function with fewer parameters ignores the rest.
macro_rules! refuse {
    ($($kind:ident => $result:expr, $($name:ident)*;)*) => {
        calls! {
            $($($name(a: Word, b: Word, c: Word, d: Word, e: Word, f: Word, g: Word) -> Word,
                is_refused(Kind::$kind, stringify!($name), None).then(|| denied($result as Word));)*)*
        }
    };
}

refuse! {
    // Sockets, pipes and polling.
    Sockets => -1, socket socketpair pipe pipe2 eventfd signalfd
        poll ppoll select pselect epoll_create epoll_create1 epoll_wait epoll_pwait epoll_pwait2;
    // Network interfaces and name resolution.
    Sockets => libc::EAI_FAIL, getaddrinfo getaddrinfo_a getnameinfo;
    Sockets => -1, getifaddrs res_query res_search res_nquery res_nsearch;
    Sockets => 0, gethostbyname gethostbyname2 gethostbyaddr if_nameindex if_nametoindex if_indextoname;

    // Other processes, and inter-process communication.
    Processes => -1, fork forkpty daemon clone execve execv execvp execvpe execveat fexecve system ptrace kill killpg
        pidfd_open unshare setns process_vm_readv process_vm_writev shmget semget msgget mq_open;
    Processes => 0, popen sem_open openlog vsyslog;
    Processes => libc::EPERM, posix_spawn posix_spawnp;
    Threads => libc::EPERM, pthread_create;
    // 2 is `thrd_error`.
    Threads => 2, thrd_create;

    // Timed waits.
    Sleeps => -1, thrd_sleep pause sigsuspend sigtimedwait sem_timedwait sem_clockwait semtimedop;
    Sleeps => libc::ETIMEDOUT, pthread_cond_timedwait pthread_cond_clockwait pthread_mutex_timedlock pthread_mutex_clocklock
        pthread_rwlock_timedrdlock pthread_rwlock_timedwrlock pthread_rwlock_clockrdlock pthread_rwlock_clockwrlock
        pthread_timedjoin_np pthread_clockjoin_np;

    // CPU time, timer signals, and setting the host's clock.
    Clocks => -1, clock times getrusage timerfd_create timer_create setitimer getitimer clock_settime settimeofday adjtime
        adjtimex clock_adjtime ntp_adjtime ntp_gettime ntp_gettimex;
    Clocks => 0, alarm ualarm;

    // The host's resources and settings.
    Host => -1, sysinfo getloadavg get_nprocs get_nprocs_conf get_phys_pages get_avphys_pages gethostid getdomainname
        sethostname setdomainname getpriority setpriority nice sched_setaffinity sched_setscheduler setrlimit setrlimit64
        prlimit prlimit64 setuid setgid getgrouplist;
    Host => 0, getlogin getpwnam getpwuid getpwent getgrnam getgrgid getgrent getservbyname getservbyport getprotobyname
        getprotobynumber;
    Host => libc::EPERM, getlogin_r getpwnam_r getpwuid_r getgrnam_r getgrgid_r;

    // Calls on files whose first argument is not a path.
    Files => -1, mkfifoat mknodat mkstemps mkstemps64 mkostemps
        mkostemps64 memfd_create inotify_init inotify_init1 fanotify_init futimesat name_to_handle_at open_by_handle_at;
    Files => 0, mkdtemp tmpfile tmpfile64 tmpnam tmpnam_r tempnam getcwd get_current_dir_name getwd freopen freopen64;
}

/// As [`refuse`], for functions whose first argument is a path.
macro_rules! refuse_paths {
    ($($result:expr, $($name:ident)*;)*) => {
        calls! {
            $($($name(path: *const c_char, b: Word, c: Word, d: Word, e: Word) -> Word,
                refused!(Files, stringify!($name), path, $result as Word);)*)*
        }
    };
}

/// The refused calls on paths.
pub(super) mod paths {
    use super::*;

    refuse_paths! {
        -1, chroot mkfifo mknod pathconf utime utimes lutimes getxattr lgetxattr setxattr
            lsetxattr listxattr llistxattr removexattr lremovexattr eaccess euidaccess ftw ftw64 nftw nftw64 scandir scandir64
            shm_open shm_unlink acct remove statvfs statvfs64 mkstemp mkstemp64 mkostemp mkostemp64;
        libc::GLOB_ABORTED, glob glob64;
        0, canonicalize_file_name realpath opendir fopen fopen64;
    }
}
