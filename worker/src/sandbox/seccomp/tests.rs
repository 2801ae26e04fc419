//! Runs the filter in a BPF interpreter to check its verdict for each system call.

use std::collections::HashSet;

use super::*;

const BANS: [CloneBan; 2] = [CloneBan::ProcessLimit, CloneBan::Filter];

/// An address inside the worker's arena.
const ADDRESS: u64 = crate::address_space::layout::ARENA_START as u64;

/// Interprets `program` for a call made from the fork site in `arch::park`.
fn run(program: &[sock_filter], arch: u32, number: u32, arguments: [u64; 6]) -> Verdict {
    let instruction = FilterAddresses::of_this_program().fork_returns_to;
    run_from(instruction, program, arch, number, arguments)
}

/// Interprets `program` for a call made from `instruction`. Panics on an unknown opcode or action.
fn run_from(
    instruction: u64,
    program: &[sock_filter],
    arch: u32,
    number: u32,
    arguments: [u64; 6],
) -> Verdict {
    let mut data = Vec::new();
    data.extend(number.to_ne_bytes());
    data.extend(arch.to_ne_bytes());
    data.extend(instruction.to_ne_bytes());
    data.extend(arguments.iter().flat_map(|argument| argument.to_ne_bytes()));
    let (mut accumulator, mut at) = (0_u32, 0_usize);
    loop {
        let step = program[at];
        at += 1;
        let jump = |yes: bool| usize::from(if yes { step.jt } else { step.jf });
        match u32::from(step.code) {
            code if code == libc::BPF_LD | libc::BPF_W | libc::BPF_ABS => {
                let offset = step.k as usize;
                let word = data[offset..offset + 4].try_into().unwrap();
                accumulator = u32::from_ne_bytes(word);
            }
            code if code == libc::BPF_ALU | libc::BPF_AND | libc::BPF_K => accumulator &= step.k,
            code if code == libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K => {
                at += jump(accumulator == step.k);
            }
            code if code == libc::BPF_JMP | libc::BPF_JGT | libc::BPF_K => {
                at += jump(accumulator > step.k);
            }
            code if code == libc::BPF_JMP | libc::BPF_JGE | libc::BPF_K => {
                at += jump(accumulator >= step.k);
            }
            code if code == libc::BPF_RET | libc::BPF_K => {
                return match step.k & libc::SECCOMP_RET_ACTION_FULL {
                    libc::SECCOMP_RET_ALLOW => Verdict::Allow,
                    libc::SECCOMP_RET_ERRNO => {
                        Verdict::Refuse((step.k & libc::SECCOMP_RET_DATA) as i32)
                    }
                    libc::SECCOMP_RET_KILL_PROCESS => Verdict::Kill,
                    other => panic!("action {other:#x}"),
                };
            }
            other => panic!("instruction {other:#x}"),
        }
    }
}

fn verdict_for(ban: CloneBan, number: libc::c_long, arguments: [u64; 6]) -> Verdict {
    run(
        &zygote_program(ban),
        arch::AUDIT_ARCH,
        number as u32,
        arguments,
    )
}

fn mmap(protection: libc::c_int, flags: u64) -> Verdict {
    verdict_for(
        CloneBan::Filter,
        libc::SYS_mmap,
        [ADDRESS, 4096, protection as u64, flags, u64::MAX, 0],
    )
}

fn errno(number: i32) -> Verdict {
    Verdict::Refuse(number)
}

#[test]
fn the_list_has_each_call_once() {
    for ban_rules in [allowlist::BAN_BY_FILTER, allowlist::BAN_BY_PROCESS_LIMIT] {
        let (mut names, mut numbers) = (HashSet::new(), HashSet::new());
        for rule in main_rules().chain(ban_rules) {
            assert!(
                names.insert(rule.name) && numbers.insert(rule.number),
                "{}",
                rule.name
            );
        }
    }
}

#[test]
fn each_call_without_conditions_gets_its_verdict() {
    for ban in BANS {
        for rule in main_rules() {
            if rule.cases.is_empty() {
                assert_eq!(
                    verdict_for(ban, rule.number, [0; 6]),
                    rule.otherwise,
                    "{}",
                    rule.name
                );
            }
        }
    }
}

#[test]
fn kills_unlisted_calls() {
    for ban in BANS {
        let program = zygote_program(ban);
        let ban_rules = match ban {
            CloneBan::ProcessLimit => allowlist::BAN_BY_PROCESS_LIMIT,
            CloneBan::Filter => allowlist::BAN_BY_FILTER,
        };
        let listed = |number: u32| {
            main_rules()
                .chain(ban_rules)
                .any(|rule| rule.number as u32 == number)
        };
        let numbers = (0..2048).chain([u32::MAX, 1 << 31, arch::NUMBER_MAX]);
        for number in numbers.filter(|number| !listed(*number)) {
            let answer = run(&program, arch::AUDIT_ARCH, number, [0; 6]);
            assert_eq!(answer, Verdict::Kill, "call {number}");
        }
    }
}

