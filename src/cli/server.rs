//! The `--url` and `--json` options that client commands share.

use std::io::{self, IsTerminal as _, Write as _};

use clap::Args;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::exec::report_refusal;
use super::session::{parse, percent_encode};
use super::table::{Table, terminal_width};
use super::terminal;
use super::{Exit, http_client};

/// The server that client commands connect to unless they are given another.
pub const DEFAULT_URL: &str = "http://127.0.0.1:8080";

/// The server to connect to, and the output format.
#[derive(Debug, Args)]
pub struct Server {
    /// Connect to this http:// or https:// URL of any node in the cluster (set MCP_V8_CA_FILE to trust a private CA)
    #[arg(
        long,
        env = "MCP_V8_URL",
        value_name = "URL",
        default_value = DEFAULT_URL,
        global = true
    )]
    pub url: String,
    /// Print the server's response as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

impl Server {
    /// Fetches every page of a list. `take` consumes each page and returns the cursor for the next one.
    ///
    /// Returns an exit status if the server rejects a request.
    pub async fn pages<P: DeserializeOwned>(
        &self,
        list: &str,
        mut take: impl FnMut(P) -> Option<String>,
    ) -> anyhow::Result<Option<Exit>> {
        let mut cursor = String::new();
        loop {
            let path = format!("{list}{cursor}");
            let reply = http_client::call(&self.url, &path, None).await?;
            if !reply.status.is_success() {
                return report_refusal(&reply).map(Some);
            }
            match take(parse(&reply)?) {
                Some(next) => cursor = format!("&cursor={}", percent_encode(&next)),
                None => return Ok(None),
            }
        }
    }

    /// Prints the address of a view in the web console, such as `tasks/ID`, if standard error is a terminal.
    pub fn print_console_address(&self, view: &str) {
        if io::stderr().is_terminal() {
            eprintln!("{}", self.console_address(view));
        }
    }

    /// The address of a view in the web console, such as `tasks/ID`.
    pub fn console_address(&self, view: &str) -> String {
        let url = self.url.trim_end_matches('/');
        let scheme = if url.contains("://") { "" } else { "http://" };
        format!("{scheme}{url}/ui/#/{view}")
    }

    /// Like [`Self::print`], but a terminal gets `table` instead of `text`, which scripts read.
    pub fn print_list<T: Serialize>(
        &self,
        value: &T,
        table: impl FnOnce() -> Table,
        text: impl FnOnce(&T, &mut dyn io::Write) -> io::Result<()>,
    ) -> anyhow::Result<Exit> {
        self.print(value, |value, out| match terminal_width(io::stdout()) {
            Some(width) => writeln!(out, "{}", table().render(width)),
            None => text(value, out),
        })
    }

    /// Confirms a deletion with `--json`, and otherwise prints nothing.
    pub fn print_deleted(&self, name: &str) -> anyhow::Result<Exit> {
        self.print(&serde_json::json!({ "deleted": name }), |_, _| Ok(()))
    }

    /// Prints a response as JSON with `--json`, and otherwise renders it with `text`.
    pub fn print<T: Serialize>(
        &self,
        value: &T,
        text: impl FnOnce(&T, &mut dyn io::Write) -> io::Result<()>,
    ) -> anyhow::Result<Exit> {
        let mut out = terminal::stdout();
        if self.json {
            writeln!(out, "{}", serde_json::to_string_pretty(value)?)?;
        } else {
            text(value, &mut out)?;
        }
        Ok(Exit::Completed)
    }
}
