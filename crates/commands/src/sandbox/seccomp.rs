//! The seccomp filters of commands.
//!
//! Commands are arbitrary programs, so the filters list what is denied: the kernel interfaces that development tools
//! do not need, and those that would escape a limit.

use std::collections::BTreeMap;

use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, sock_filter,
};

type Rules = BTreeMap<i64, Vec<SeccompRule>>;

/// The highest system call that was considered for these lists (`mseal`). Higher numbers fail with `ENOSYS`. They
/// include the x32 ABI, whose numbers would otherwise bypass the lists.
const LAST_REVIEWED: u32 = 462;

/// These fail with `EPERM`.
const FORBIDDEN: &[i64] = &[
    // Namespaces and mounts.
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_pivot_root,
    libc::SYS_chroot,
    libc::SYS_open_tree,
    libc::SYS_move_mount,
    libc::SYS_fsopen,
    libc::SYS_fsconfig,
    libc::SYS_fsmount,
    libc::SYS_fspick,
    libc::SYS_mount_setattr,
    libc::SYS_open_by_handle_at,
    // Access to other processes.
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_process_madvise,
    libc::SYS_pidfd_getfd,
    libc::SYS_kcmp,
    // Large kernel interfaces that unprivileged users can reach.
    libc::SYS_bpf,
    libc::SYS_perf_event_open,
    libc::SYS_userfaultfd,
    libc::SYS_fanotify_init,
    libc::SYS_migrate_pages,
    libc::SYS_move_pages,
    // State that namespaces do not isolate.
    libc::SYS_add_key,
    libc::SYS_request_key,
    libc::SYS_keyctl,
    libc::SYS_syslog,
    libc::SYS_acct,
    libc::SYS_quotactl,
    libc::SYS_quotactl_fd,
    libc::SYS_swapon,
    libc::SYS_swapoff,
    libc::SYS_reboot,
    libc::SYS_kexec_load,
    libc::SYS_kexec_file_load,
    libc::SYS_init_module,
    libc::SYS_finit_module,
    libc::SYS_delete_module,
];

/// These fail with `ENOSYS`, which makes programs use an older interface.
const ABSENT: &[i64] = &[
    // Its flags are in memory, where seccomp cannot check them.
    libc::SYS_clone3,
    libc::SYS_io_uring_setup,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    libc::SYS_memfd_secret,
];

/// These allocate memory that belongs to no process. They are absent unless a cgroup counts that memory.
const UNCOUNTED_MEMORY: &[i64] = &[libc::SYS_msgget, libc::SYS_semget];

/// The largest System V shared memory segment without a cgroup. PostgreSQL needs one of 56 bytes as a lock. The kernel
/// allows 4,096 segments in an IPC namespace, so they hold at most 16 MiB if a page has 4 KiB.
const UNCOUNTED_SEGMENT_BYTES_MAX: u64 = 4096;

const NAMESPACE_FLAGS: [i32; 7] = [
    libc::CLONE_NEWUSER,
    libc::CLONE_NEWNS,
    libc::CLONE_NEWPID,
    libc::CLONE_NEWNET,
    libc::CLONE_NEWIPC,
    libc::CLONE_NEWUTS,
    libc::CLONE_NEWCGROUP,
];

/// `FS_IOC_RESVSP`, `FS_IOC_RESVSP64` and `FS_IOC_ZERO_RANGE`, which are older forms of `fallocate`.
const PREALLOCATION_IOCTLS: [u64; 3] = [0x4030_5828, 0x4030_582a, 0x4030_5839];

/// Compiles one filter for each `errno`, in the binary form that bubblewrap loads.
pub(super) fn compile(has_cgroup: bool) -> Result<Vec<Vec<u8>>, BackendError> {
    let mut absent = unconditional(ABSENT);
    if !has_cgroup {
        absent.extend(unconditional(UNCOUNTED_MEMORY));
        absent.insert(libc::SYS_shmget, large_segments()?);
    }
    let programs = [
        program(forbidden()?, libc::EPERM)?,
        [reject_unreviewed(), program(absent, libc::ENOSYS)?].concat(),
        program(unsupported()?, libc::EOPNOTSUPP)?,
    ];
    let encode = |program: &BpfProgram| program.iter().flat_map(encode_instruction).collect();
    Ok(programs.iter().map(encode).collect())
}