#[test]
fn kills_dangerous_calls() {
    let calls = [
        #[cfg(target_arch = "x86_64")]
        libc::SYS_open,
        libc::SYS_openat,
        libc::SYS_openat2,
        libc::SYS_socket,
        libc::SYS_socketpair,
        libc::SYS_connect,
        libc::SYS_execve,
        libc::SYS_execveat,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_fork,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_vfork,
        libc::SYS_clone3,
        libc::SYS_kill,
        libc::SYS_tkill,
        libc::SYS_rt_sigqueueinfo,
        libc::SYS_ptrace,
        libc::SYS_process_vm_readv,
        libc::SYS_process_vm_writev,
        libc::SYS_pidfd_open,
        libc::SYS_pidfd_getfd,
        libc::SYS_memfd_create,
        libc::SYS_userfaultfd,
        libc::SYS_io_uring_setup,
        libc::SYS_bpf,
        libc::SYS_perf_event_open,
        libc::SYS_keyctl,
        libc::SYS_unshare,
        libc::SYS_setns,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_setrlimit,
        libc::SYS_pkey_mprotect,
        libc::SYS_shmget,
    ];
    for ban in BANS {
        for call in calls {
            assert_eq!(verdict_for(ban, call, [0; 6]), Verdict::Kill, "call {call}");
        }
    }
}

#[test]
fn kills_32_bit_calls() {
    const AUDIT_ARCH_I386: u32 = 0x4000_0003;
    const AUDIT_ARCH_ARM: u32 = 0x4000_0028;
    const X32: u32 = 1 << 30;
    for rule in main_rules() {
        let program = zygote_program(CloneBan::Filter);
        let number = rule.number as u32;
        for other in [AUDIT_ARCH_I386, AUDIT_ARCH_ARM] {
            assert_eq!(run(&program, other, number, [0; 6]), Verdict::Kill);
        }
        assert_eq!(
            run(&program, arch::AUDIT_ARCH, number | X32, [0; 6]),
            Verdict::Kill
        );
    }
}

#[test]
fn only_private_anonymous_memory_can_be_mapped() {
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let all = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
    for free in [
        0,
        libc::MAP_FIXED,
        libc::MAP_FIXED_NOREPLACE,
        libc::MAP_NORESERVE | libc::MAP_FIXED,
        libc::MAP_POPULATE,
        libc::MAP_STACK,
    ] {
        assert_eq!(
            mmap(all, private | free as u64),
            Verdict::Allow,
            "{free:#x}"
        );
    }
    for flags in [
        libc::MAP_PRIVATE,
        libc::MAP_ANONYMOUS,
        libc::MAP_SHARED | libc::MAP_ANONYMOUS,
        libc::MAP_SHARED_VALIDATE | libc::MAP_ANONYMOUS,
        libc::MAP_SHARED,
    ] {
        assert_eq!(mmap(all, flags as u64), Verdict::Kill, "{flags:#x}");
    }
    for extra in [
        libc::MAP_HUGETLB,
        libc::MAP_GROWSDOWN,
        libc::MAP_LOCKED,
        #[cfg(target_arch = "x86_64")]
        libc::MAP_32BIT,
    ] {
        assert_eq!(
            mmap(all, private | extra as u64),
            Verdict::Kill,
            "{extra:#x}"
        );
    }
    assert_eq!(mmap(all, private | 1 << 32), Verdict::Kill, "upper half");
    assert_eq!(mmap(all | 8, private), Verdict::Kill, "unknown protection");
}

#[test]
fn allows_only_private_fixed_image_file_mapping() {
    let flags = (libc::MAP_PRIVATE | libc::MAP_FIXED | libc::MAP_NORESERVE) as u64;
    let good = [ADDRESS, 4096, 3, flags, 6, 8192];
    assert_eq!(
        verdict_for(CloneBan::Filter, libc::SYS_mmap, good),
        Verdict::Allow
    );
    let text = crate::arch::fork_returns_to() as u64 & !0xfff;
    let shared = flags ^ (libc::MAP_PRIVATE | libc::MAP_SHARED) as u64;
    let anywhere = flags ^ libc::MAP_FIXED as u64;
    for (index, other) in [
        (0, text),
        (2, 7),
        (2, 5),
        (3, shared),
        (3, anywhere),
        (4, 3),
        (4, 7),
    ] {
        let mut arguments = good;
        arguments[index] = other;
        let verdict = verdict_for(CloneBan::Filter, libc::SYS_mmap, arguments);
        assert_eq!(verdict, Verdict::Kill, "{arguments:x?}");
    }
}

