//! What code may use and never see: it has placeholders, and the node puts the values into what goes to their hosts.
//!
//! * `values`: the values of today; `replace`: how one text comes in the place of another, in pieces too.
//! * `fill`: values into headers and URLs; `aws4`: signatures that are made with one.
//! * `placeholder`: what code has instead; `forms`: how a value looks that a host tells back.

mod aws4;
mod fill;
mod forms;
mod placeholder;
mod replace;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use bytes::Bytes;
use url::Url;

use self::fill::{Filling, Why, user_and_password};
use self::placeholder::{names_in, placeholder};
use self::replace::{Replacer, Stream};
pub use self::values::{Reason, SecretError};
use self::values::{SEARCHED_BYTES_MIN, Value, Values};
use super::Failure;
use super::policy::{Destination, Permit};
use crate::config::SecretConfig;

/// So many sets of secrets have what looks for them ready; there are as many as hosts differ in them.
const REPLACERS_MAX: usize = 64;
/// It is said once for each secret and host that a placeholder has left as it is; not of more than so many.
const TOLD_MAX: usize = 1000;

/// The operator's secrets, with the values that they have today.
#[derive(Debug)]
pub struct Secrets(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    values: Values,
    placeholders: Vec<String>,
    replacers: Mutex<HashMap<Vec<usize>, Ready>>,
    told: Mutex<HashSet<(usize, String)>>,
}

/// What looks for some of these values.
#[derive(Clone, Debug)]
struct Ready {
    values: Arc<Vec<Value>>,
    replacer: Option<Arc<Replacer>>,
}

/// Puts the placeholders back into what comes from a host that may have the values.
#[derive(Debug)]
pub struct PutBack {
    parts: Arc<Parts>,
    which: Vec<usize>,
    /// Made when something comes: the request has the values of then, or earlier ones.
    replacer: OnceLock<Option<Arc<Replacer>>>,
    stream: Option<Stream>,
}

/// Puts values into a body on its way to a host that may have them there.
#[derive(Debug)]
pub struct FillBody(Stream);

impl Default for Secrets {
    /// None.
    fn default() -> Self {
        Self::new(&[]).expect("nothing has to be read")
    }
}

impl Secrets {
    /// Reads the values.
    ///
    /// # Errors
    /// One of them has none.
    pub fn new(secrets: &[SecretConfig]) -> Result<Self, SecretError> {
        Ok(Self(Arc::new(Parts {
            values: Values::new(secrets)?,
            placeholders: secrets.iter().map(|it| placeholder(&it.name)).collect(),
            replacers: Mutex::default(),
            told: Mutex::default(),
        })))
    }

    /// What they are called in `process.env`.
    pub fn names(&self) -> Vec<String> {
        let secrets = self.0.values.secrets().iter();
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

    /// Reads the values again, wherever they are from.
    pub fn reload(&self) {
        self.0.values.reload();
    }

    /// Puts values into the headers and the URL of a request, and signs it anew where that is asked for. `body` is the
    /// whole of it as it will be sent, empty where there is none; `None` when it comes in pieces.
    ///
    /// # Errors
    /// A signature can't be made anew, or a value can't stand where its placeholder does.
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
        let filling = Filling::new(&self.0, to, permit);
        filling.headers(headers)?;
        filling.sign(method, url, headers, body)?;
        filling.url(url);
        filling.look_at(body.unwrap_or_default())
    }

    /// For the body of a request, when a secret of this host may be in it: before `fill` when the body is whole. What
    /// comes out may have another length. `headers` tell what kind of text it is.
    pub fn fill_body(
        &self,
        to: &Destination,
        permit: &Permit,
        headers: &HeaderMap,
    ) -> Option<FillBody> {
        if self.0.placeholders.is_empty() {
            return None;
        }
        let filling = Filling::new(&self.0, to, permit);
        let kind = headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let pairs = filling.body_pairs(kind.unwrap_or_default());
        let replacer = Replacer::new(pairs)?;
        Some(FillBody(Stream::new(Arc::new(replacer))))
    }

    /// For what a host answers that may have a secret. Made before the request leaves: values may change meanwhile.
    pub fn put_back(&self, to: &Destination) -> Option<PutBack> {
        let secrets = self.0.values.secrets().iter().enumerate();
        let which = secrets.filter(|(_, secret)| to.is_named_by(&secret.hosts));
        let which: Vec<_> = which.map(|(index, _)| index).collect();
        (!which.is_empty()).then(|| PutBack {
            parts: Arc::clone(&self.0),
            which,
            replacer: OnceLock::new(),
            stream: None,
        })
    }
}

impl FillBody {
    /// The next part of the body; a part may be held back until the next, or until the last one. After that another body
    /// may begin.
    pub fn part(&mut self, part: Bytes, is_last: bool) -> Bytes {
        self.0.part(part, is_last)
    }
}

impl PutBack {
    /// A header's value, or any other short text that may have a value in it, such as an error's.
    pub fn header(&self, value: &[u8]) -> Vec<u8> {
        match self.replacer() {
            Some(replacer) => replacer.whole(value),
            None => value.to_vec(),
        }
    }

    /// The next part of a body, after its compression is undone; bytes that may be the beginning of a value are held back
    /// until the next part. After the last one another body may begin.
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

impl Parts {
    /// Looks for these secrets, in each form.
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
                if text.reveal().len() >= SEARCHED_BYTES_MIN {
                    pairs.extend(forms::all(text.reveal(), &self.placeholders[*index]));
                }
            }
        }
        let replacer = Replacer::new(pairs).map(Arc::new);
        if ready.len() >= REPLACERS_MAX {
            ready.clear();
        }
        let made = Ready {
            values,
            replacer: replacer.clone(),
        };
        ready.insert(which.to_vec(), made);
        replacer
    }

    /// Says that a placeholder goes to a host as it is.
    fn tell(&self, index: usize, to: &Destination, why: Why) {
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        if told.len() < TOLD_MAX && told.insert((index, to.to_string())) {
            let secret = &self.values.secrets()[index].name;
            tracing::warn!(secret, host = %to, "code sends a secret's placeholder, and it goes as it is: {why}");
        }
    }
}
