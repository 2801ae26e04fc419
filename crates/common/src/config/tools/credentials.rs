//! Finds the credentials in a server's settings that are not configured as secrets, so that they are redacted too.
//!
//! Redacting any other value would corrupt the server's results, so this goes by names and positions.

use std::path::Path;

use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::server::{ServerConfig, ServerTransport};
use super::spelling::snake_case;
use super::variables::Template;
use crate::config::SecretText;

/// These also count at the end of a word, as in `PGPASSWORD`.
const CREDENTIAL_SUFFIXES: [&str; 11] = [
    "token",
    "secret",
    "password",
    "passwd",
    "passphrase",
    "apikey",
    "accesskey",
    "authkey",
    "licensekey",
    "privatekey",
    "secretkey",
];
const CREDENTIAL_WORDS: [&str; 14] = [
    "key",
    "keys",
    "pass",
    "pw",
    "pwd",
    "pat",
    "auth",
    "authorization",
    "bearer",
    "cookie",
    "credential",
    "credentials",
    "creds",
    "jwt",
];
/// A name with such a last word describes a credential, as `TOKEN_FILE` does.
const DESCRIPTION_WORDS: [&str; 21] = [
    "file",
    "path",
    "dir",
    "url",
    "uri",
    "endpoint",
    "host",
    "domain",
    "mode",
    "type",
    "method",
    "provider",
    "header",
    "name",
    "user",
    "username",
    "email",
    "prefix",
    "source",
    "mechanism",
    "plugin",
];
/// A key after such a word is an identifier, as `JIRA_PROJECT_KEY` is.
const IDENTIFIER_KEYS: [&str; 4] = ["project_key", "space_key", "partition_key", "sort_key"];
/// Everybody knows these, and results contain them as ordinary words.
const DEFAULT_PASSWORDS: [&str; 4] = ["changeme", "clickhouse", "password", "postgres"];
/// A shorter user without a password in a URL is a person's name rather than a token.
const URL_TOKEN_BYTES_MIN: usize = 20;
/// The options with which bridges such as mcp-remote take a header.
const HEADER_OPTIONS: [&str; 3] = ["--header", "--headers", "-H"];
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
                    let first_word = text.split('=').next().unwrap_or_default();
                    if HEADER_OPTIONS.contains(&option.as_str())
                        || HEADER_OPTIONS.contains(&first_word)
                    {
                        found.add_header_variables(argument);
                    }
                    // As in `--token=VALUE`, `docker -e TOKEN=VALUE` and `--header="Authorization: Bearer VALUE"`.
                    let assignment = split_assignment(text);
                    let inner = assignment.and_then(|(_, value)| split_assignment(value));
                    for (name, value) in assignment.into_iter().chain(inner) {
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
                    found.add_header_variables(value);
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

    fn add_header_variables(&mut self, header: &Template) {
        for (_, variable) in header.variables() {
            // A number is an id, and replacing it would break the JSON of a result.
            if !variable.reveal().bytes().all(|byte| byte.is_ascii_digit()) {
                self.add(variable.reveal());
            }
        }
    }

    fn add_named(&mut self, name: &str, value: &str) {
        let value = value.trim();
        if is_credential(name, value) {
            self.add(value);
        }
        // Some servers take their headers or all their settings as JSON.
        if let Ok(Value::Object(fields)) = serde_json::from_str(value) {
            for (name, field) in &fields {
                match field {
                    Value::String(text) => self.add_named(name, text),
                    Value::Object(_) => self.add_named("", &field.to_string()),
                    _ => {}
                }
            }
            return;
        }
        if let Some(password) = password_in_address(value) {
            self.add_encoded(password);
        }
        // A URL's query, or a connection string. One with semicolons can have spaces in its names and values.
        let separators: &[char] = if value.contains(';') {
            &[';', '?', '&']
        } else {
            &[' ', '?', '&']
        };
        for (name, part) in value
            .split(separators)
            .filter_map(|pair| pair.split_once('='))
        {
            let part = part.trim().trim_matches(['\'', '"']);
            if is_plain_name(name) && is_credential(name, part) {
                self.add_encoded(part);
            }
        }
    }

    fn add_encoded(&mut self, value: &str) {
        self.add(value);
        self.add(&percent_decode_str(value).decode_utf8_lossy());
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

/// Splits `NAME=VALUE` or `NAME: VALUE`.
fn split_assignment(text: &str) -> Option<(&str, &str)> {
    text.split_once(['=', ':'])
        .filter(|(name, _)| is_plain_name(name) && !name.contains(' '))
}

/// Whether the text can be the name of a setting, unlike a part of a URL or a path.
fn is_plain_name(name: &str) -> bool {
    name.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"_-. ".contains(&byte))
}

/// The password or token before the host. A URL parser would reject a list of hosts, and Go's `USER:PASSWORD@tcp(HOST)`.
fn password_in_address(text: &str) -> Option<&str> {
    let (scheme, rest) = text
        .split_once("://")
        .or_else(|| text.contains("@tcp(").then_some(("", text)))?;
    let (user_info, _) = rest.split(['/', '?', '#']).next()?.rsplit_once('@')?;
    match user_info.split_once(':') {
        Some((user, password)) => (password != user).then_some(password),
        None => {
            (scheme.contains("http") && user_info.len() >= URL_TOKEN_BYTES_MIN).then_some(user_info)
        }
    }
}

fn is_credential(name: &str, value: &str) -> bool {
    let is_bearer_token = value
        .strip_prefix("Bearer ")
        .is_some_and(|token| !token.contains(' '));
    is_bearer_token
        || (is_credential_name(name) && !(value.starts_with('/') && Path::new(value).exists()))
}

fn is_credential_name(name: &str) -> bool {
    let name = snake_case(name);
    let words = || name.split(|letter: char| !letter.is_ascii_alphabetic());
    let is_credential_word = |word: &str| {
        CREDENTIAL_WORDS.contains(&word)
            || CREDENTIAL_SUFFIXES
                .iter()
                .any(|suffix| word.ends_with(suffix))
    };
    words().any(is_credential_word)
        && !words()
            .next_back()
            .is_some_and(|last| DESCRIPTION_WORDS.contains(&last))
        && !IDENTIFIER_KEYS.iter().any(|suffix| name.ends_with(suffix))
}
