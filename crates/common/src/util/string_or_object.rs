//! Reads a value that is either a string or an object. An untagged enum would first copy all of it into a tree.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A string, or an object that is parsed as `T`.
#[derive(Debug, PartialEq, Eq)]
pub enum StringOrObject<T> {
    /// The string.
    String(String),
    /// The object.
    Object(T),
}

impl<'de, T: Deserialize<'de>> StringOrObject<T> {
    /// Reads the value.
    ///
    /// # Errors
    /// It is neither. The error's text is `message`.
    pub fn read<D: Deserializer<'de>>(deserializer: D, message: &str) -> Result<Self, D::Error> {
        let read = deserializer.deserialize_any(EitherVisitor(PhantomData));
        read.map_err(|_| D::Error::custom(message))
    }
}

struct EitherVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for EitherVisitor<T> {
    type Value = StringOrObject<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string or an object")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        self.visit_string(text.to_owned())
    }

    fn visit_string<E: Error>(self, text: String) -> Result<Self::Value, E> {
        Ok(StringOrObject::String(text))
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Self::Value, A::Error> {
        T::deserialize(MapAccessDeserializer::new(members)).map(StringOrObject::Object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Step {
        step: u8,
    }

    #[test]
    fn reads_only_the_two_forms() {
        let read = |json: &str| {
            let mut reader = serde_json::Deserializer::from_str(json);
            StringOrObject::<Step>::read(&mut reader, "neither").map_err(|error| error.to_string())
        };
        assert_eq!(read(r#""a""#), Ok(StringOrObject::String("a".to_owned())));
        assert_eq!(
            read(r#"{"other": [{}], "step": 1}"#),
            Ok(StringOrObject::Object(Step { step: 1 }))
        );
        for wrong in ["1", "null", "[1]", "{}", r#"{"step": "x"}"#] {
            assert_eq!(read(wrong), Err("neither".to_owned()), "{wrong}");
        }
    }
}
