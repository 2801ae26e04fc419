//! Replaces placeholders with secret values in one request.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderValue};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use common::config::{SecretConfig, SecretLocation};
use common::util::media_type::essence;
use memchr::memmem;
use url::Url;
use zeroize::Zeroizing;

use super::aws4::{SignatureParams, SignedRequest};
use super::placeholder::MARK;
use super::values::Value;
use super::{SecretsInner, forms};
use crate::policy::{Destination, Permit};
use crate::{Failure, FailureCode};

/// Why a placeholder is not replaced with its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WithheldReason {
    OtherHost,
    WithoutTls,
    Signs,
    Place(SecretLocation),
}

impl fmt::Display for WithheldReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OtherHost => "the secret's `hosts` does not include that host",
            Self::WithoutTls => {
                "without TLS, a secret is sent only to an address that a rule lists explicitly"
            }
            Self::Signs => "this secret signs requests, and is never sent",
            Self::Place(SecretLocation::Query) => "the secret's `in` does not include \"query\"",
            Self::Place(SecretLocation::Path) => "the secret's `in` does not include \"path\"",
            Self::Place(SecretLocation::Body) => "the secret's `in` does not include \"body\"",
        })
    }
}

/// Substitutes secrets into one outbound request.
pub struct SecretInjector<'a> {
    parts: &'a SecretsInner,
    values: Arc<Vec<Value>>,
    to: &'a Destination,
    /// Whether the transport may carry secrets: it uses TLS, or the rules list the address explicitly.
    is_safe: bool,
}

impl<'a> SecretInjector<'a> {
    pub fn new(parts: &'a SecretsInner, to: &'a Destination, permit: &Permit) -> Self {
        Self {
            parts,
            values: parts.values.current(),
            to,
            is_safe: to.is_secure || permit.names_address(),
        }
    }

