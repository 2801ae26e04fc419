//! Reads the `--config` file.

use std::path::Path;

use zeroize::Zeroizing;

use super::lookalike::{Lookalike, line_at};
use crate::config::{Config, Error, Settings};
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
        parse(path, &read(path)?)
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

impl Config {
    /// Calls `build` with the settings of the file, if there is one. If a value is refused because of a character that
    /// cannot be seen, the error names it. `build` is then called several times.
    pub fn with_file(
        path: Option<&Path>,
        build: &dyn Fn(Settings) -> Result<Self, Error>,
    ) -> Result<Self, Error> {
        let Some(path) = path else {
            return build(Settings::default());
        };
        let text = read(path)?;
        build(parse(path, &text)?).map_err(|refusal| {
            let message = refusal.to_string();
            let is_refused_alike = |repaired: &str| match parse(path, repaired) {
                Ok(settings) => build(settings).is_err_and(|error| error.to_string() == message),
                Err(_) => true,
            };
            with_cause(refusal, Lookalike::in_value(&text, &is_refused_alike))
        })
    }
}

fn read(path: &Path) -> Result<Zeroizing<String>, Error> {
    text::read_file(path)
        .map(Zeroizing::new)
        .map_err(|source| Error::Read {
            path: path.to_owned(),
            source,
        })
}

fn parse(path: &Path, text: &str) -> Result<Settings, Error> {
    toml::from_str(text).map_err(|source: toml::de::Error| {
        let cause = source.span().and_then(|span| Lookalike::within(text, span));
        match redacted_parse_error(path, text, source) {
            explained @ Error::Lookalike { .. } => explained,
            refusal => with_cause(refusal, cause),
        }
    })
}

fn with_cause(refusal: Error, cause: Option<Lookalike>) -> Error {
    match cause {
        Some(cause) => Error::HiddenCharacter {
            refusal: Box::new(refusal),
            cause,
        },
        None => refusal,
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
    use crate::config::Machine;

    fn refusal(text: &str) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        let machine = Machine::read();
        let config = Config::with_file(Some(file.path()), &|settings| {
            Config::new(settings, &machine)
        });
        config.map(drop).unwrap_err().to_string()
    }

    #[test]
    fn a_string_in_place_of_a_list_gets_an_example() {
        let error = refusal("[net.a]\nhosts = \"a.example\"");
        assert!(
            error.contains("line 2") && error.ends_with("[\"a\", \"b\"]"),
            "{error}"
        );
    }

    #[test]
    fn names_a_hidden_character_only_in_the_refused_value() {
        for (line, code) in [
            ("sandbox = 'auto\u{A0}'", Some("U+00A0")),
            ("bind-host = '\u{200B}127.0.0.1'", Some("U+200B")),
            ("allow-packages = ['left\u{A0}pad']", Some("U+00A0")),
            ("sandbox = 'other' # \u{A0}", None),
            ("runs-max = 0 # \u{A0}", None),
        ] {
            let error = refusal(&format!("# a\u{A0}b\n{line}\n"));
            assert_eq!(error.contains("(U+"), code.is_some(), "{error}");
            let is_named = |code| error.contains("\nline 2 has") && error.contains(code);
            assert!(code.is_none_or(is_named), "{error}");
        }
    }
}
