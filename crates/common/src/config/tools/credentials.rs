//! Finds the credentials in a server's settings that are not configured as secrets, so that they are redacted too.
//!
//! Redacting any other value would corrupt the server's results, so this goes by names, positions and well-known formats.

use std::path::Path;

use percent_encoding::percent_decode_str;
use serde_json::Value;
use url::Url;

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
const CREDENTIAL_WORDS: [&str; 15] = [
    "mnemonic",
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
/// These name a credential only if the value looks random, as in `SESSION_STRING` or Azure's `?sig=`.
const AMBIGUOUS_WORDS: [&str; 10] = [
    "session",
    "sig",
    "signature",
    "code",
    "salt",
    "pepper",
    "seed",
    "sas",
    "license",
    "hmac",
];
/// The path of a URL is its credential if the setting's name, the host or the path has one of these.
const WEBHOOK_WORDS: [&str; 5] = ["webhook", "webhooks", "hook", "hooks", "rpc"];
/// How the tokens of well-known services begin. These count under any name.
const TOKEN_PREFIXES: [&str; 17] = [
    "ghp_",
    "gho_",
    "ghs_",
    "ghu_",
    "github_pat_",
    "glpat-",
    "xoxb-",
    "xoxp-",
    "xapp-",
    "sk-",
    "sk_live_",
    "sk_test_",
    "rk_live_",
    "whsec_",
    "AIza",
    "hf_",
    "eyJ",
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
/// A shorter text is a name rather than a token, unless its setting says otherwise.
const TOKEN_BYTES_MIN: usize = 20;
/// Fewer digits in a webhook's path are a version.
const ID_DIGITS_MIN: usize = 4;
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
        if let Ok(json @ (Value::Object(_) | Value::Array(_))) = serde_json::from_str(value) {
            self.add_json(name, &json);
            return;
        }
        let items = value.split([',', ';', ' ', '\n']);
        if is_plural(name) && is_credential(name, value) {
            // An item may have a label, as in `alice:TOKEN`.
            for item in items.clone() {
                self.add(item);
                self.add(item.rsplit([':', '=']).next().unwrap_or_default());
            }
        }
        for address in std::iter::once(value).chain(items) {
            self.add_address(name, address);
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

    fn add_json(&mut self, name: &str, json: &Value) {
        match json {
            Value::String(text) => self.add_named(name, text),
            Value::Array(items) => {
                for item in items {
                    self.add_json(name, item);
                }
            }
            Value::Object(fields) => {
                for (field_name, field) in fields {
                    self.add_json(field_name, field);
                    // As in `API_TOKENS={"alice": "TOKEN"}`.
                    if is_plural(name) && field.as_str().is_some_and(looks_random) {
                        self.add_json(name, field);
                    }
                }
            }
            _ => {}
        }
    }

    /// Adds the credentials before the host and in the path.
    fn add_address(&mut self, name: &str, address: &str) {
        if let Some(password) = password_in_address(address) {
            self.add_encoded(password);
        }
        let Ok(url) = Url::parse(address) else { return };
        // The user of a DSN is its key, and some services take a token as the user, with any password.
        if looks_random(url.username())
            || (has_word(name, &["dsn"]) && url.scheme().starts_with("http"))
        {
            self.add_encoded(url.username());
        }
        let (host, path) = (url.host_str().unwrap_or_default(), url.path());
        let is_webhook = [name, host, path]
            .iter()
            .any(|text| has_word(text, &WEBHOOK_WORDS));
        let token = path.rsplit('/').find(|segment| looks_random(segment));
        if is_webhook && let Some(token) = token {
            self.add(token);
        }
        // Results may need a segment of a server's own URL as an id, but not the whole path.
        let is_server = token.is_some()
            && [host, path]
                .iter()
                .any(|text| has_word(text, &["mcp", "sse"]));
        let has_id =
            token.is_some() || path.bytes().filter(u8::is_ascii_digit).count() >= ID_DIGITS_MIN;
        if (is_server || (is_webhook && has_id)) && url.has_host() {
            self.add(path);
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
            (scheme.contains("http") && user_info.len() >= TOKEN_BYTES_MIN).then_some(user_info)
        }
    }
}

fn is_credential(name: &str, value: &str) -> bool {
    let has_scheme = value.split_once(' ').is_some_and(|(scheme, token)| {
        !token.contains(' ') && (scheme == "Bearer" || (scheme == "Basic" && looks_random(token)))
    });
    let is_known_format = TOKEN_PREFIXES
        .iter()
        .any(|prefix| value.starts_with(prefix))
        && looks_random(value);
    let is_private_key = value.starts_with("-----BEGIN") && value.contains("PRIVATE KEY");
    let is_path = || value.starts_with('/') && Path::new(value).exists();
    has_scheme
        || is_known_format
        || is_private_key
        || (is_credential_name(name, value) && !is_path())
}

fn is_credential_name(name: &str, value: &str) -> bool {
    let name = snake_case(name);
    let is_credential_word =
        |word: &str| CREDENTIAL_WORDS.contains(&word) || has_credential_suffix(word);
    // `MAX_TOKENS` is a number.
    let is_list = is_plural(&name) && value.parse::<f64>().is_err();
    let is_ambiguous = has_word(&name, &AMBIGUOUS_WORDS) || name.ends_with("api_hash");
    (words(&name).any(is_credential_word)
        || is_list
        || name.ends_with("seed_phrase")
        || (is_ambiguous && looks_random(value)))
        && !words(&name)
            .next_back()
            .is_some_and(|last| DESCRIPTION_WORDS.contains(&last))
        && !IDENTIFIER_KEYS
            .iter()
            .any(|suffix| name.trim_end_matches('s').ends_with(suffix))
}

/// Whether the name is that of a list of credentials, as `API_TOKENS` and `KEY_LIST` are.
fn is_plural(name: &str) -> bool {
    let name = snake_case(name);
    let stem = name
        .strip_suffix("_list")
        .or(name.strip_suffix("_json"))
        .unwrap_or(&name);
    let singular = stem.strip_suffix('s').or((stem != name).then_some(stem));
    let last = singular.and_then(|singular| words(singular).next_back());
    last.is_some_and(|word| word == "key" || word == "pat" || has_credential_suffix(word))
}

fn has_credential_suffix(word: &str) -> bool {
    CREDENTIAL_SUFFIXES
        .iter()
        .any(|suffix| word.ends_with(suffix))
}

fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphabetic())
}

fn has_word(text: &str, wanted: &[&str]) -> bool {
    words(&snake_case(text)).any(|word| wanted.contains(&word))
}

/// Whether the text is one long word with two of these: digits, small letters and capitals.
fn looks_random(text: &str) -> bool {
    let has = |is_kind: fn(&u8) -> bool| usize::from(text.as_bytes().iter().any(is_kind));
    text.len() >= TOKEN_BYTES_MIN
        && has(u8::is_ascii_digit) + has(u8::is_ascii_lowercase) + has(u8::is_ascii_uppercase) >= 2
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-+/=.%".contains(&byte))
}
