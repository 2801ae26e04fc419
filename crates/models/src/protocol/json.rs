//! A JSON tree that borrows its content, so that encoding a request copies the conversation only once.

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use crate::RawJson;

pub(super) enum Json<'a> {
    Text(&'a str),
    Raw(&'a RawJson),
    Borrowed(&'a Value),
    Owned(Value),
    Array(Vec<Json<'a>>),
    Object(Vec<(&'a str, Json<'a>)>),
    /// Leaves out the field that has this value.
    Omitted,
}

/// Builds a [`Json::Object`]. A field whose value is `None` is left out.
macro_rules! object {
    ($($key:literal: $value:expr),* $(,)?) => {
        Json::Object(vec![$(($key, Json::from($value))),*])
    };
}
pub(super) use object;

impl<'a> Json<'a> {
    /// Adds fields to an object. Nested objects are merged, and other values are replaced.
    pub fn merge(&mut self, extra: &'a Map<String, Value>) {
        let Self::Object(fields) = self else { return };
        for (key, value) in extra {
            let Some((_, field)) = fields.iter_mut().find(|(name, _)| *name == key.as_str()) else {
                fields.push((key.as_str(), Self::Borrowed(value)));
                continue;
            };
            match value {
                Value::Object(nested) if matches!(field, Self::Object(_)) => field.merge(nested),
                _ => *field = Self::Borrowed(value),
            }
        }
    }
}

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => serializer.serialize_str(text),
            Self::Raw(raw) => raw.as_raw().serialize(serializer),
            Self::Borrowed(value) => value.serialize(serializer),
            Self::Owned(value) => value.serialize(serializer),
            Self::Array(items) => serializer.collect_seq(items),
            Self::Object(fields) => {
                let present = fields.iter().filter(|(_, it)| !matches!(it, Self::Omitted));
                serializer.collect_map(present.map(|(key, value)| (key, value)))
            }
            Self::Omitted => serializer.serialize_none(),
        }
    }
}

impl<'a> From<&'a str> for Json<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text)
    }
}

impl<'a> From<&'a Value> for Json<'a> {
    fn from(value: &'a Value) -> Self {
        Self::Borrowed(value)
    }
}

impl<'a> From<Vec<Json<'a>>> for Json<'a> {
    fn from(items: Vec<Json<'a>>) -> Self {
        Self::Array(items)
    }
}

impl<'a, T: Into<Json<'a>>> From<Option<T>> for Json<'a> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Omitted, Into::into)
    }
}

impl<'a> FromIterator<Json<'a>> for Json<'a> {
    fn from_iter<I: IntoIterator<Item = Json<'a>>>(items: I) -> Self {
        Self::Array(items.into_iter().collect())
    }
}

macro_rules! from_owned {
    ($($kind:ty),*) => {
        $(impl From<$kind> for Json<'_> {
            fn from(value: $kind) -> Self {
                Self::Owned(value.into())
            }
        })*
    };
}
from_owned!(bool, u32, u64, String);
