//! Shows the logs of nodes when a test fails.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::process::Stdio;

const LINES_SHOWN_MAX: usize = 60;

/// Prints the end of a node's log. The test harness shows the output only if the test fails.
pub fn print_log(node: &str, log: &str) {
    let lines: Vec<_> = log.lines().collect();
    let last = &lines[lines.len().saturating_sub(LINES_SHOWN_MAX)..];
    println!("--- last log lines of {node}:\n{}", last.join("\n"));
}

/// Collects a node's standard error. It is printed on every drop, because a test can fail after it has stopped the node.
pub struct NodeLog(File);

impl NodeLog {
    pub fn new() -> Self {
        Self(tempfile::tempfile().expect("a temporary file"))
    }

    /// Returns the stream to pass to the node.
    pub fn stdio(&self) -> Stdio {
        self.0.try_clone().expect("duplicate the descriptor").into()
    }

    pub fn text(&self) -> String {
        let length = self.0.metadata().expect("the file is open").len();
        let mut bytes = vec![0; length as usize];
        // The node shares the file offset, so the read must not move it.
        self.0.read_exact_at(&mut bytes, 0).expect("read the log");
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

impl Drop for NodeLog {
    fn drop(&mut self) {
        print_log("a node", &self.text());
    }
}
