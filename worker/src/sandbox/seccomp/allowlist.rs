//! The system call allowlist, with the reason for each entry. `x86_64.rs` adds the calls that exist only there.
//!
//! | calls | reason |
//! |---|---|
//! | `read` `pread64` `write` `writev` `recvfrom` `recvmsg` `sendto` `sendmsg` `close` `dup3` `poll` `ppoll` | I/O¹ |
//! | `fcntl` | only `F_GETFD` and `F_GETFL`; `F_SETOWN` and `F_SETSIG` could send signals |
//! | `mmap` `mprotect` `munmap` | V8's memory² |
//! | `madvise` | only advice that drops pages, prefaults them, or has no effect on their contents³ |
//! | `mremap` `brk` | refused: the worker's allocator uses neither, and libc works without them |
//! | `futex` | only wait and wake⁴ |
//! | `clock_gettime` `clock_getres` `gettimeofday` `time` | clocks, called directly because an image has no vDSO |
//! | `clock_nanosleep` `nanosleep` `restart_syscall` | sleeping; the kernel resumes a wait with `restart_syscall` |
//! | `getrandom` | `crypto` |
//! | `getpid` `getppid` `sched_yield` | checking that the parent is the node; spin locks |
//! | `gettid` | refused: the C++ runtime would store the id in its guards, so images would differ between processes |
//! | `rt_sigaction` `rt_sigprocmask` `rt_sigreturn` `sigaltstack` | only `SIGSEGV`, for stack overflows and timeouts⁵ |
//! | `set_robust_list` `rseq` `arch_prctl` | per-thread state, reset on entering an image; `arch_prctl` only for FS |
//! | `clone` | only the fork of a parked process⁶ |
//! | `prctl` | only arms the parent-death signal with SIGKILL, and switches transparent huge pages on and off |
//! | `prlimit64` `getrlimit` | reading own limits; [`BAN_BY_PROCESS_LIMIT`] also allows setting the process limit |
//! | `seccomp` | another filter without flags, only with [`BAN_BY_FILTER`] |
//! | `exit` `exit_group` | exiting |
//! | `tgkill` | refused because it could target other processes; `abort` then ends with a trap |
//! | `ioctl` `fstat` `newfstatat` `sched_getaffinity` `getcpu` `sysinfo` `membarrier` `pkey_alloc` | refused⁷ |
//!
//! 1. Only the descriptors that the node provided exist. New ones come only from `dup3` or a message from the node.
//! 2. `mmap` allows private anonymous memory, which may be executable because V8 compiles code. It never allows
//!    shared memory, huge pages, a growing stack or `MAP_32BIT`. The only file mapping is a private, fixed, read-write
//!    one of the image descriptor, which is closed before the image runs. The only protection bits are read, write
//!    and execute. All three calls are limited to addresses above the executable's text and constants, because the
//!    `clone` rule relies on those never changing.
//! 3. `MADV_FREE` is refused because it makes it unpredictable when a page becomes zero; V8 falls back to
//!    `MADV_DONTNEED`. Advice that enables cross-process merging or changes fork behavior is refused.
//!    `MADV_HUGEPAGE` is allowed only for the fixed range of `address_space::huge_pool`.
//! 4. Priority inheritance is unused and has had kernel bugs. The private flag is optional, because the main thread's
//!    `pthread_join` waits without it and all memory is private anyway.
//! 5. No other signal may have a handler, since one could single-step the code after `clone`.
//! 6. The call must use `CLONE_PARENT` and `SIGCHLD`, pass no stack, and come from `arch::park`. However control got
//!    there, the parent then waits for the node's next order and the child is set to die with the node. A worker
//!    process therefore cannot fork more than once without the node. Runs disable `clone`: see `clone_ban`.
//! 7. libc and V8 make these calls but continue if they fail.
//!
//! Every other call kills the process: files (`open*`), sockets, `execve*`, `fork`, `vfork`, `clone3`, `kill`,
//! `ptrace`, `process_vm_*`, `pidfd_*`, `memfd_create`, `userfaultfd`, `io_uring_*`, `bpf`, `perf_event_open`,
//! `keyctl`, `unshare`, `setns`, `pkey_mprotect`, System V IPC, timers, and any call that future kernels add.

use libc::{EACCES, EINVAL, ENOMEM, ENOSYS, ENOTTY, EPERM};

use super::Condition::{AtFork, BehindText};
use super::Verdict::{Kill, Refuse};
use super::{Case, Condition, Rule, Verdict, Width};
use crate::address_space::huge_pool;

/// The `clone` flags that the zygote uses to fork.
const FORK_FLAGS: u64 = (libc::CLONE_PARENT | libc::SIGCHLD) as u64;

const MMAP_FLAGS_NEEDED: u64 = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
const MMAP_FLAGS_FREE: u64 = (libc::MAP_FIXED
    | libc::MAP_FIXED_NOREPLACE
    | libc::MAP_NORESERVE
    | libc::MAP_POPULATE
    | libc::MAP_STACK) as u64;
