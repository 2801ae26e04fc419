//! A kernel that lacks a required feature is refused at startup, and the memory limit never depends on one file.

use serde_json::json;
use tempfile::TempDir;
use tokio::process::Command;

use crate::support::{Node, program, run};

/// Hides the files that match `HIDDEN_FILES`, and blocks the system call with the number `BLOCKED_CALL`. Unlike a
/// mount, this needs no privileges and covers the `/proc` files of processes that do not exist yet.
const PRELOAD_SOURCE: &str = r#"
#include <errno.h>
#include <fnmatch.h>
#include <linux/fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

int open64(const char *path, int flags, int mode) {
    const char *pattern = getenv("HIDDEN_FILES");
    if (pattern && fnmatch(pattern, path, 0) == 0) {
        errno = ENOENT;
        return -1;
    }
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

__attribute__((constructor)) static void block_call(void) {
    const char *number = getenv("BLOCKED_CALL");
    if (!number) return;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, atoi(number), 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {4, rules};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) abort();
}
"#;

/// Runs the binary as if the kernel lacked a feature.
struct LimitedKernel(TempDir);

impl LimitedKernel {
    async fn build() -> Self {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        std::fs::write(directory.path().join("preload.c"), PRELOAD_SOURCE)
            .expect("write the source");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o", "preload.so", "preload.c"]);
        let built = run(compiler.current_dir(directory.path())).await;
        assert_eq!(built.code, Some(0), "{built:?}");
        Self(directory)
    }

    fn command(&self, variable: &str, value: &str, arguments: &str) -> Command {
        let mut command = program();
        command
            .env("LD_PRELOAD", self.0.path().join("preload.so"))
            .env("TMPDIR", self.0.path())
            .env(variable, value)
            .args(arguments.split(' '));
        command
    }
}

async fn assert_refused(mut command: Command, cause: &str, remedy: &str) {
    let output = run(&mut command).await;
    assert!(
        output.code.is_some_and(|code| code != 0)
            && output.err.contains(cause)
            && output.err.contains(remedy),
        "{command:?}: {output:?}"
    );
}

#[tokio::test]
async fn every_mode_needs_memory_accounting() {
    let kernel = LimitedKernel::build().await;
    for arguments in [
        "--http-port=0",
        "--http-port=0 --stateless",
        "exec 1",
        "image run 1",
        "repl",
        "sandbox",
    ] {
        let command = kernel.command("HIDDEN_FILES", "/proc/*/smaps_rollup", arguments);
        assert_refused(command, "smaps_rollup", "CONFIG_PROC_PAGE_MONITOR").await;
    }
}

#[tokio::test]
async fn a_missing_system_call_is_named() {
    let kernel = LimitedKernel::build().await;
    // The numbers are the same on x86_64 and arm64.
    for (name, number) in [("pidfd_open", "434"), ("pidfd_send_signal", "424")] {
        let command = kernel.command("BLOCKED_CALL", number, "exec 1");
        assert_refused(command, name, "Linux 5.10").await;
    }
}

#[tokio::test]
async fn code_runs_without_landlock_but_not_without_seccomp() {
    let kernel = LimitedKernel::build().await;
    let seccomp = if cfg!(target_arch = "x86_64") {
        "317"
    } else {
        "277"
    };
    for arguments in [
        "--http-port=0",
        "--http-port=0 --stateless --sandbox=auto",
        "exec 1",
        "image run 1",
        "repl",
    ] {
        let command = kernel.command("BLOCKED_CALL", seccomp, arguments);
        assert_refused(command, "seccomp", "CONFIG_SECCOMP_FILTER").await;
    }
    let landlock_create_ruleset = "444";
    for (call, arguments) in [
        (landlock_create_ruleset, "exec 6*7"),
        (seccomp, "exec --sandbox=off 6*7"),
    ] {
        let output = run(&mut kernel.command("BLOCKED_CALL", call, arguments)).await;
        assert_eq!(output.out, "42\n", "{output:?}");
    }
}

#[tokio::test]
async fn sessions_need_the_files_for_capture() {
    let kernel = LimitedKernel::build().await;
    for file in ["/pagemap", "/mem", "/syscall", "/children"] {
        for arguments in ["--http-port=0", "image run 1"] {
            let command = kernel.command("HIDDEN_FILES", &format!("/proc/*{file}"), arguments);
            assert_refused(command, file, "--stateless").await;
        }
    }
}

#[tokio::test]
async fn a_stateless_node_needs_no_pagemap() {
    let kernel = LimitedKernel::build().await;
    let command = kernel.command(
        "HIDDEN_FILES",
        "/proc/*/pagemap",
        "--http-port=0 --stateless",
    );
    let node = Node::spawn(command, 1).await;
    let (_, reply) = node.exec(json!({"code": "1 + 2"})).await;
    assert_eq!(reply["status"], "completed", "{reply}");
}

#[tokio::test]
async fn the_memory_limit_holds_if_only_the_workers_files_are_missing() {
    let kernel = LimitedKernel::build().await;
    let mut command = kernel.command(
        "HIDDEN_FILES",
        "/proc/[0-9]*/smaps_rollup",
        "exec --memory-mb=32",
    );
    let code =
        "new Uint8Array(new WebAssembly.Memory({ initial: 4000 }).buffer).fill(1); for (;;);";
    let output = run(command.arg(code)).await;
    assert!(output.err.contains("memory_limit"), "{output:?}");
}
