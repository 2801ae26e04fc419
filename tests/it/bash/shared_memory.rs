//! Tests of System V shared memory, which PostgreSQL needs, on a node without a cgroup.

use serde_json::json;

use super::{ShellNode, bash_with};

const SCRIPT: &str = r#"
import ctypes, json
libc = ctypes.CDLL(None)
libc.shmat.restype = ctypes.c_void_p
def create(size: int, flags: int = 0) -> int:
    return libc.shmget(0, ctypes.c_size_t(size), 0o1600 | flags)
HUGE_PAGES = 0o4000
refused = [create(4097), create(2**32 + 56), create(56, HUGE_PAGES), libc.msgget(0, 0o1600), libc.semget(0, 1, 0o1600)]
try:
    with open("/proc/sys/kernel/shmmni", "w") as limit:
        limit.write("32768")
except OSError:
    pass
count = 0
while count < 5000 and (segment := create(4096)) >= 0:
    ctypes.memset(libc.shmat(segment, None, 0), 1, 4096)
    count += 1
print(json.dumps([refused, count]))
"#;

#[tokio::test(flavor = "multi_thread")]
async fn only_small_segments_are_allowed() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    // The second command shows that the segments of the first have ended with it.
    for _ in 0..2 {
        let request = bash_with("s", "python3 -", json!({"stdin": SCRIPT}));
        let reply = shell.exec(request).await;
        assert_eq!(reply["output"], "[[-1, -1, -1, -1, -1], 4096]\n", "{reply}");
    }
}
