//! Reports an unknown key in the configuration file, and suggests the closest valid key.
//!
//! Serde's own message lists every valid key, which is 2.5 KB at the top level. That message is also the only place
//! where `toml` exposes the keys that are valid in the current table, so this module parses it.

use std::path::Path;

use crate::config::{Error, mcp_js_advice};
use crate::removed::RemovedName;

/// Minimum Jaro-Winkler similarity between an unknown key and a suggestion.
const SIMILARITY_MIN: f64 = 0.8;
/// Maximum number of valid keys to list if none is similar. All tables are within this limit, but not the top level.
const LISTED_KEYS_MAX: usize = 24;

/// Converts `source` to [`Error::UnknownKey`]. Returns `None` if it is another kind of error.
///
/// The result never quotes the line, because the value of a misspelled key may be a secret.
pub(in crate::config) fn error(path: &Path, text: &str, source: &toml::de::Error) -> Option<Error> {
    let (key, advice) = key_and_advice(source.message())?;
    let before = text.get(..source.span()?.start)?;
    let name = normalize(key);
    Some(Error::UnknownKey {
        path: path.to_owned(),
        line: 1 + before.matches('\n').count(),
        key: key.to_owned(),
        advice: RemovedName::key(&name)
            .map(|removed| removed.to_string())
            .or_else(|| mcp_js_advice(&name))
            .or(advice)
            .unwrap_or_else(|| "use the name of a flag without its leading dashes".to_owned()),
    })
}

/// If `message` is serde's error for an unknown key, returns that key and any advice on the valid ones.
pub(in crate::config) fn key_and_advice(message: &str) -> Option<(&str, Option<String>)> {
    let rest = message.strip_prefix("unknown field `")?;
    let (key, expected) = rest.rsplit_once("`, expected ")?;
    let valid_keys: Vec<&str> = expected.split('`').skip(1).step_by(2).collect();
    let advice = match closest(key, &valid_keys) {
        Some(suggestion) => Some(format!("did you mean `{suggestion}`?")),
        None if valid_keys.len() <= LISTED_KEYS_MAX => {
            Some(format!("this table accepts `{}`", valid_keys.join("`, `")))
        }
        None => None,
    };
    Some((key, advice))
}

fn closest<'a>(key: &str, valid_keys: &[&'a str]) -> Option<&'a str> {
    let key = normalize(key);
    valid_keys
        .iter()
        .map(|valid| (strsim::jaro_winkler(&key, &normalize(valid)), *valid))
        .filter(|(similarity, _)| *similarity >= SIMILARITY_MIN)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, valid)| valid)
}

/// Removes the differences between a key, its flag (`--heap-mb`) and its environment variable (`MCP_V8_HEAP_MB`).
fn normalize(key: &str) -> String {
    let key = key.to_ascii_lowercase().replace('_', "-");
    let name = key.trim_start_matches("mcp-v8-").trim_start_matches('-');
    name.to_owned()
}

#[cfg(test)]
mod tests {
    use crate::config::Settings;

    fn message(text: &str) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        Settings::from_file(file.path()).unwrap_err().to_string()
    }

    #[test]
    fn suggests_the_closest_key() {
        for (text, suggestion) in [
            ("timeout_secs = 5", "timeout-secs"),
            ("--timeout-secs = 5", "timeout-secs"),
            ("MCP_V8_HTTP_PORT = 8080", "http-port"),
            ("heap-mbb = 32", "heap-mb"),
            ("[secret.A]", "secrets"),
            ("[net.a]\nmethod = []", "methods"),
            ("[net.a]\nidempotency = { heder = \"K\" }", "header"),
            ("[models.chat]\nbase_url = 'x'", "base-url"),
            ("[secrets.A]\nfrom_env = 'A'", "from-env"),
            ("[quotas.ada]\ncpu_secs = 1", "cpu-secs"),
        ] {
            let message = message(text);
            let expected = format!("did you mean `{suggestion}`?");
            assert!(message.ends_with(&expected), "{text}: {message}");
        }
    }

    #[test]
    fn names_the_key_and_line_but_not_the_value() {
        let message = message("heap-mb = 32\n\njwt-secrt = \"hunter2\"\n");
        assert!(message.contains("`jwt-secrt` on line 3"), "{message}");
        assert!(!message.contains("hunter2"), "{message}");
    }

    #[test]
    fn lists_valid_keys_only_for_tables() {
        let top_level = message("zzzz = 1");
        assert!(top_level.ends_with("leading dashes"), "{top_level}");
        assert!(!top_level.contains("http-port"), "{top_level}");
        let table = message("[net.a]\nzzzz = 1");
        assert!(table.contains("accepts `hosts`, `ports`"), "{table}");
    }
}
