//! The scripted model server. `tests/harness/model_server/standin.py` documents its scripts.

use std::process::Stdio;

use reqwest::Client;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::PATIENCE;

/// A running stand-in for all model providers. It stops on drop.
pub struct StandIn {
    url: String,
    _process: Child,
}

impl StandIn {
    /// The key that the stand-in accepts.
    pub const KEY: &str = "stand-in-key";

    /// Starts the server with an object that maps phrases to steps.
    pub async fn start(scripts: Value) -> Self {
        let mut process = Command::new("python3")
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/harness/model_server/standin.py"
            ))
            .arg("--until-stdin-closes")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("python3 starts");
        let mut lines = BufReader::new(process.stdout.take().expect("the stream is piped")).lines();
        let url = lines.next_line().await.expect("UTF-8 output");
        let server = Self {
            url: url.expect("the stand-in prints its URL"),
            _process: process,
        };
        server.control("/scripts", scripts).await;
        server
    }

    /// The environment variables that point a node at this server.
    pub fn env(&self) -> [(&'static str, String); 6] {
        [
            ("ANTHROPIC_API_KEY", Self::KEY.to_owned()),
            ("GEMINI_API_KEY", Self::KEY.to_owned()),
            ("OPENAI_API_KEY", Self::KEY.to_owned()),
            ("ANTHROPIC_BASE_URL", self.url.clone()),
            ("GOOGLE_GEMINI_BASE_URL", self.url.clone()),
            ("OPENAI_BASE_URL", format!("{}/v1", self.url)),
        ]
    }

    /// Sends a control request, such as `/requests`, `/held?wait=1` or `/release`, and returns the response.
    pub async fn control(&self, path: &str, body: Value) -> Value {
        let request = Client::new().post(format!("{}{path}", self.url));
        let response = request.json(&body).timeout(PATIENCE).send().await;
        let response = response.expect("the stand-in responds");
        response.json().await.expect("a JSON response")
    }
}
