//! Starting commands, their streams, and how they end.

use std::fs::File;

use tokio::io::AsyncWriteExt as _;

use super::{Exit, Fixture, PATIENCE, finish, first_byte, read_all};
use crate::CommandSpec;

#[tokio::test]
async fn streams_input_and_output() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    let mut command = fixture
        .spawn("printf '>'; cat; echo problem >/dev/stderr; exit 3")
        .await;
    assert_eq!(first_byte(&mut command).await, b'>');
    command
        .stdin
        .as_mut()
        .unwrap()
        .write_all(b"input")
        .await
        .unwrap();
    let output = finish(command).await;
    assert_eq!((&*output.stdout, &*output.stderr), ("input", "problem\n"));
    assert_eq!(output.finished.exit, Exit::Code(3));
    // SIGPIPE has its default action, although the node ignores it.
    assert_eq!(
        fixture.stdout("yes | head -1; echo ${PIPESTATUS[0]}").await,
        "y\n141\n"
    );
}

#[tokio::test]
async fn uses_the_given_directory_and_environment() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|config| drop(config.env.insert("CI".into(), "1".into()))).await;
    fixture
        .stdout("mkdir sub; echo text >sub/file; : >/tmp/left; : >~/left")
        .await;
    let on_host = std::fs::read_to_string(fixture.workspace.path().join("sub/file"));
    assert_eq!(on_host.unwrap(), "text\n");
    let mut spec =
        fixture.spec("echo $PWD $CI $TERM $(whoami) $(stat -c %a file) $(find /tmp ~ -mindepth 1)");
    spec.cwd = "/workspace/sub".into();
    spec.env.insert("TERM".into(), "xterm".into());
    let output = finish(fixture.sandbox.spawn(spec).await.unwrap()).await;
    assert_eq!(
        output.stdout, "/workspace/sub 1 xterm user 644\n",
        "{output:?}"
    );
}

#[tokio::test]
async fn reports_why_a_command_cannot_start() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    type Change = fn(&mut CommandSpec);
    let cases: [(Change, &str); 9] = [
        (|spec| spec.program = "no-such-program".into(), "ENOENT"),
        (|spec| spec.program = "--version".into(), "ENOENT"),
        (|spec| spec.program = "/etc/hosts".into(), "EACCES"),
        (|spec| spec.cwd = "/workspace/missing".into(), "ENOENT"),
        (|spec| spec.cwd = "/\0--bind\0/\0/host".into(), "EINVAL"),
        (
            |spec| drop(spec.env.insert("A".into(), "\0--share-net".into())),
            "EINVAL",
        ),
        (
            |spec| drop(spec.env.insert("A=B".into(), String::new())),
            "EINVAL",
        ),
        (|spec| spec.args.push("x".repeat(200_000)), "EINVAL"),
        (|spec| spec.args = vec![String::new(); 9000], "EINVAL"),
    ];
    for (change, expected) in cases {
        let mut spec = fixture.spec("true");
        change(&mut spec);
        let error = fixture.sandbox.spawn(spec).await.err().expect(expected);
        assert_eq!(error.errno_name(), Some(expected), "{error}");
    }
    let imitation = fixture
        .run("echo 'bwrap: execvp x: No such file or directory' >&2; exit 1")
        .await;
    assert_eq!(imitation.finished.exit, Exit::Code(1));
}

#[tokio::test]
async fn delivers_signals_to_the_first_process() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    for (script, signal, expected) in [
        (
            "echo; exec sleep 600",
            libc::SIGTERM,
            Exit::Signal(libc::SIGTERM),
        ),
        (
            "trap 'exit 7' TERM; echo; sleep 600 & wait",
            libc::SIGTERM,
            Exit::Code(7),
        ),
        (
            "trap '' TERM; echo; sleep 600",
            libc::SIGKILL,
            Exit::Signal(libc::SIGKILL),
        ),
    ] {
        let mut command = fixture.spawn(script).await;
        first_byte(&mut command).await;
        command.signal(signal);
        assert_eq!(finish(command).await.finished.exit, expected, "{script}");
    }
}

#[tokio::test]
async fn no_process_outlives_the_command() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    // The daemon inherits the lock, and holds it for as long as it lives.
    fixture
        .stdout("exec 9>lock; flock 9; (setsid sleep 600 >/dev/null 2>&1 &)")
        .await;
    let lock = File::open(fixture.workspace.path().join("lock")).unwrap();
    lock.try_lock().unwrap();

    let mut command = fixture.spawn("setsid sleep 600 & echo; wait").await;
    first_byte(&mut command).await;
    let stdout = command.stdout.take();
    drop(command);
    assert_eq!(
        tokio::time::timeout(PATIENCE, read_all(stdout))
            .await
            .unwrap(),
        ""
    );
}
