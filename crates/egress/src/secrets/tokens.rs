//! Redacts credentials that are not configured as secrets: OAuth tokens, and those in an MCP server's settings.

use std::sync::{Arc, Mutex, PoisonError};

use common::config::SecretText;

use super::forms;
use super::replace::Replacer;
use super::values::SEARCHED_BYTES_MIN;

/// Replaced tokens are retained too, because a slow response may quote one.
const TOKENS_MAX: usize = 16;
const PLACEHOLDER: &str = "mcpv8_redacted_token";

/// Replaces the most recently added tokens, in every encoding that is redacted for secrets.
#[derive(Debug, Default)]
pub struct TokenRedactor(Mutex<RecentTokens>);

#[derive(Debug, Default)]
struct RecentTokens {
    newest_first: Vec<SecretText>,
    /// Built on first use.
    replacer: Option<Arc<Replacer>>,
}

impl TokenRedactor {
    /// A redactor for any number of values that never change. It skips those that could match ordinary text.
    pub fn of(mut values: Vec<SecretText>) -> Self {
        values.retain(|value| value.reveal().len() >= SEARCHED_BYTES_MIN);
        Self(Mutex::new(RecentTokens {
            newest_first: values,
            replacer: None,
        }))
    }

    /// Adds a token, unless it is so short that it could match ordinary text.
    pub fn add(&self, token: &str) {
        if token.len() < SEARCHED_BYTES_MIN {
            return;
        }
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.newest_first.retain(|known| known.reveal() != token);
        recent.newest_first.insert(0, token.to_owned().into());
        recent.newest_first.truncate(TOKENS_MAX);
        recent.replacer = None;
    }

    /// Returns the redacted text, or `None` if there are no tokens.
    pub fn redact(&self, text: &[u8]) -> Option<Vec<u8>> {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if recent.replacer.is_none() && !recent.newest_first.is_empty() {
            let tokens = recent.newest_first.iter();
            let pairs = tokens
                .flat_map(|token| forms::all(token.reveal(), PLACEHOLDER))
                .collect();
            recent.replacer = Replacer::new(pairs).map(Arc::new);
        }
        let replacer = recent.replacer.clone()?;
        drop(recent);
        Some(replacer.whole(text))
    }
}
