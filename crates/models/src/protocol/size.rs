//! Bounds the trees that a provider's stream becomes. A value of two bytes takes a hundred in a tree.

use common::util::bounded::Extent;
use serde_json::{Map, Value};

use super::{Decoder, REPLY_BYTES_MAX, too_large};
use crate::ModelError;

/// Each value costs a model a token or more, and no model writes this many in one reply.
const VALUES_MAX: usize = 200_000;
/// A protocol may send the reply twice, and with more escapes than it is stored with.
const BYTES_MAX: usize = 4 * REPLY_BYTES_MAX;

/// The size of an event, or of what a decoder has retained.
#[derive(Default)]
pub(crate) struct Size {
    values: usize,
    bytes: usize,
}

impl Size {
    pub(super) fn add_value(&mut self, value: &Value) {
        self.values += 1;
        match value {
            Value::String(text) => self.add_text(text),
            Value::Array(items) => items.iter().for_each(|item| self.add_value(item)),
            Value::Object(fields) => self.add_fields(fields),
            _ => {}
        }
    }

    pub(super) fn add_fields(&mut self, fields: &Map<String, Value>) {
        self.values += 1;
        for (name, value) in fields {
            self.bytes += name.len();
            self.add_value(value);
        }
    }

    /// The text may be a call's arguments, which become a tree when the reply ends.
    pub(super) fn add_text(&mut self, text: &str) {
        self.bytes += text.len();
        if text.trim_start().starts_with(['{', '[']) {
            self.values += Extent::of(text.as_bytes()).values;
        }
    }

    fn check(&self) -> Result<(), ModelError> {
        if self.values > VALUES_MAX {
            let message = format!("the reply has more than {VALUES_MAX} JSON values");
            return Err(ModelError::invalid_response(message));
        }
        match self.bytes > BYTES_MAX {
            true => Err(too_large()),
            false => Ok(()),
        }
    }

    /// Checks an event before it is parsed. `self` sums the events since the decoder was last measured, which happens
    /// so rarely that the cost stays linear.
    pub fn admit(&mut self, event: &str, decoder: &dyn Decoder) -> Result<(), ModelError> {
        let bytes = event.len();
        // Such an event is not worth a pass over it.
        Self { values: 0, bytes }.check()?;
        let values = Extent::of(event.as_bytes()).values;
        Self { values, bytes }.check()?;
        self.values += values;
        self.bytes += bytes;
        if self.values > VALUES_MAX / 2 || self.bytes > BYTES_MAX / 2 {
            *self = Self::default();
            Self::check_retained(decoder)?;
        }
        Ok(())
    }

    /// Checks what a decoder has retained.
    pub fn check_retained(decoder: &dyn Decoder) -> Result<(), ModelError> {
        let mut size = Self::default();
        decoder.measure(&mut size);
        size.check()
    }
}
