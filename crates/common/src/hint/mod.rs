//! Hints, which suggest the remedy for an error.
//!
//! HTTP callers have routes, models have MCP tools, and CLI users have commands and flags. The text of a [`Hint`] is
//! worded for HTTP callers. A remedy that differs between readers also has a [`HintName`], which is stored and sent
//! beside the text, and by which a [`Reader`] finds its own wording.

pub mod by_words;
mod names;
mod reader;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

pub use self::names::HintName;
pub use self::reader::Reader;

/// A suggested remedy. It dereferences to its text for HTTP callers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hint {
    text: Cow<'static, str>,
    /// In the order of the text.
    spans: Vec<NamedSpan>,
}

/// The bytes of a hint's text that state a named remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedSpan {
    name: HintName,
    start: usize,
    end: usize,
}

impl Hint {
    /// A hint whose whole text has at most one name, as in an HTTP response.
    pub fn new(text: impl Into<Cow<'static, str>>, name: Option<HintName>) -> Self {
        let text = text.into();
        let whole = |name| NamedSpan {
            name,
            start: 0,
            end: text.len(),
        };
        let spans = name.map(whole).into_iter().collect();
        Self { text, spans }
    }

    /// Advises raising the limit in this field of the request.
    pub fn raise(field: &str) -> Self {
        match field {
            "timeout_ms" => HintName::RaiseTimeout.into(),
            _ => Self::new(format!("raise `{field}`"), Some(HintName::RaiseLimit)),
        }
    }

    /// Appends text or another hint, without a separator.
    pub fn then(mut self, next: impl Into<Self>) -> Self {
        let next = next.into();
        let offset = self.text.len();
        self.spans.extend(next.spans.iter().map(|span| NamedSpan {
            name: span.name,
            start: span.start.saturating_add(offset),
            end: span.end.saturating_add(offset),
        }));
        self.text.to_mut().push_str(&next.text);
        self
    }

    /// The name, if the whole hint is one named remedy.
    pub fn name(&self) -> Option<HintName> {
        match self.spans[..] {
            [span] if span.start == 0 && span.end == self.text.len() => Some(span.name),
            _ => None,
        }
    }

    /// The text for HTTP callers.
    pub fn into_text(self) -> Cow<'static, str> {
        self.text
    }

    /// Splits the hint into what is stored. A release that knows no names reads only the text.
    pub fn into_stored(self) -> (Cow<'static, str>, Vec<NamedSpan>) {
        (self.text, self.spans)
    }

    /// Reverses [`Self::into_stored`]. Spans that do not fit the text are ignored.
    pub fn from_stored(text: Cow<'static, str>, mut spans: Vec<NamedSpan>) -> Self {
        let mut end = 0;
        spans.retain(|span| {
            let fits = span.start >= end && text.get(span.start..span.end).is_some();
            if fits {
                end = span.end;
            }
            fits
        });
        Self { text, spans }
    }
}

impl From<HintName> for Hint {
    fn from(name: HintName) -> Self {
        Self::new(name.wordings().http, Some(name))
    }
}

impl From<&'static str> for Hint {
    fn from(text: &'static str) -> Self {
        Self::new(text, None)
    }
}

impl From<String> for Hint {
    fn from(text: String) -> Self {
        Self::new(text, None)
    }
}

impl Deref for Hint {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
