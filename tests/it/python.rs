//! A smoke test of Python runs. The script suite `python` has the other tests, and needs the same runtime.

use std::path::Path;

use serde_json::json;
use tokio::process::Command;

use crate::support::{Node, skip};

/// Returns the directory of the test runtime, or the reason why it is unavailable.
async fn runtime_directory() -> Result<String, String> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/support/python_runtime.py");
    let output = Command::new("python3")
        .arg(script)
        .output()
        .await
        .map_err(|error| format!("python3 did not start: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(errors.lines().last().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn a_python_session_resumes_a_generator() {
    let runtime = match runtime_directory().await {
        Ok(runtime) => runtime,
        Err(reason) => {
            skip(&format!(
                "the Python runtime, which the suite `python` also needs, is unavailable ({reason})"
            ));
            return;
        }
    };
    let config = tempfile::NamedTempFile::new().expect("a temporary file");
    let table = format!("[python]\npackages = []\nruntime = {}", json!(runtime));
    std::fs::write(&config, table).expect("write the configuration");
    let config_path = config.path().to_str().expect("a UTF-8 path");
    let node = Node::start(&["--python", "--config", config_path]).await;

    for (code, expected) in [
        ("squares = (n * n for n in range(2, 9))\nnext(squares)", 4),
        ("next(squares)", 9),
    ] {
        let request = json!({"language": "python", "session": "squares", "code": code});
        let (_, reply) = node.exec(request).await;
        assert_eq!(reply["result"], expected, "{reply}");
    }
}
