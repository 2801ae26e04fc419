//! Ordinary development tools work without any settings.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use super::{Fixture, can_run_commands};

#[tokio::test]
async fn git_service_lookups_and_sanitizers_work() {
    if !can_run_commands() {
        return;
    }
    let script = "set -e
        git init -q && git commit -q --allow-empty -m first && git log --format=%ae
        getent services http >/dev/null
        getent protocols tcp >/dev/null
        echo 'int main(void) { return 0; }' | cc -fsanitize=address -x c -
        ./a.out";
    assert_eq!(
        Fixture::new(|_| {}).await.stdout(script).await,
        "user@localhost\n"
    );
}

#[tokio::test]
async fn namespaces_stay_denied_with_a_bubblewrap_that_cannot_disable_them() {
    if !can_run_commands() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let wrapper = directory.path().join("bwrap");
    // A child writes the file. Another thread's child could inherit our descriptor, and the file would be busy.
    let script = "#!/bin/sh\n[ \"$1\" = --help ] || exec bwrap \"$@\"\nbwrap --help | grep -v disable-userns\n";
    let written = std::process::Command::new("sh")
        .args(["-c", "printf %s \"$0\" >\"$1\"", script])
        .arg(&wrapper)
        .status();
    assert!(written.unwrap().success());
    for path in [directory.path(), &wrapper] {
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    let fixture = Fixture::new(|config| config.bubblewrap = Some(wrapper)).await;
    assert!(fixture.sandbox.0.lacks_disable_userns);
    let output = fixture.run("unshare --user true").await;
    assert!(
        output.stderr.contains("Operation not permitted"),
        "{output:?}"
    );
}
