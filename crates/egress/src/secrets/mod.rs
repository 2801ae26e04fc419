//! Secrets that scripts can use but not read. A script sees placeholders. The node substitutes the values in requests
//! to each secret's hosts, and redacts them from the responses.
//!
//! * `values`: loading and reloading the values; `replace`: search and replace, also across chunks.
//! * `fill`: substitution in headers and URLs; `aws4`: AWS request signing.
//! * `placeholder`: the placeholder format; `forms`: the encodings in which a host may echo a value.
//! * `hmac_keys`: the secrets with `sign = "hmac"`, and what a worker must know to recognise placeholders.
//! * `logins`: the secrets with `login = true`; `database_url` and `auth_methods`: their values.

mod auth_methods;
mod aws4;
mod by_name;
mod database_url;
mod fill;
mod forms;
mod hmac_keys;
mod logins;
mod placeholder;
mod replace;
#[cfg(test)]
mod tests;
mod tokens;
mod values;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use bytes::Bytes;
use common::config::SecretConfig;
use url::Url;

pub use self::auth_methods::{AuthMethod, AuthMethods};
pub use self::database_url::{DatabaseKind, DatabaseUrl, DatabaseUrlError, Encryption};
use self::fill::{SecretInjector, WithheldReason, user_and_password};
pub use self::logins::Login;
use self::placeholder::names_in;
pub use self::placeholder::placeholder;
use self::replace::{Replacer, Stream};
pub use self::tokens::TokenRedactor;
pub use self::values::{Reason, SecretError};
use self::values::{Value, Values};
use super::Failure;
use super::policy::{Destination, Permit};

/// Maximum number of cached replacers. There is one for each distinct set of secrets that a host may receive.
const REPLACERS_MAX: usize = 64;
/// Maximum number of warnings about unreplaced placeholders. Each pair of secret and host is logged once.
const WARNINGS_MAX: usize = 1000;

/// The configured secrets and their current values.
#[derive(Debug)]
pub struct Secrets(Arc<SecretsInner>);

#[derive(Debug)]
struct SecretsInner {
    values: Values,
    placeholders: Vec<String>,
    replacers: Mutex<HashMap<Vec<usize>, CachedReplacer>>,
    told: Mutex<HashSet<(usize, String)>>,
}

/// A cached replacer and the snapshot of values that it was built from.
#[derive(Clone, Debug)]
struct CachedReplacer {
    values: Arc<Vec<Value>>,
    replacer: Option<Arc<Replacer>>,
}

/// Replaces secret values with their placeholders in the responses of a host that may receive those secrets.
#[derive(Debug)]
pub struct Redactor {
    parts: Arc<SecretsInner>,
    which: Vec<usize>,
    /// Built when response data first arrives, so that it covers the values the request used, current or previous.
    replacer: OnceLock<Option<Arc<Replacer>>>,
    stream: Option<Stream>,
}

/// Substitutes secret values into a request body, for a host that may receive them in the body.
#[derive(Debug)]
pub struct BodyInjector(Stream);

impl Default for Secrets {
    /// No secrets.
    fn default() -> Self {
        Self::new(&[]).expect("an empty list has no values to load")
    }
}

impl Secrets {
    /// Loads the values of the secrets.
    ///
    /// # Errors
    /// A value cannot be read, is empty or has an invalid length.
    pub fn new(secrets: &[SecretConfig]) -> Result<Self, SecretError> {
        Ok(Self(Arc::new(SecretsInner {
            values: Values::new(secrets)?,
            placeholders: secrets.iter().map(|it| placeholder(&it.name)).collect(),
            replacers: Mutex::default(),
            told: Mutex::default(),
        })))
    }

    /// The names of the secrets, as they appear in `process.env`.
    pub fn names(&self) -> Vec<String> {
        let secrets = self.0.values.secrets().iter();
        secrets.map(|secret| secret.name.clone()).collect()
    }

    /// The names of the secrets whose placeholders the worker computes: all but the logins and the HMAC keys. An engine
    /// that cannot sign with a key therefore lacks its variable.
    pub fn placeholder_names(&self) -> Vec<String> {
        let secrets = self.0.values.secrets().iter();
        let secrets = secrets.filter(|secret| !secret.is_login && !secret.is_hmac_key);
        secrets.map(|secret| secret.name.clone()).collect()
    }

    /// The names of the secrets whose placeholders are in a request, whether or not this node has them.
    pub fn named_in(texts: [&[u8]; 2], headers: &HeaderMap) -> Vec<String> {
        let basic = headers
            .values()
            .filter_map(|it| user_and_password(it.as_bytes()));
        let basic: Vec<_> = basic.collect();
        let texts = texts.into_iter().chain(basic.iter().map(|it| &it[..]));
        texts.flat_map(names_in).map(str::to_owned).collect()
    }