#[test]
fn protections_are_read_write_execute() {
    let ask = |bits| {
        verdict_for(
            CloneBan::Filter,
            libc::SYS_mprotect,
            [ADDRESS, 4096, bits, 0, 0, 0],
        )
    };
    assert_eq!(ask(7), Verdict::Allow);
    assert_eq!(ask(0), Verdict::Allow);
    assert_eq!(ask(libc::PROT_GROWSDOWN as u64), Verdict::Kill);
    // `PROT_BTI` and `PROT_MTE` on aarch64.
    assert_eq!([ask(0x10), ask(0x20)], [Verdict::Kill; 2]);
    assert_eq!(ask(1 << 40), Verdict::Kill);
}

#[test]
fn text_and_constants_cannot_be_remapped() {
    let places = FilterAddresses::of_this_program();
    let text = crate::arch::fork_returns_to() as u64 & !0xfff;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED) as u64;
    for (address, verdict) in [
        (0, Verdict::Kill),
        (text, Verdict::Kill),
        (u64::from(places.text_end) - 4096, Verdict::Kill),
        (places.text_end.into(), Verdict::Allow),
        (ADDRESS, Verdict::Allow),
    ] {
        for (call, arguments) in [
            (libc::SYS_mmap, [address, 4096, 7, private, u64::MAX, 0]),
            (libc::SYS_mprotect, [address, 4096, 7, 0, 0, 0]),
            (libc::SYS_munmap, [address, 4096, 0, 0, 0, 0]),
        ] {
            let answer = verdict_for(CloneBan::Filter, call, arguments);
            assert_eq!(answer, verdict, "call {call} at {address:#x}");
        }
    }
}

#[test]
fn allows_clone_only_from_park() {
    let place = crate::arch::fork_returns_to() as u64;
    let flags = (libc::CLONE_PARENT | libc::SIGCHLD) as u64;
    for ban in BANS {
        let program = zygote_program(ban);
        let from = |instruction| {
            let number = libc::SYS_clone as u32;
            run_from(
                instruction,
                &program,
                arch::AUDIT_ARCH,
                number,
                [flags, 0, 0, 0, 0, 0],
            )
        };
        assert_eq!(from(place), Verdict::Allow);
        for other in [0, place - 2, place + 1, place | 1 << 32, ADDRESS] {
            assert_eq!(from(other), Verdict::Kill, "{other:#x}");
        }
    }
}

#[test]
fn allows_only_sigsegv_handler() {
    for (signal, verdict) in [
        (libc::SIGSEGV, Verdict::Allow),
        (libc::SIGTRAP, errno(libc::EPERM)),
        (libc::SIGABRT, errno(libc::EPERM)),
    ] {
        let arguments = [signal as u64, ADDRESS, 0, 8, 0, 0];
        let answer = verdict_for(CloneBan::Filter, libc::SYS_rt_sigaction, arguments);
        assert_eq!(answer, verdict, "signal {signal}");
    }
}

#[test]
fn clone_is_the_exact_fork_of_the_zygote() {
    let flags = (libc::CLONE_PARENT | libc::SIGCHLD) as u64;
    for ban in BANS {
        let ask = |flags, stack| verdict_for(ban, libc::SYS_clone, [flags, stack, 0, 0, 0, 0]);
        assert_eq!(ask(flags, 0), Verdict::Allow);
        assert_eq!(ask(flags, 1 << 33), Verdict::Kill);
        assert_eq!(ask(flags, 4096), Verdict::Kill);
        assert_eq!(ask(libc::SIGCHLD as u64, 0), Verdict::Kill);
        assert_eq!(ask(flags | 1 << 33, 0), Verdict::Kill);
        for extra in [
            libc::CLONE_VM,
            libc::CLONE_THREAD,
            libc::CLONE_NEWUSER,
            libc::CLONE_PTRACE,
        ] {
            assert_eq!(ask(flags | extra as u64, 0), Verdict::Kill, "{extra:#x}");
        }
    }
}

#[test]
fn prctl_only_arms_the_parent_death_signal_and_switches_huge_pages() {
    let ask = |option: libc::c_int, argument| {
        verdict_for(
            CloneBan::ProcessLimit,
            libc::SYS_prctl,
            [option as u64, argument, 0, 0, 0, 0],
        )
    };
    assert_eq!(ask(libc::PR_SET_PDEATHSIG, 9), Verdict::Allow);
    assert_eq!(ask(libc::PR_SET_PDEATHSIG, 0), errno(libc::EPERM));
    assert_eq!(ask(libc::PR_SET_PDEATHSIG, 15), errno(libc::EPERM));
    assert_eq!(ask(libc::PR_SET_THP_DISABLE, 0), Verdict::Allow);
    assert_eq!(ask(libc::PR_SET_THP_DISABLE, 1), Verdict::Allow);
    assert_eq!(ask(libc::PR_SET_THP_DISABLE, 2), errno(libc::EPERM));
    assert_eq!(ask(libc::PR_SET_DUMPABLE, 0), errno(libc::EPERM));
    assert_eq!(ask(libc::PR_SET_DUMPABLE, 9), errno(libc::EPERM));
    assert_eq!(ask(libc::PR_SET_SECCOMP, 2), errno(libc::EPERM));
}