    fn secrets(&self) -> &'a [SecretConfig] {
        self.parts.values.secrets()
    }

    /// Checks whether the destination may receive a secret.
    fn check_host(&self, secret: &SecretConfig) -> Result<(), WithheldReason> {
        match self.to.is_named_by(&secret.hosts) {
            false => Err(WithheldReason::OtherHost),
            true if !self.is_safe => Err(WithheldReason::WithoutTls),
            true => Ok(()),
        }
    }

    /// Checks whether a secret may be sent in the given part of the request. `None` means the headers.
    fn check(
        &self,
        secret: &SecretConfig,
        location: Option<SecretLocation>,
    ) -> Result<(), WithheldReason> {
        self.check_host(secret)?;
        if secret.aws4_key_id.is_some() {
            return Err(WithheldReason::Signs);
        }
        match location.filter(|location| !secret.places.contains(location)) {
            Some(location) => Err(WithheldReason::Place(location)),
            None => Ok(()),
        }
    }

    /// Returns the index of the secret whose placeholder `text` starts with.
    fn secret_at_start(&self, text: &[u8]) -> Option<usize> {
        let placeholders = self.parts.placeholders.iter().enumerate();
        let found = placeholders.filter(|(_, it)| text.starts_with(it.as_bytes()));
        found.max_by_key(|(_, it)| it.len()).map(|(index, _)| index)
    }

    /// Replaces the permitted placeholders in `text`, encoding values with `form`. Returns `None` if nothing changed.
    fn substitute(
        &self,
        text: &[u8],
        location: Option<SecretLocation>,
        form: fn(&str) -> String,
    ) -> Option<Zeroizing<Vec<u8>>> {
        let mut made = Zeroizing::new(Vec::new());
        let mut from = 0;
        for at in memmem::find_iter(text, MARK) {
            let Some(index) = self.secret_at_start(&text[at..]) else {
                continue;
            };
            match self.check(&self.secrets()[index], location) {
                Ok(()) => {
                    made.extend_from_slice(&text[from..at]);
                    let value = Zeroizing::new(form(self.values[index].now.reveal()));
                    made.extend_from_slice(value.as_bytes());
                    from = at + self.parts.placeholders[index].len();
                }
                Err(why) => self.parts.warn_unreplaced(index, self.to, why),
            }
        }
        made.extend_from_slice(&text[from..]);
        (from > 0).then_some(made)
    }

    /// Replaces placeholders in the headers, including those inside Basic credentials.
    ///
    /// # Errors
    /// A value contains bytes that are invalid in a header.
    pub fn headers(&self, headers: &mut HeaderMap) -> Result<(), Failure> {
        for (name, value) in headers.iter_mut() {
            let bytes = value.as_bytes();
            let filled = match user_and_password(bytes) {
                Some(text) => self.substitute(&text, None, str::to_owned).map(|text| {
                    let text = BASE64_STANDARD.encode(&*text);
                    Zeroizing::new(format!("Basic {text}").into_bytes())
                }),
                None => self.substitute(bytes, None, str::to_owned),
            };
            let Some(filled) = filled else { continue };
            let Ok(mut filled) = HeaderValue::from_bytes(&filled) else {
                let message = format!(
                    "a secret contains a line break or another character that is not allowed in the header {name}"
                );
                return Err(self.failure(message));
            };
            filled.set_sensitive(true);
            *value = filled;
        }
        Ok(())
    }

    /// Replaces placeholders in the URL's query and path.
    pub fn url(&self, url: &mut Url) {
        let query = url.query().unwrap_or_default().as_bytes();
        if let Some(query) = self.substitute(query, Some(SecretLocation::Query), forms::in_query) {
            url.set_query(Some(&String::from_utf8_lossy(&query)));
        }
        let path = url.path().as_bytes();
        if let Some(path) = self.substitute(path, Some(SecretLocation::Path), forms::in_path) {
            url.set_path(&String::from_utf8_lossy(&path));
        }
    }

    /// Returns the placeholders allowed in a body, each with its value encoded for the content type `kind`.
    pub fn body_pairs(&self, kind: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
        let kind = essence(kind).to_ascii_lowercase();
        let form = |value: &str| match &*kind {
            "application/x-www-form-urlencoded" => forms::in_query(value),
            kind if kind == "application/json" || kind.ends_with("+json") => {
                forms::json(value, false, false, false)
            }
            _ => value.to_owned(),
        };
        let secrets = self.secrets().iter().enumerate();
        let may = secrets.filter(|(_, it)| self.check(it, Some(SecretLocation::Body)).is_ok());
        let pairs = may.map(|(index, _)| {
            let placeholder = self.parts.placeholders[index].clone().into_bytes();
            (
                placeholder,
                form(self.values[index].now.reveal()).into_bytes(),
            )
        });
        pairs.collect()
    }

    /// Logs a warning for placeholders that remain in a body.
    ///
    /// # Errors
    /// The body contains a URL presigned with a placeholder, which its recipient could not use.
    pub fn check_body(&self, body: &[u8]) -> Result<(), Failure> {
        for at in memmem::find_iter(body, MARK) {
            let Some(index) = self.secret_at_start(&body[at..]) else {
                continue;
            };
            let name = &self.secrets()[index].name;
            let mut keys = self
                .secrets()
                .iter()
                .filter_map(|it| it.aws4_key_id.as_ref());
            let is_claim = |claim: &[u8]| body[..at].ends_with(claim);
            if keys.any(|id| id == name)
                && (is_claim(b"X-Amz-Credential=") || is_claim(b"X-Amz-Credential%3D"))
            {
                let message = format!(
                    "the body contains a URL presigned with the placeholder of {name}, which AWS will reject: the \
                     node signs only the script's own requests"
                );
                return Err(self.failure(message));
            }
            if let Err(why) = self.check(&self.secrets()[index], Some(SecretLocation::Body)) {
                self.parts.warn_unreplaced(index, self.to, why);
            }
        }
        Ok(())
    }

    /// Re-signs the request if it was signed with a placeholder.
    ///
    /// # Errors
    /// The signature is malformed or unsupported, or covers something that the request lacks.
    pub fn sign(
        &self,
        method: &str,
        url: &mut Url,
        headers: &mut HeaderMap,
        body: Option<&[u8]>,
    ) -> Result<(), Failure> {
        let secrets = self.secrets().iter().enumerate();
        let keys =
            secrets.filter(|(_, it)| it.aws4_key_id.is_some() && self.check_host(it).is_ok());
        let keys: Vec<_> = keys.collect();
        if keys.is_empty() {
            return Ok(());
        }
        self.fill_claims(url);
        let Some(claims) = SignatureParams::of(url, headers) else {
            return Ok(());
        };
        let failure = |name: &str, why| {
            self.failure(format!(
                "the request can't be signed with the secret {name}: {why}"
            ))
        };
        let claims = claims.map_err(|why| failure(&keys[0].1.name, why))?;
        let is_meant = |secret: &SecretConfig| {
            let mut ids = self.secrets().iter().zip(self.values.iter());
            let id = ids.find(|(it, _)| Some(&it.name) == secret.aws4_key_id.as_ref());
            id.is_some_and(|(_, value)| value.now.reveal() == claims.key_id)
        };
        // The script may have signed with its own key.
        let Some((index, key)) = keys.into_iter().find(|(_, key)| is_meant(key)) else {
            return Ok(());
        };
        let request = SignedRequest {
            method,
            to: self.to,
            url,
            headers,
            body,
        };
        let signature = claims.sign(&request, &self.values[index].now);
        let signature = signature.map_err(|why| failure(&key.name, why))?;
        match headers.get_mut(AUTHORIZATION) {
            Some(header) if !claims.is_in_url => {
                let text =
                    claims.in_header(&signature, &String::from_utf8_lossy(header.as_bytes()));
                *header = HeaderValue::try_from(text)
                    .map_err(|_| self.failure("it can't be sent".to_owned()))?;
                header.set_sensitive(true);
            }
            _ => claims.put_in_url(&signature, url),
        }
        Ok(())
    }

    /// Substitutes the key id and session token of a presigned URL, even if those secrets are not allowed in queries.
    fn fill_claims(&self, url: &mut Url) {
        let Some(query) = url.query().filter(|query| query.contains(MARK)) else {
            return;
        };
        let pairs = query.split('&').map(|pair| {
            let is_claim = ["X-Amz-Credential=", "X-Amz-Security-Token="]
                .iter()
                .any(|name| pair.starts_with(name));
            let filled = is_claim
                .then(|| self.substitute(pair.as_bytes(), None, forms::in_query))
                .flatten();
            match filled {
                Some(filled) => Cow::Owned(String::from_utf8_lossy(&filled).into_owned()),
                None => Cow::Borrowed(pair),
            }
        });
        let query = pairs.collect::<Vec<_>>().join("&");
        url.set_query(Some(&query));
    }

    fn failure(&self, message: String) -> Failure {
        Failure::new(FailureCode::InvalidRequest, message).at(self.to.to_string())
    }
}

/// Decodes the credentials of a `Basic` authorization header.
pub fn user_and_password(value: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (scheme, text) = value.split_at_checked(6)?;
    let text = scheme.eq_ignore_ascii_case(b"basic ").then_some(text)?;
    let text = text.trim_ascii();
    let unpadded = text
        .strip_suffix(b"==")
        .or(text.strip_suffix(b"="))
        .unwrap_or(text);
    BASE64_STANDARD_NO_PAD
        .decode(unpadded)
        .ok()
        .map(Zeroizing::new)
}