    /// Reloads all values from their sources.
    pub fn reload(&self) {
        self.0.values.reload();
    }

    /// Substitutes values into a request's headers and URL, and re-signs it if it was signed with a placeholder. `body`
    /// is the complete body as it will be sent (empty if there is none), or `None` if the body is streamed.
    ///
    /// # Errors
    /// The request cannot be re-signed, a value is invalid in a header, or the body has a URL signed with a
    /// placeholder.
    pub fn fill(
        &self,
        to: &Destination,
        permit: &Permit,
        method: &str,
        url: &mut Url,
        headers: &mut HeaderMap,
        body: Option<&[u8]>,
    ) -> Result<(), Failure> {
        if self.0.placeholders.is_empty() {
            return Ok(());
        }
        let filling = SecretInjector::new(&self.0, to, permit);
        filling.headers(headers)?;
        filling.sign(method, url, headers, body)?;
        filling.url(url);
        filling.check_body(body.unwrap_or_default())
    }

    /// Returns a body filter if the host may receive any secret in a body. Apply it to a complete body before calling
    /// `fill`. It may change the body's length. The content type in `headers` determines how values are encoded.
    pub fn fill_body(
        &self,
        to: &Destination,
        permit: &Permit,
        headers: &HeaderMap,
    ) -> Option<BodyInjector> {
        if self.0.placeholders.is_empty() {
            return None;
        }
        let filling = SecretInjector::new(&self.0, to, permit);
        let kind = headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let pairs = filling.body_pairs(kind.unwrap_or_default());
        let replacer = Replacer::new(pairs)?;
        Some(BodyInjector(Stream::new(Arc::new(replacer))))
    }

    /// Returns a response redactor if the host may receive any secret. Call this before sending, as values may change.
    pub fn redactor(&self, to: &Destination) -> Option<Redactor> {
        let secrets = self.0.values.secrets().iter().enumerate();
        let which = secrets.filter(|(_, secret)| to.is_named_by(&secret.hosts));
        let which: Vec<_> = which.map(|(index, _)| index).collect();
        (!which.is_empty()).then(|| Redactor {
            parts: Arc::clone(&self.0),
            which,
            replacer: OnceLock::new(),
            stream: None,
        })
    }
}

impl BodyInjector {
    /// Filters the next chunk of the body. Trailing bytes may be held back until a later chunk. After the last chunk
    /// the filter can be reused for another body.
    pub fn part(&mut self, part: Bytes, is_last: bool) -> Bytes {
        self.0.part(part, is_last)
    }
}

impl Redactor {
    /// Redacts a header value or another short text, such as an error message.
    pub fn header(&self, value: &[u8]) -> Vec<u8> {
        match self.replacer() {
            Some(replacer) => replacer.whole(value),
            None => value.to_vec(),
        }
    }

    /// Redacts the next chunk of a decompressed body. Bytes that may be the start of a value are held back until the
    /// next chunk. After the last chunk the redactor can be reused for another body.
    pub fn part(&mut self, part: Bytes, is_last: bool) -> Bytes {
        if self.stream.is_none() {
            self.stream = self.replacer().map(Stream::new);
        }
        match &mut self.stream {
            Some(stream) => stream.part(part, is_last),
            None => part,
        }
    }

    fn replacer(&self) -> Option<Arc<Replacer>> {
        let make = || self.parts.replacer(&self.which);
        self.replacer.get_or_init(make).clone()
    }
}

impl SecretsInner {
    /// Returns a cached replacer for every encoding of the secrets at the indexes `which`.
    fn replacer(&self, which: &[usize]) -> Option<Arc<Replacer>> {
        let values = self.values.known();
        let mut ready = self
            .replacers
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let found = ready
            .get(which)
            .filter(|it| Arc::ptr_eq(&it.values, &values));
        if let Some(found) = found {
            return found.replacer.clone();
        }
        let mut pairs = Vec::new();
        for index in which {
            let value = &values[*index];
            for text in value.old.iter().chain([&value.now]) {
                pairs.extend(forms::all(text.reveal(), &self.placeholders[*index]));
            }
        }
        let replacer = Replacer::new(pairs).map(Arc::new);
        if ready.len() >= REPLACERS_MAX {
            ready.clear();
        }
        let made = CachedReplacer {
            values,
            replacer: replacer.clone(),
        };
        ready.insert(which.to_vec(), made);
        replacer
    }

    /// Logs that a placeholder is sent to a host unreplaced.
    fn warn_unreplaced(&self, index: usize, to: &Destination, why: WithheldReason) {
        let mut reported = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.len() < WARNINGS_MAX && reported.insert((index, to.to_string())) {
            let secret = &self.values.secrets()[index].name;
            tracing::warn!(secret, host = %to, "a secret's placeholder was sent without being replaced: {why}");
        }
    }
}
