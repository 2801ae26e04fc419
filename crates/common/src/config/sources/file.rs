//! Reads the `--config` file.

use std::path::Path;

use zeroize::Zeroizing;

use super::lookalike::{Lookalike, line_at};
use crate::config::{Error, Settings};
use crate::util::text;

/// Prefixes of the serde error messages that include the offending value.
const WITH_VALUE: [&str; 4] = [
    "invalid type",
    "invalid value",
    "invalid length",
    "unknown variant",
];

impl Settings {
    /// Reads settings from a TOML file. The keys are the flag names without the leading dashes, plus the tables.
    pub fn from_file(path: &Path) -> Result<Self, Error> {
        let text = text::read_file(path);
        let text = text.map(Zeroizing::new).map_err(|source| Error::Read {
            path: path.to_owned(),
            source,
        })?;
        toml::from_str(&text).map_err(|source| redacted_parse_error(path, &text, source))
    }

    /// Keeps only the network, MCP server and package settings. If given, `allow_net` overrides the file's `allow-net`.
    #[must_use]
    pub fn network_settings_only(self, allow_net: Option<Vec<String>>) -> Self {
        Self {
            allow_net: allow_net.or(self.allow_net),
            net: self.net,
            secrets: self.secrets,
            mcp_servers: self.mcp_servers,
            mcp_server_tables: self.mcp_server_tables,
            tools: self.tools,
            net_ca: self.net_ca,
            net_run_calls_max: self.net_run_calls_max,
            net_calls_max: self.net_calls_max,
            net_sent_mb: self.net_sent_mb,
            net_received_mb: self.net_received_mb,
            net_redirects_max: self.net_redirects_max,
            net_header_kb: self.net_header_kb,
            net_connect_secs: self.net_connect_secs,
            tcp_idle_secs: self.tcp_idle_secs,
            allow_packages: self.allow_packages,
            npm_registry: self.npm_registry,
            npmrc: self.npmrc,
            npm_hosts: self.npm_hosts,
            npm_timeout_secs: self.npm_timeout_secs,
            packages_mb: self.packages_mb,
            python_packages: self.python_packages,
            python_table: self.python_table,
            ..Self::default()
        }
    }
}

/// Converts a TOML error. These errors quote the offending line, so any error after the first occurrence of "secret" or
/// "mcp_servers" is redacted.
fn redacted_parse_error(path: &Path, text: &str, source: toml::de::Error) -> Error {
    if let Some(error) = super::unknown_key::error(path, text, &source) {
        return error;
    }
    let path = path.to_owned();
    if let Some(cause) = Lookalike::in_toml(text) {
        return Error::Lookalike { path, cause };
    }
    if let Some(span) = source.span()
        && source.message().ends_with("expected a sequence")
    {
        let line = line_at(text, span.start);
        return Error::NotAList { path, line };
    }
    let mentions = ["secret", "mcp_servers"].map(|word| text.find(word));
    let secrets = mentions.into_iter().flatten().min().unwrap_or(text.len());
    let end = source.span().map_or(text.len(), |span| span.end);
    if end <= secrets {
        let source = Box::new(source);
        return Error::Parse { path, source };
    }
    let start = source.span().map_or(end, |span| span.start);
    let message = source.message();
    let expected = message.find("expected").map(|at| &message[at..]);
    let message = match WITH_VALUE.iter().any(|begin| message.starts_with(begin)) {
        true => expected.unwrap_or("the value is not valid for this key"),
        false => message,
    };
    Error::ParseSecrets {
        path,
        line: line_at(text, start),
        message: message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Settings, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        Settings::from_file(file.path()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_string_in_place_of_a_list_gets_an_example() {
        let error = read("[net.a]\nhosts = \"a.example\"")
            .map(drop)
            .unwrap_err();
        assert!(
            error.contains("line 2") && error.ends_with("[\"a\", \"b\"]"),
            "{error}"
        );
    }
}