#[test]
fn futexes_wait_and_wake() {
    let ask = |op: libc::c_int| {
        verdict_for(
            CloneBan::Filter,
            libc::SYS_futex,
            [0, op as u64, 0, 0, 0, 0],
        )
    };
    let private = libc::FUTEX_PRIVATE_FLAG;
    for op in [
        libc::FUTEX_WAIT,
        libc::FUTEX_WAKE,
        libc::FUTEX_WAIT_BITSET,
        libc::FUTEX_WAKE_BITSET,
    ] {
        assert_eq!(ask(op), Verdict::Allow);
        assert_eq!(
            ask(op | private | libc::FUTEX_CLOCK_REALTIME),
            Verdict::Allow
        );
    }
    for op in [
        libc::FUTEX_LOCK_PI,
        libc::FUTEX_CMP_REQUEUE_PI,
        libc::FUTEX_FD,
    ] {
        assert_eq!(ask(op | private), Verdict::Kill);
    }
}

#[test]
fn refuses_nondeterministic_madvise() {
    let ask = |advice: libc::c_int| {
        verdict_for(
            CloneBan::Filter,
            libc::SYS_madvise,
            [0, 4096, advice as u64, 0, 0, 0],
        )
    };
    assert_eq!(ask(libc::MADV_DONTNEED), Verdict::Allow);
    assert_eq!(ask(libc::MADV_POPULATE_WRITE), Verdict::Allow);
    let refused = [
        libc::MADV_FREE,
        libc::MADV_MERGEABLE,
        libc::MADV_HUGEPAGE,
        libc::MADV_DONTFORK,
        100,
    ];
    for advice in refused {
        assert_eq!(ask(advice), errno(libc::EINVAL), "{advice}");
    }
}

#[test]
fn allows_huge_page_advice_only_for_the_pool() {
    use crate::address_space::huge_pool::{BYTES, START};
    let ask = |start: usize, bytes: usize| {
        let advice = libc::MADV_HUGEPAGE as u64;
        verdict_for(
            CloneBan::Filter,
            libc::SYS_madvise,
            [start as u64, bytes as u64, advice, 0, 0, 0],
        )
    };
    assert_eq!(ask(START, BYTES), Verdict::Allow);
    assert_eq!(ask(START - (1 << 32), BYTES), errno(libc::EINVAL));
    assert_eq!(ask(START, BYTES + (1 << 32)), errno(libc::EINVAL));
}

#[test]
fn limits_are_read_and_only_the_process_limit_is_set() {
    let ask = |ban, pid, resource: u32, new| {
        verdict_for(
            ban,
            libc::SYS_prlimit64,
            [pid, resource.into(), new, 4096, 0, 0],
        )
    };
    for ban in BANS {
        assert_eq!(ask(ban, 0, libc::RLIMIT_NOFILE, 0), Verdict::Allow);
    }
    let limit = CloneBan::ProcessLimit;
    assert_eq!(ask(limit, 0, libc::RLIMIT_NPROC, 4096), Verdict::Allow);
    assert_eq!(ask(limit, 0, libc::RLIMIT_NOFILE, 4096), Verdict::Kill);
    assert_eq!(ask(limit, 0, libc::RLIMIT_NOFILE, 1 << 32), Verdict::Kill);
    assert_eq!(ask(limit, 1, libc::RLIMIT_NPROC, 4096), Verdict::Kill);
    assert_eq!(ask(limit, 1, libc::RLIMIT_NOFILE, 0), Verdict::Kill);
    // This error is how a run detects that it must install its own filter.
    let filter = CloneBan::Filter;
    assert_eq!(ask(filter, 0, libc::RLIMIT_NPROC, 4096), errno(libc::EPERM));
    assert_eq!(ask(filter, 0, libc::RLIMIT_NOFILE, 4096), Verdict::Kill);
}

#[test]
fn further_filters_only_where_runs_need_them() {
    let ask = |ban, flags| verdict_for(ban, libc::SYS_seccomp, [1, flags, 4096, 0, 0, 0]);
    assert_eq!(ask(CloneBan::Filter, 0), Verdict::Allow);
    assert_eq!(
        ask(CloneBan::Filter, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER),
        Verdict::Kill
    );
    assert_eq!(ask(CloneBan::ProcessLimit, 0), Verdict::Kill);
}
