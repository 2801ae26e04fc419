//! Validates the fields of requests to agents.

use base::names::is_name;
use common::util::shorten;
use models::Model;
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use super::record::encode;
use super::{Budget, Error, NewAgent};

const MESSAGE_BYTES_MAX: usize = 1 << 20;
const TITLE_CHARS_MAX: usize = 200;
/// The length of a title that is taken from the prompt.
const DEFAULT_TITLE_CHARS_MAX: usize = 80;

/// An idempotency key, which may be empty, and the digest of its request.
pub(super) struct RequestKey {
    pub key: String,
    pub digest: Vec<u8>,
}

impl RequestKey {
    pub fn new(key: Option<&String>, request: &impl Serialize) -> Result<Self, Error> {
        if !key.is_none_or(|key| is_name(key)) {
            let reason = "an idempotency key must be 1 to 256 bytes without control characters";
            return Err(Error::invalid("idempotency_key", reason));
        }
        Ok(Self {
            key: key.cloned().unwrap_or_default(),
            digest: Sha256::digest(encode(request)).to_vec(),
        })
    }
}

pub(super) fn check_text(field: &'static str, text: &str) -> Result<(), Error> {
    let reason = match text.len() {
        _ if text.trim().is_empty() => format!("`{field}` is empty"),
        0..=MESSAGE_BYTES_MAX => return Ok(()),
        bytes => format!("`{field}` is {bytes} bytes; the limit is {MESSAGE_BYTES_MAX}"),
    };
    Err(Error::invalid(field, reason))
}

pub(super) fn check_budget(budget: Option<Budget>, model: &Model) -> Result<(), Error> {
    let Budget { turns, tokens, usd } = budget.unwrap_or_default();
    if turns == Some(0) || tokens == Some(0) || usd.is_some_and(|usd| usd <= 0.0) {
        return Err(Error::invalid("budget", "a limit must be greater than 0"));
    }
    if usd.is_some() && !model.has_prices() {
        let reason = format!(
            "no prices are configured for {}: limit `turns` or `tokens` instead of `usd`",
            model.name()
        );
        return Err(Error::invalid("budget", reason));
    }
    Ok(())
}

pub(super) fn title(new: &NewAgent) -> Result<String, Error> {
    match &new.title {
        None => {
            let line = new.prompt.trim().lines().next().unwrap_or_default();
            let printable = line
                .chars()
                .map(|it| if it.is_control() { ' ' } else { it });
            Ok(shorten_title(
                printable.take(DEFAULT_TITLE_CHARS_MAX + 1).collect(),
            ))
        }
        Some(title)
            if (1..=TITLE_CHARS_MAX).contains(&title.chars().count())
                && !title.contains(char::is_control) =>
        {
            Ok(title.clone())
        }
        Some(_) => {
            let reason = format!("a title must be one line of 1 to {TITLE_CHARS_MAX} characters");
            Err(Error::invalid("title", reason))
        }
    }
}

fn shorten_title(line: String) -> String {
    shorten::ellipsize_words(line, DEFAULT_TITLE_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_title_ends_after_a_word() {
        assert_eq!(shorten_title("é".repeat(80)), "é".repeat(80));
        assert_eq!(shorten_title("é".repeat(81)), "é".repeat(79) + "…");
        assert_eq!(
            shorten_title("sixsix ".repeat(12)),
            "sixsix ".repeat(10) + "sixsix…"
        );
    }
}
