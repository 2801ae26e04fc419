//! What commands can see and do, and the configurations that the node refuses.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use common::config::{CommandsConfig, Mount, NetConfig};
use egress::Egress;

use super::{Fixture, Sandbox, StartError};
use crate::verify_confinement;

fn mount(name: &str, directory: &Path, is_writable: bool) -> Mount {
    let (name, directory) = (name.to_owned(), directory.to_owned());
    Mount {
        name,
        directory,
        is_writable,
        allowed: Vec::new(),
    }
}

#[tokio::test]
async fn every_forbidden_operation_is_stopped() {
    if !super::can_run_commands() {
        return;
    }
    let report = verify_confinement(CommandsConfig::default()).await.unwrap();
    assert!(report.is_confined(), "{report:#?}");
}

#[tokio::test]
async fn the_environment_has_nothing_of_the_node() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    let names = fixture.stdout("echo $(compgen -e)").await;
    assert_eq!(
        names,
        "BUNDLE_RETRY BUN_INSTALL_BIN BUN_INSTALL_CACHE_DIR BUN_INSTALL_GLOBAL_STORE CARGO_NET_RETRY \
         CONDA_REMOTE_MAX_RETRIES GIT_CONFIG_SYSTEM HOME LANG LSAN_OPTIONS PATH PIP_DISABLE_PIP_VERSION_CHECK \
         PIP_RETRIES PNPM_HOME PWD PYTHONUNBUFFERED SHLVL TERM USER UV_HTTP_RETRIES XDG_CACHE_HOME XDG_STATE_HOME \
         YARN_ENABLE_GLOBAL_CACHE YARN_GLOBAL_FOLDER YARN_HTTP_RETRY npm_config_audit npm_config_cache \
         npm_config_fetch_retries npm_config_update_notifier pnpm_config_enable_global_virtual_store \
         pnpm_config_fetch_retries pnpm_config_global_bin_dir pnpm_config_global_dir pnpm_config_store_dir \
         pnpm_config_update_notifier\n"
    );
    let data = fixture.data.path().to_str().unwrap();
    assert!(
        !fixture
            .stdout("tr '\\0' ' ' </proc/1/cmdline")
            .await
            .contains(data)
    );
}

#[tokio::test]
async fn seccomp_denies_dangerous_system_calls() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    let socket = |family: i32, protocol: i32| format!("{family}, {}, {protocol}", libc::SOCK_DGRAM);
    let calls = [
        (libc::SYS_unshare, "0".to_owned(), libc::EPERM),
        (
            libc::SYS_clone,
            (libc::CLONE_NEWUSER | libc::CLONE_FS).to_string(),
            libc::EPERM,
        ),
        (libc::SYS_keyctl, "-1".to_owned(), libc::EPERM),
        (libc::SYS_ptrace, "-1, 0".to_owned(), libc::EPERM),
        (
            libc::SYS_ioctl,
            format!("-1, {}", libc::TIOCSTI | 1 << 32),
            libc::EPERM,
        ),
        (libc::SYS_socket, socket(libc::AF_VSOCK, 0), libc::EPERM),
        (
            libc::SYS_socket,
            socket(libc::AF_NETLINK, libc::NETLINK_NETFILTER),
            libc::EPERM,
        ),
        (libc::SYS_clone3, "0, 0".to_owned(), libc::ENOSYS),
        (libc::SYS_io_uring_setup, "0, 0".to_owned(), libc::ENOSYS),
        (libc::SYS_fallocate, "-1".to_owned(), libc::EOPNOTSUPP),
        (libc::SYS_socket, socket(libc::AF_INET, 0), 0),
        (
            libc::SYS_socket,
            socket(libc::AF_NETLINK, libc::NETLINK_ROUTE),
            0,
        ),
    ];
    let statement = |(number, arguments, _): &(i64, String, i32)| {
        format!("print syscall({number}, {arguments}) < 0 ? $! + 0 : 0, qq( );")
    };
    let program: String = calls.iter().map(statement).collect();
    let expected: String = calls.iter().map(|call| format!("{} ", call.2)).collect();
    assert_eq!(
        fixture.stdout(&format!("perl -e '{program}'")).await,
        expected
    );

    // A container's own filter may kill a process for an x32 call, which takes precedence over the sandbox's error.
    let x32_call = statement(&(libc::SYS_getpid | 0x4000_0000, "0".to_owned(), 0));
    let script = format!("ulimit -c 0; perl -e '{x32_call}'; echo $?");
    let outside = std::process::Command::new("bash")
        .args(["-c", &script])
        .output()
        .unwrap();
    let killed = format!("{}\n", 128 + libc::SIGSYS);
    let expected = if outside.stdout == killed.as_bytes() {
        killed
    } else {
        format!("{} 0\n", libc::ENOSYS)
    };
    assert_eq!(fixture.stdout(&script).await, expected);
}

