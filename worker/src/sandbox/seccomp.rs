//! The `seccomp` layer: an allowlist of system calls and their permitted arguments.
//!
//! The BPF program is linear. It checks the architecture and the call number, has one block per listed call,
//! and finally kills the process. Each block ends in a verdict, so it can be read on its own. For calls
//! that are always allowed, the kernel caches the verdict in a bitmap and skips the program.

mod allowlist;
#[cfg_attr(target_arch = "aarch64", path = "seccomp/aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "seccomp/x86_64.rs")]
mod arch;
mod program;

use libc::sock_filter;

use super::clone_ban::CloneBan;
use super::{Cause, Errno, process, sys};
use program::Program;

/// The filter's rule for one system call. A call without a rule kills the process.
pub(super) struct Rule {
    /// The system call number.
    pub number: libc::c_long,
    /// The system call name, for tests.
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests read the name"))]
    pub name: &'static str,
    /// The cases to check. The first match determines the verdict.
    pub cases: &'static [Case],
    /// The verdict if no case matches.
    pub otherwise: Verdict,
}

/// A verdict that applies when all of its conditions hold.
pub(super) struct Case {
    /// The conditions that must all hold.
    pub conditions: &'static [Condition],
    /// The verdict on a match.
    pub verdict: Verdict,
}

/// The filter's action for a system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Executes the call.
    Allow,
    /// Fails the call with this error number.
    Refuse(i32),
    /// Kills the process.
    Kill,
}

/// A condition on a system call.
pub(super) enum Condition {
    /// Requires `argument & mask == value`.
    Argument {
        /// The zero-based index of the argument.
        index: u8,
        /// How much of the argument the kernel uses.
        width: Width,
        /// The bits to compare.
        mask: u64,
        /// The required value of those bits.
        value: u64,
    },
    /// Requires an address above the executable's text and constants, so that the call cannot change them.
    BehindText {
        /// The zero-based index of the argument.
        index: u8,
    },
    /// Requires the call to come from the `clone` instruction in `arch::park`.
    AtFork,
}

/// The addresses in this executable that the filter's conditions refer to.
#[derive(Clone, Copy)]
pub(super) struct FilterAddresses {
    /// The first address after the text and constants.
    pub text_end: u32,
    /// The address of the instruction after the `clone` call in `arch::park`.
    pub fork_returns_to: u64,
}

impl FilterAddresses {
    fn of_this_program() -> Self {
        let variables = crate::address_space::program_pages::variables();
        Self {
            text_end: u32::try_from(variables.start).expect("the executable is loaded below 4 GB"),
            fork_returns_to: crate::arch::fork_returns_to() as u64,
        }
    }
}

/// The width of a system call argument.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Width {
    /// An `int`: the kernel ignores the upper 32 bits.
    Int,
    /// All 64 bits.
    Long,
}

/// Installs the filter on every thread of the zygote.
pub(super) fn enter() -> Result<String, Cause> {
    process::no_new_privs()?;
    let ban = CloneBan::detect();
    let program = zygote_program(ban);
    match install(&program, libc::SECCOMP_FILTER_FLAG_TSYNC) {
        Ok(0) => Ok(format!(
            "{} instructions, clone ban by {}",
            program.len(),
            ban.name()
        )),
        Ok(tid) => Err(Cause::Thread { tid }),
        Err(errno) => Err(Cause::System {
            call: "seccomp",
            errno,
        }),
    }
}

/// Installs a second filter that kills this process if it calls `clone` or installs another filter.
pub(super) fn forbid_clone() -> Result<(), Errno> {
    // The zygote's filter stays active and already checks the architecture.
    static PROGRAM: [sock_filter; 5] = [
        program::LOAD_NUMBER,
        program::jump_if_equal(libc::SYS_clone as u32, 1, 0),
        program::jump_if_equal(libc::SYS_seccomp as u32, 0, 1),
        program::end(Verdict::Kill),
        program::end(Verdict::Allow),
    ];
    install(&PROGRAM, 0).map(drop)
}

/// The rules that do not depend on how runs disable `clone`.
fn main_rules() -> impl Iterator<Item = &'static Rule> {
    allowlist::RULES.iter().chain(arch::RULES)
}

fn zygote_program(ban: CloneBan) -> Vec<sock_filter> {
    let ban_rules = match ban {
        CloneBan::ProcessLimit => allowlist::BAN_BY_PROCESS_LIMIT,
        CloneBan::Filter => allowlist::BAN_BY_FILTER,
    };
    let places = FilterAddresses::of_this_program();
    let mut program = Program::new(arch::AUDIT_ARCH, arch::NUMBER_MAX, places);
    // Append the few rules that depend on `ban`, so that both variants share one main list.
    for rule in main_rules().chain(ban_rules) {
        program.rule(rule);
    }
    program.finish()
}

fn install(program: &[sock_filter], flags: libc::c_ulong) -> Result<usize, Errno> {
    let program = libc::sock_fprog {
        len: program.len() as u16,
        // The kernel copies the program and does not write to it.
        filter: program.as_ptr().cast_mut(),
    };
    let operation = libc::SECCOMP_SET_MODE_FILTER as usize;
    let arguments = [operation, flags as usize, (&raw const program) as usize];
    // SAFETY: `program` and its instructions outlive the call, and the length is correct.
    unsafe { sys::call(libc::SYS_seccomp, arguments) }
}

#[cfg(test)]
mod tests;
