//! The idempotency keys that the node adds to requests.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Effect;

/// An idempotency key, which lets a host recognize a repeated request. Steps store it, so its names must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallIdempotencyKey {
    /// The header's name, in lower case.
    pub header: String,
    /// The key.
    pub value: String,
    /// When the host may forget the key, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl CallIdempotencyKey {
    /// Generates a key for a request first sent at `at_ms`. Returns `None` if the host's rule has no idempotency
    /// header.
    pub fn of(effect: &Effect, at_ms: u64) -> Option<Self> {
        let rule = effect.rule.idempotency.as_ref()?;
        let mut random = [0; 16];
        aws_lc_rs::rand::fill(&mut random).expect("the kernel provides random bytes");
        Some(Self {
            header: rule.header.to_string(),
            value: common::util::hex::encode(&random),
            until_ms: at_ms.saturating_add(rule.lasts.as_millis() as u64),
        })
    }

    /// Returns a `fetch` request with the key, unless the code has set that header itself.
    pub fn add_to(&self, request: &str) -> String {
        let is_key = |pair: &Value| {
            let name = pair[0].as_str();
            name.is_some_and(|name| name.eq_ignore_ascii_case(&self.header))
        };
        if let Ok(mut parsed) = serde_json::from_str::<Value>(request)
            && let Some(headers) = parsed.get_mut("headers").and_then(Value::as_array_mut)
            && !headers.iter().any(is_key)
        {
            headers.push(json!([self.header, self.value]));
            return parsed.to_string();
        }
        request.to_owned()
    }
}