#[tokio::test]
async fn shows_only_the_configured_directories() {
    if !super::can_run_commands() {
        return;
    }
    let host = tempfile::tempdir().unwrap();
    fs::set_permissions(host.path(), Permissions::from_mode(0o755)).unwrap();
    let [tools, input, results, _hidden] = ["tools", "input", "results", "hidden"].map(|name| {
        let directory = host.path().join(name);
        fs::create_dir(&directory).unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(0o777)).unwrap();
        directory
    });
    let fixture = Fixture::new(|config| {
        config.read_only_paths = vec![tools.clone()];
        config.mounts = vec![
            mount("input", &input, false),
            mount("results", &results, true),
        ];
    })
    .await;
    let script = format!(
        "cd {}; ls; for it in tools /mnt/*; do touch $it/file 2>/dev/null && echo wrote $it; done; ls /mnt",
        host.path().display()
    );
    assert_eq!(
        fixture.stdout(&script).await,
        "tools\nwrote /mnt/results\ninput\nresults\n"
    );
    assert!(results.join("file").exists());

    fs::remove_dir(&input).unwrap();
    symlink(fixture.data.path(), &input).unwrap();
    let redirected = fixture.sandbox.spawn(fixture.spec("true")).await;
    assert!(redirected.is_err(), "a link has replaced a mount");
}

#[tokio::test]
async fn refuses_paths_that_expose_the_node() {
    if !super::can_run_commands() {
        return;
    }
    let host = tempfile::tempdir().unwrap();
    let path = |name: &str| host.path().join(name);
    fs::create_dir_all(path("parent/data/inside")).unwrap();
    fs::create_dir(path("etc")).unwrap();
    symlink(path("parent"), path("link")).unwrap();
    let egress = Egress::new(&NetConfig::default()).unwrap();
    for visible in [
        "parent",
        "parent/data",
        "parent/data/inside",
        "link",
        "etc",
        "/",
        "/proc",
    ] {
        for is_mount in [false, true] {
            let mut config = CommandsConfig::default();
            config.private_paths.push(path("etc/not-created-yet"));
            match is_mount {
                true => config.mounts.push(mount("it", &path(visible), false)),
                false => config.read_only_paths.push(path(visible)),
            }
            let error = Sandbox::start(config, &path("parent/data"), egress.clone())
                .await
                .err();
            assert!(
                matches!(error, Some(StartError::Exposed { .. })),
                "{visible}: {error:?}"
            );
        }
    }
}

#[tokio::test]
async fn refuses_to_start_without_a_working_sandbox() {
    if !super::can_run_commands() {
        return;
    }
    type Change = fn(&mut CommandsConfig);
    let cases: [(Change, &str); 4] = [
        (
            |config| config.bubblewrap = Some("/missing/bwrap".into()),
            "install the package `bubblewrap`",
        ),
        // A program that exits with 0 without running the command.
        (
            |config| config.bubblewrap = Some("/bin/true".into()),
            "bubblewrap 0.6 or later",
        ),
        (
            |config| config.read_only_paths.push("/missing".into()),
            "`read-only-paths`",
        ),
        (
            |config| config.cgroup = Some("/missing".into()),
            "cgroup v2",
        ),
    ];
    for (change, remedy) in cases {
        let error = Fixture::try_new(&NetConfig::default(), change)
            .await
            .err()
            .expect(remedy);
        assert!(error.to_string().contains(remedy), "{error}");
    }
}

#[tokio::test]
async fn commands_can_create_pipes_but_not_whiteouts() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    fixture.stdout("mkfifo first && mv -n first pipe").await;
    let cwd = libc::AT_FDCWD;
    let device = libc::S_IFCHR | 0o600;
    let whiteout = libc::RENAME_WHITEOUT;
    let calls = [
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_mknod, format!("$new, {device}, 0")),
        (libc::SYS_mknodat, format!("{cwd}, $new, {device}, 0")),
        (
            libc::SYS_renameat2,
            format!("{cwd}, $old, {cwd}, $new, {whiteout}"),
        ),
    ];
    for (number, arguments) in calls {
        let script = format!(
            "perl -e '($old, $new) = qw(pipe new); syscall({number}, {arguments}); print $! + 0'"
        );
        let errno = fixture.stdout(&script).await;
        assert_eq!(errno, libc::EPERM.to_string(), "{script}");
    }
    assert_eq!(fixture.stdout("ls").await, "pipe\n");
}
