//! Finds the credentials in a server's settings that are not configured as secrets, so that they are redacted too.
//!
//! Redacting any other value would corrupt the server's results, so this goes by names and positions.

use std::path::Path;

use percent_encoding::percent_decode_str;
use url::Url;

use super::server::{ServerConfig, ServerTransport};
use super::spelling::snake_case;
use super::variables::Template;
use crate::config::SecretText;

/// These also count at the end of a word, as in `PGPASSWORD`.
const CREDENTIAL_SUFFIXES: [&str; 7] = [
    "token",
    "secret",
    "password",
    "passwd",
    "passphrase",
    "apikey",
    "accesskey",
];
const CREDENTIAL_WORDS: [&str; 12] = [
    "key",
    "keys",
    "pass",
    "pwd",
    "pat",
    "auth",
    "authorization",
    "bearer",
    "cookie",
    "credential",
    "credentials",
    "jwt",
];
/// A name with such a last word describes a credential, as `TOKEN_FILE` does.
const DESCRIPTION_WORDS: [&str; 18] = [
    "file", "path", "dir", "url", "uri", "endpoint", "host", "domain", "mode", "type", "method",
    "provider", "header", "name", "user", "username", "email", "prefix",
];
/// A key after such a word is an identifier, as `JIRA_PROJECT_KEY` is.
const IDENTIFIER_KEYS: [&str; 4] = ["project_key", "space_key", "partition_key", "sort_key"];
/// Everybody knows these, and results contain them as ordinary words.
const DEFAULT_PASSWORDS: [&str; 4] = ["changeme", "clickhouse", "password", "postgres"];
/// Stands for a reference to a secret, which has its own placeholder.
const SECRET_MARK: &str = "mcpv8-secret";

impl ServerConfig {
    /// The values in the settings that look like credentials, other than secrets.
    pub fn credentials(&self) -> Vec<SecretText> {
        let mut found = Credentials::default();
        match &self.transport {
            ServerTransport::Stdio(stdio) => {
                for (name, value) in &stdio.env {
                    found.add_setting(name, value);
                }
                let mut option = String::new();
                for argument in &stdio.args {
                    found.add_setting(&option, argument);
                    let text = render(argument);
                    let text = text.reveal();
                    // As in `--token=VALUE`, `docker -e TOKEN=VALUE` and `--header "Authorization: Bearer VALUE"`.
                    let assignment = text
                        .split_once(['=', ':'])
                        .filter(|(name, _)| !name.contains(' '));
                    if let Some((name, value)) = assignment {
                        found.add_named(name, value);
                    }
                    let is_option = text.starts_with('-') && assignment.is_none();
                    option = if is_option {
                        text.to_owned()
                    } else {
                        String::new()
                    };
                }
            }
            ServerTransport::Http(http) => {
                found.add_setting("", &http.url);
                for (name, value) in &http.headers {
                    found.add_setting(name, value);
                    for (_, variable) in value.variables() {
                        // A number is an id, and replacing it would break the JSON of a result.
                        if !variable.reveal().bytes().all(|byte| byte.is_ascii_digit()) {
                            found.add(variable.reveal());
                        }
                    }
                }
            }
        }
        found.0
    }
}

#[derive(Default)]
struct Credentials(Vec<SecretText>);

impl Credentials {
    fn add_setting(&mut self, name: &str, value: &Template) {
        let text = render(value);
        let is_next_option = name.starts_with('-') && text.reveal().starts_with("--");
        self.add_named(if is_next_option { "" } else { name }, text.reveal());
        for (variable, value) in value.variables() {
            self.add_named(variable, value.reveal());
        }
    }

    fn add_named(&mut self, name: &str, value: &str) {
        let value = value.trim();
        if is_credential_name(name) && !(value.starts_with('/') && Path::new(value).exists()) {
            self.add(value);
        }
        if let Ok(url) = Url::parse(value) {
            if let Some(password) = url
                .password()
                .filter(|password| *password != url.username())
            {
                self.add(password);
                self.add(&percent_decode_str(password).decode_utf8_lossy());
            }
            for (_, value) in url
                .query_pairs()
                .filter(|(name, _)| is_credential_name(name))
            {
                self.add(&value);
            }
        } else if let Ok(fields) =
            serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(value)
        {
            // Some servers take their headers as JSON.
            for (name, field) in &fields {
                self.add_named(name, field.as_str().unwrap_or_default());
            }
        }
    }

    fn add(&mut self, value: &str) {
        // A server may quote the token without its scheme.
        let value = match value.trim().split_once(' ') {
            Some((scheme, token))
                if ["bearer", "basic", "token"].contains(&scheme.to_lowercase().as_str()) =>
            {
                token
            }
            _ => value.trim(),
        };
        let is_known = self.0.iter().any(|known| known.reveal() == value);
        if !value.is_empty()
            && !is_known
            && !value.contains(SECRET_MARK)
            && !DEFAULT_PASSWORDS.contains(&value)
        {
            self.0.push(value.to_owned().into());
        }
    }
}

fn render(template: &Template) -> SecretText {
    template.render(|_| SECRET_MARK.to_owned().into())
}

fn is_credential_name(name: &str) -> bool {
    let name = snake_case(name);
    let words = || name.split(|letter: char| !letter.is_ascii_alphabetic());
    let is_credential = |word: &str| {
        CREDENTIAL_WORDS.contains(&word)
            || CREDENTIAL_SUFFIXES
                .iter()
                .any(|suffix| word.ends_with(suffix))
    };
    words().any(is_credential)
        && !words()
            .next_back()
            .is_some_and(|last| DESCRIPTION_WORDS.contains(&last))
        && !IDENTIFIER_KEYS.iter().any(|suffix| name.ends_with(suffix))
}
