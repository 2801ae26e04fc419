//! The less direct ways to exceed a limit. `verify` covers the direct ones.

use std::time::Duration;

use super::{Exit, Fixture, PATIENCE, finish, first_byte};
use crate::LimitExceeded;

const MIB: u64 = 1 << 20;

#[tokio::test]
async fn a_fork_bomb_affects_only_its_own_command() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|config| config.limits.processes = 12).await;
    let mut neighbor = fixture
        .spawn("for _ in {1..8}; do sleep 600 & done; echo; cat; /bin/echo alive")
        .await;
    first_byte(&mut neighbor).await;
    // The depth bounds the test if the limit fails.
    let bomb = "f() { if (($1)); then f $(($1 - 1)) & f $(($1 - 1)) & fi; sleep 600; }; f 5";
    let exit = fixture.run(bomb).await.finished.exit;
    assert_eq!(exit, Exit::Limit(LimitExceeded::Processes { max: 12 }));
    assert_eq!(finish(neighbor).await.stdout, "alive\n");
}

#[tokio::test]
async fn memory_is_the_sum_of_all_processes() {
    if !super::can_run_commands() {
        return;
    }
    let max_bytes = 32 * MIB;
    let fixture = Fixture::new(|config| config.limits.memory_bytes = max_bytes).await;
    let allocate = "vec($text, 12e6, 8) = 1;";
    let separate = format!("for _ in 1 2 3 4; do perl -e '{allocate} sleep 600' & done; wait");
    let memfd = format!(
        "perl -e '$name = q(a); open F, q(>&=), syscall({}, $name, 0); syswrite F, 1 x 1e6 for 1..48; sleep 600'",
        libc::SYS_memfd_create
    );
    for script in [separate, memfd] {
        let exit = fixture.run(&script).await.finished.exit;
        assert_eq!(
            exit,
            Exit::Limit(LimitExceeded::Memory { max_bytes }),
            "{script}"
        );
    }
    // Forks share their pages. The pause lets the watchdog measure them.
    let shared = format!("perl -e '{allocate} fork; fork; select undef, undef, undef, 0.3'");
    fixture.stdout(&shared).await;
}

#[tokio::test]
async fn the_disk_limit_counts_every_kind_of_file() {
    if !super::can_run_commands() {
        return;
    }
    let max_bytes = MIB;
    for script in [
        "mkdir -p a/b; for it in 1 2 3; do head -c 500000 /dev/urandom >a/b/$it; done",
        "for it in {1..1100}; do : >$it; done",
        "exec 3>file; rm file; head -c 1500000 /dev/urandom >&3",
    ] {
        let fixture = Fixture::new(|config| config.limits.disk_bytes = max_bytes).await;
        let exit = fixture
            .run(&format!("{script}; sleep 600"))
            .await
            .finished
            .exit;
        assert_eq!(
            exit,
            Exit::Limit(LimitExceeded::Disk { max_bytes }),
            "{script}"
        );
    }
}

#[tokio::test]
async fn the_temporary_directories_share_one_limit() {
    if !super::can_run_commands() {
        return;
    }
    let max_bytes = MIB;
    let fixture = Fixture::new(|config| config.limits.tmp_bytes = max_bytes).await;
    for script in [
        "for it in /tmp /dev/shm ~; do head -c 400000 /dev/zero >$it/file; done",
        "touch /tmp/{1..300}",
    ] {
        let exit = fixture.run(script).await.finished.exit;
        assert_eq!(
            exit,
            Exit::Limit(LimitExceeded::Tmp { max_bytes }),
            "{script}"
        );
    }
}

#[tokio::test]
async fn measures_the_cpu_time_of_child_processes() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    let command = fixture.spawn("(while :; do :; done) & wait").await;
    let enough = Duration::from_millis(60);
    let measured = async {
        while command.cpu_time() < enough {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, measured).await.unwrap();
    command.kill();
    assert!(command.wait().await.cpu_time >= enough);
}