const MMAP_FLAGS_OF_IMAGE: u64 = (libc::MAP_PRIVATE | libc::MAP_FIXED | libc::MAP_NORESERVE) as u64;
const PROTECTIONS: u64 = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
/// Futex flags that modify an operation without selecting a different one.
const FUTEX_MODIFIERS: u64 = (libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) as u64;

pub(super) const fn allow(number: libc::c_long, name: &'static str) -> Rule {
    Rule {
        number,
        name,
        cases: &[],
        otherwise: Verdict::Allow,
    }
}

const fn refuse(number: libc::c_long, name: &'static str, errno: i32) -> Rule {
    Rule {
        number,
        name,
        cases: &[],
        otherwise: Refuse(errno),
    }
}

pub(super) const fn when(
    number: libc::c_long,
    name: &'static str,
    cases: &'static [Case],
    otherwise: Verdict,
) -> Rule {
    Rule {
        number,
        name,
        cases,
        otherwise,
    }
}

/// Returns a case that allows the call if all `conditions` hold.
pub(super) const fn allow_if(conditions: &'static [Condition]) -> Case {
    Case {
        conditions,
        verdict: Verdict::Allow,
    }
}

pub(super) const fn int(index: u8, value: u64) -> Condition {
    int_ignoring(index, 0, value)
}

/// Requires an `int` argument to equal `value`, ignoring the bits in `free`.
const fn int_ignoring(index: u8, free: u64, value: u64) -> Condition {
    Condition::Argument {
        index,
        width: Width::Int,
        mask: !free,
        value,
    }
}

const fn long(index: u8, value: u64) -> Condition {
    long_ignoring(index, 0, value)
}

/// Requires a 64-bit argument to equal `value`, ignoring the bits in `free`.
const fn long_ignoring(index: u8, free: u64, value: u64) -> Condition {
    Condition::Argument {
        index,
        width: Width::Long,
        mask: !free,
        value,
    }
}

