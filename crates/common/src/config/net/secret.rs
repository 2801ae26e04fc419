//! The configuration of a secret.

use std::fmt;
use std::path::PathBuf;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::config::HostEntry;

/// A secret that code can use in requests but cannot read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretConfig {
    /// The key in `process.env` that holds the secret's placeholder.
    pub name: String,
    /// The source of the value.
    pub source: SecretSource,
    /// The hosts that may receive the secret.
    pub hosts: Vec<HostEntry>,
    /// The parts of a request, in addition to headers, in which the secret may appear.
    pub places: Vec<SecretLocation>,
    /// If set, the secret signs requests with AWS Signature Version 4 and is never sent. The value names the secret
    /// that holds the access key id.
    pub aws4_key_id: Option<String>,
    /// Whether code may have the node compute HMACs with the value, which is never sent.
    pub is_hmac_key: bool,
    /// Whether the value is the URL of a database, to which the node logs in for the code.
    pub is_login: bool,
}

impl SecretConfig {
    /// The name under which code reaches the database of a login. It is in a domain that never resolves (RFC 6761).
    pub fn login_host(&self) -> String {
        let label = self.name.to_ascii_lowercase().replace('_', "-");
        format!("{label}.secret.invalid")
    }
}

/// The source of a secret's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretSource {
    /// An environment variable of the node.
    Env(String),
    /// A file, which is read again when it changes.
    File(PathBuf),
    /// A literal value in the configuration file.
    Value(SecretText),
}

/// A part of a request in which a secret may appear.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SecretLocation {
    /// The URL's query string.
    Query,
    /// The URL's path.
    Path,
    /// The request body.
    Body,
}

/// A secret string that is redacted in `Debug` output and zeroed on drop.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub struct SecretText(Zeroizing<String>);

impl JsonSchema for SecretText {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "SecretText".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        String::json_schema(generator)
    }
}

impl From<String> for SecretText {
    fn from(text: String) -> Self {
        Self(Zeroizing::new(text))
    }
}

impl SecretText {
    /// The plain value. The caller must keep it out of logs and errors.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Removes what editors add to a file: a byte order mark and trailing white space.
    #[must_use]
    pub fn trimmed(self) -> Self {
        self.0
            .trim_start_matches('\u{feff}')
            .trim_end()
            .to_owned()
            .into()
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}