fn forbidden() -> Result<Rules, BackendError> {
    let mut rules = unconditional(FORBIDDEN);
    let with_flag = |flag: i32| rule(&[(0, SeccompCmpOp::MaskedEq(flag as u64), flag as u64)]);
    let clone = NAMESPACE_FLAGS.into_iter().map(with_flag);
    rules.insert(libc::SYS_clone, clone.collect::<Result<_, _>>()?);
    rules.insert(libc::SYS_ioctl, ioctls(&[libc::TIOCSTI, libc::TIOCLINUX])?);
    // Other families, such as vsock, are not confined by a network namespace. Routing sockets list the interfaces.
    let families = [
        libc::AF_UNIX,
        libc::AF_INET,
        libc::AF_INET6,
        libc::AF_NETLINK,
    ];
    let other_family = families.map(|family| (0, SeccompCmpOp::Ne, family as u64));
    let other_netlink = [
        (0, SeccompCmpOp::Eq, libc::AF_NETLINK as u64),
        (2, SeccompCmpOp::Ne, libc::NETLINK_ROUTE as u64),
    ];
    let sockets = vec![rule(&other_family)?, rule(&other_netlink)?];
    rules.insert(libc::SYS_socketpair, sockets.clone());
    rules.insert(libc::SYS_socket, sockets);
    rules.extend(whiteouts()?);
    Ok(rules)
}

/// The character device 0:0 needs no privilege. Overlay file systems use it to mark deleted files, and on fuse-overlayfs
/// it leaves a directory that can be neither listed nor deleted.
fn whiteouts() -> Result<Rules, BackendError> {
    let masked = |argument: u8, mask: u32, value: u32| {
        rule(&[(argument, SeccompCmpOp::MaskedEq(mask.into()), value.into())])
    };
    let is_device = |argument| masked(argument, libc::S_IFMT, libc::S_IFCHR);
    let leaves_whiteout = masked(4, libc::RENAME_WHITEOUT, libc::RENAME_WHITEOUT)?;
    Ok(Rules::from([
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_mknod, vec![is_device(1)?]),
        (libc::SYS_mknodat, vec![is_device(2)?]),
        (libc::SYS_renameat2, vec![leaves_whiteout]),
    ]))
}

/// The `shmget` calls that could allocate more than [`UNCOUNTED_SEGMENT_BYTES_MAX`].
fn large_segments() -> Result<Vec<SeccompRule>, BackendError> {
    // The size is a `size_t`, so all 64 bits count.
    let is_large = SeccompCondition::new(
        1,
        SeccompCmpArgLen::Qword,
        SeccompCmpOp::Gt,
        UNCOUNTED_SEGMENT_BYTES_MAX,
    )?;
    // This flag rounds any size up to a huge page.
    let huge_pages = libc::SHM_HUGETLB as u64;
    Ok(vec![
        SeccompRule::new(vec![is_large])?,
        rule(&[(2, SeccompCmpOp::MaskedEq(huge_pages), huge_pages)])?,
    ])
}

/// Preallocation would fill the disk faster than the watchdog can react. libc falls back to writing.
fn unsupported() -> Result<Rules, BackendError> {
    let mut rules = unconditional(&[libc::SYS_fallocate]);
    rules.insert(libc::SYS_ioctl, ioctls(&PREALLOCATION_IOCTLS)?);
    Ok(rules)
}

fn unconditional(calls: &[i64]) -> Rules {
    calls.iter().map(|call| (*call, Vec::new())).collect()
}

fn ioctls(requests: &[u64]) -> Result<Vec<SeccompRule>, BackendError> {
    let is_request = |request: &u64| rule(&[(1, SeccompCmpOp::Eq, *request)]);
    requests.iter().map(is_request).collect()
}

/// A rule that matches if all comparisons hold. It compares 32 bits, because the kernel ignores the upper half.
fn rule(comparisons: &[(u8, SeccompCmpOp, u64)]) -> Result<SeccompRule, BackendError> {
    let conditions = comparisons.iter().map(|(argument, operator, value)| {
        SeccompCondition::new(*argument, SeccompCmpArgLen::Dword, operator.clone(), *value)
    });
    SeccompRule::new(conditions.collect::<Result<_, _>>()?)
}

/// The program also kills a process that uses another architecture's system calls.
fn program(rules: Rules, errno: i32) -> Result<BpfProgram, BackendError> {
    let denied = SeccompAction::Errno(errno as u32);
    let architecture = std::env::consts::ARCH.try_into()?;
    SeccompFilter::new(rules, SeccompAction::Allow, denied, architecture)?.try_into()
}

/// Instructions for a range of system calls, which seccompiler cannot express.
fn reject_unreviewed() -> BpfProgram {
    let instruction = |code: u32, jf: u8, k: u32| sock_filter {
        code: code as u16,
        jt: 0,
        jf,
        k,
    };
    let absent = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
    vec![
        // The system call's number is at offset 0.
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        instruction(
            libc::BPF_JMP | libc::BPF_JGT | libc::BPF_K,
            1,
            LAST_REVIEWED,
        ),
        instruction(libc::BPF_RET | libc::BPF_K, 0, absent),
    ]
}

fn encode_instruction(instruction: &sock_filter) -> Vec<u8> {
    let sock_filter { code, jt, jf, k } = instruction;
    [&code.to_ne_bytes()[..], &[*jt, *jf], &k.to_ne_bytes()].concat()
}