/// The rules that all architectures share.
pub(super) const RULES: &[Rule] = &[
    allow(libc::SYS_read, "read"),
    allow(libc::SYS_write, "write"),
    allow(libc::SYS_close, "close"),
    refuse(libc::SYS_fstat, "fstat", EACCES),
    when(
        libc::SYS_mmap,
        "mmap",
        &[
            allow_if(&[
                BehindText { index: 0 },
                long_ignoring(2, PROTECTIONS, 0),
                long_ignoring(3, MMAP_FLAGS_FREE, MMAP_FLAGS_NEEDED),
            ]),
            allow_if(&[
                BehindText { index: 0 },
                long(2, (libc::PROT_READ | libc::PROT_WRITE) as u64),
                long(3, MMAP_FLAGS_OF_IMAGE),
                long(4, worker_protocol::fd::IMAGE as u64),
            ]),
        ],
        Kill,
    ),
    when(
        libc::SYS_mprotect,
        "mprotect",
        &[allow_if(&[
            BehindText { index: 0 },
            long_ignoring(2, PROTECTIONS, 0),
        ])],
        Kill,
    ),
    when(
        libc::SYS_munmap,
        "munmap",
        &[allow_if(&[BehindText { index: 0 }])],
        Kill,
    ),
    refuse(libc::SYS_brk, "brk", ENOMEM),
    when(
        libc::SYS_rt_sigaction,
        "rt_sigaction",
        &[allow_if(&[int(0, libc::SIGSEGV as u64)])],
        Refuse(EPERM),
    ),
    allow(libc::SYS_rt_sigprocmask, "rt_sigprocmask"),
    allow(libc::SYS_rt_sigreturn, "rt_sigreturn"),
    refuse(libc::SYS_ioctl, "ioctl", ENOTTY),
    // Needed to read an image from its descriptor.
    allow(libc::SYS_pread64, "pread64"),
    allow(libc::SYS_writev, "writev"),
    allow(libc::SYS_sched_yield, "sched_yield"),
    refuse(libc::SYS_mremap, "mremap", ENOSYS),
    when(
        libc::SYS_madvise,
        "madvise",
        &[
            allow_if(&[int(2, libc::MADV_DONTNEED as u64)]),
            allow_if(&[int(2, libc::MADV_NORMAL as u64)]),
            allow_if(&[int(2, libc::MADV_WILLNEED as u64)]),
            allow_if(&[int(2, libc::MADV_NOHUGEPAGE as u64)]),
            allow_if(&[int(2, libc::MADV_DONTDUMP as u64)]),
            allow_if(&[int(2, libc::MADV_DODUMP as u64)]),
            allow_if(&[int(2, libc::MADV_POPULATE_READ as u64)]),
            allow_if(&[int(2, libc::MADV_POPULATE_WRITE as u64)]),
            allow_if(&[
                long(0, huge_pool::START as u64),
                long(1, huge_pool::BYTES as u64),
                int(2, libc::MADV_HUGEPAGE as u64),
            ]),
        ],
        Refuse(EINVAL),
    ),
    allow(libc::SYS_nanosleep, "nanosleep"),
    allow(libc::SYS_getpid, "getpid"),
    allow(libc::SYS_sendto, "sendto"),
    allow(libc::SYS_recvfrom, "recvfrom"),
    allow(libc::SYS_sendmsg, "sendmsg"),
    allow(libc::SYS_recvmsg, "recvmsg"),
    when(
        libc::SYS_clone,
        "clone",
        &[allow_if(&[AtFork, long(0, FORK_FLAGS), long(1, 0)])],
        Kill,
    ),
    allow(libc::SYS_exit, "exit"),
    when(
        libc::SYS_fcntl,
        "fcntl",
        &[
            allow_if(&[int(1, libc::F_GETFD as u64)]),
            allow_if(&[int(1, libc::F_GETFL as u64)]),
        ],
        Refuse(EPERM),
    ),
    allow(libc::SYS_gettimeofday, "gettimeofday"),
    refuse(libc::SYS_sysinfo, "sysinfo", ENOSYS),
    allow(libc::SYS_getppid, "getppid"),
    allow(libc::SYS_sigaltstack, "sigaltstack"),
    when(
        libc::SYS_prctl,
        "prctl",
        &[
            allow_if(&[
                int(0, libc::PR_SET_PDEATHSIG as u64),
                long(1, libc::SIGKILL as u64),
            ]),
            allow_if(&[
                int(0, libc::PR_SET_THP_DISABLE as u64),
                long_ignoring(1, 1, 0),
                long(2, 0),
            ]),
        ],
        Refuse(EPERM),
    ),
    refuse(libc::SYS_gettid, "gettid", ENOSYS),
    when(
        libc::SYS_futex,
        "futex",
        &[
            allow_if(&[int_ignoring(1, FUTEX_MODIFIERS, libc::FUTEX_WAIT as u64)]),
            allow_if(&[int_ignoring(1, FUTEX_MODIFIERS, libc::FUTEX_WAKE as u64)]),
            allow_if(&[int_ignoring(
                1,
                FUTEX_MODIFIERS,
                libc::FUTEX_WAIT_BITSET as u64,
            )]),
            allow_if(&[int_ignoring(
                1,
                FUTEX_MODIFIERS,
                libc::FUTEX_WAKE_BITSET as u64,
            )]),
        ],
        Kill,
    ),
    refuse(libc::SYS_sched_getaffinity, "sched_getaffinity", ENOSYS),
    allow(libc::SYS_restart_syscall, "restart_syscall"),
    allow(libc::SYS_clock_gettime, "clock_gettime"),
    allow(libc::SYS_clock_getres, "clock_getres"),
    allow(libc::SYS_clock_nanosleep, "clock_nanosleep"),
    allow(libc::SYS_exit_group, "exit_group"),
    refuse(libc::SYS_tgkill, "tgkill", EPERM),
    refuse(libc::SYS_newfstatat, "newfstatat", EACCES),
    allow(libc::SYS_ppoll, "ppoll"),
    allow(libc::SYS_set_robust_list, "set_robust_list"),
    allow(libc::SYS_dup3, "dup3"),
    refuse(libc::SYS_getcpu, "getcpu", ENOSYS),
    allow(libc::SYS_getrandom, "getrandom"),
    refuse(libc::SYS_membarrier, "membarrier", ENOSYS),
    refuse(libc::SYS_pkey_alloc, "pkey_alloc", ENOSYS),
    allow(libc::SYS_rseq, "rseq"),
];

/// Matches a `prlimit64` call that only reads: the target is this process (0) and the new limit is null.
const READ_LIMITS: &[Condition] = &[int(0, 0), long(2, 0)];
/// Matches a `prlimit64` call that sets this process's `RLIMIT_NPROC`. The kernel does not let it raise the hard limit.
const SET_PROCESS_LIMIT: &[Condition] = &[int(0, 0), int(1, libc::RLIMIT_NPROC as u64)];

/// Extra rules for when runs disable `clone` by setting the process limit.
pub(super) const BAN_BY_PROCESS_LIMIT: &[Rule] = &[when(
    libc::SYS_prlimit64,
    "prlimit64",
    &[allow_if(READ_LIMITS), allow_if(SET_PROCESS_LIMIT)],
    Kill,
)];

/// Extra rules for when runs disable `clone` with a second filter. Setting the limit fails, so that a run falls back.
pub(super) const BAN_BY_FILTER: &[Rule] = &[
    when(
        libc::SYS_prlimit64,
        "prlimit64",
        &[
            allow_if(READ_LIMITS),
            Case {
                conditions: SET_PROCESS_LIMIT,
                verdict: Refuse(EPERM),
            },
        ],
        Kill,
    ),
    when(
        libc::SYS_seccomp,
        "seccomp",
        &[allow_if(&[
            int(0, libc::SECCOMP_SET_MODE_FILTER as u64),
            int(1, 0),
        ])],
        Kill,
    ),
];
