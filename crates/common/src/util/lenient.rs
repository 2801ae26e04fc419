//! Lenient deserialization that accepts `"500"` and `3.0` as integers and `"true"` as a boolean, as many clients send.
//!
//! Errors describe the expected value in plain words instead of Rust type names, and quote only the start of a long
//! string. Every list and map is counted while it is read, so no field of a request needs its own guard.

use std::fmt;

use serde::Deserialize;
use serde::de::{
    DeserializeSeed, Deserializer, Error, Expected, MapAccess, SeqAccess, Unexpected, Visitor,
};

use super::bounded::TooManyEntries;
use super::shorten::ellipsize_bytes;

/// The most entries of one list or map, which is the number of files that a workspace can hold. It does not apply
/// within raw JSON, a `serde_json::Value` or an untagged enum.
pub const ENTRIES_MAX: usize = 100_000;
const QUOTED_BYTES_MAX: usize = 200;

/// Deserializes `T` and its nested values leniently. Raw JSON fields are left unchanged.
pub struct Lenient<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(LenientAdapter(deserializer)).map(Self)
    }
}

/// Converts a float to an integer if it is a non-negative whole number that the float represents exactly.
pub fn exact_integer(value: f64) -> Option<u64> {
    // Above about 2^53, an `f64` cannot represent every integer.
    let fits = (0.0..9e15).contains(&value) && value.fract() == 0.0;
    fits.then_some(value as u64)
}

/// Wraps a serde deserializer, visitor, seed or accessor so that nested values are also read leniently.
struct LenientAdapter<T>(T);

/// The entries of a list or a map, with the number that have been read.
struct CountedEntries<A> {
    entries: A,
    count: usize,
}

impl<A> CountedEntries<A> {
    fn new(entries: A) -> Self {
        Self { entries, count: 0 }
    }

    fn count<T, E: Error>(&mut self, entry: Option<T>) -> Result<Option<T>, E> {
        self.count += usize::from(entry.is_some());
        if self.count > ENTRIES_MAX {
            return Err(E::custom(TooManyEntries(ENTRIES_MAX)));
        }
        Ok(entry)
    }
}

/// Serde's own error would hold all of `text`, with up to six bytes for each of its bytes.
pub fn unexpected_string<E: Error>(text: &str, expected: &dyn Expected) -> E {
    E::invalid_type(
        Unexpected::Str(&ellipsize_bytes(text, QUOTED_BYTES_MAX)),
        expected,
    )
}

macro_rules! numbers {
    ($($method:ident $max:expr,)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            self.0.deserialize_any(IntegerVisitor { visitor, max: u64::from($max) })
        })*
    };
}

macro_rules! as_they_are {
    ($($method:ident($($name:ident: $kind:ty),*),)*) => {
        $(fn $method<V: Visitor<'de>>(self, $($name: $kind,)* visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method($($name,)* visitor)
        })*
    };
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for LenientAdapter<D> {
    type Error = D::Error;

    numbers! {
        deserialize_u8 u8::MAX,
        deserialize_u16 u16::MAX,
        deserialize_u32 u32::MAX,
        deserialize_u64 u64::MAX,
    }

    as_they_are! {
        deserialize_any(),
        deserialize_i8(),
        deserialize_i16(),
        deserialize_i32(),
        deserialize_i64(),
        deserialize_char(),
        deserialize_str(),
        deserialize_string(),
        deserialize_bytes(),
        deserialize_byte_buf(),
        deserialize_unit(),
        deserialize_unit_struct(name: &'static str),
        // `RawValue` uses this method, and raw JSON must not be converted.
        deserialize_newtype_struct(name: &'static str),
        deserialize_enum(name: &'static str, variants: &'static [&'static str]),
        deserialize_identifier(),
        deserialize_ignored_any(),
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(BoolVisitor(visitor))
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(FloatVisitor(visitor))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_option(OptionVisitor(visitor))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(LenientAdapter(visitor))
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_tuple(len, LenientAdapter(visitor))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0
            .deserialize_tuple_struct(name, len, LenientAdapter(visitor))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(LenientAdapter(visitor))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(LenientAdapter(visitor))
    }
}

struct OptionVisitor<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for OptionVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(formatter)
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(LenientAdapter(deserializer))
    }
}

/// Visits sequences and maps, and reads their contents leniently. It is given to `deserialize_any`, so that it words the
/// error for a string itself.
impl<'de, V: Visitor<'de>> Visitor<'de> for LenientAdapter<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or a list")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        Err(unexpected_string(text, &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, values: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(CountedEntries::new(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(CountedEntries::new(entries))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for LenientAdapter<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(LenientAdapter(deserializer))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for CountedEntries<A> {
    type Error = A::Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, A::Error> {
        let item = self.entries.next_element_seed(LenientAdapter(seed))?;
        self.count(item)
    }

    fn size_hint(&self) -> Option<usize> {
        self.entries.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for CountedEntries<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        let key = self.entries.next_key_seed(seed)?;
        self.count(key)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, A::Error> {
        self.entries.next_value_seed(LenientAdapter(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.entries.size_hint()
    }
}

struct IntegerVisitor<V> {
    visitor: V,
    max: u64,
}

impl<'de, V: Visitor<'de>> Visitor<'de> for IntegerVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.max {
            u64::MAX => formatter.write_str("a whole number"),
            max => write!(formatter, "a whole number up to {max}"),
        }
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<V::Value, E> {
        match value <= self.max {
            true => self.visitor.visit_u64(value),
            false => Err(E::invalid_value(Unexpected::Unsigned(value), &self)),
        }
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<V::Value, E> {
        match u64::try_from(value) {
            Ok(value) => self.visit_u64(value),
            Err(_) => Err(E::invalid_value(Unexpected::Signed(value), &self)),
        }
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<V::Value, E> {
        match exact_integer(value) {
            Some(value) => self.visit_u64(value),
            None => Err(E::invalid_value(Unexpected::Float(value), &self)),
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        match text.trim().parse() {
            Ok(value) => self.visit_u64(value),
            Err(_) => Err(unexpected_string(text, &self)),
        }
    }
}

struct FloatVisitor<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for FloatVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a number")
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<V::Value, E> {
        self.0.visit_u64(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<V::Value, E> {
        self.0.visit_i64(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<V::Value, E> {
        self.0.visit_f64(value)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        match text.trim().parse() {
            Ok(value) => self.0.visit_f64(value),
            Err(_) => Err(unexpected_string(text, &self)),
        }
    }
}

struct BoolVisitor<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for BoolVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("true or false")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<V::Value, E> {
        self.0.visit_bool(value)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        match text.trim().parse() {
            Ok(value) => self.0.visit_bool(value),
            Err(_) => Err(unexpected_string(text, &self)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::value::RawValue;

    use super::*;

    #[derive(Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct SampleRequest {
        count: Option<u64>,
        few: Option<u32>,
        wait: Option<f64>,
        all: bool,
        names: Vec<String>,
        sizes: Vec<usize>,
        #[serde(with = "crate::util::raw_json")]
        input: Option<Arc<RawValue>>,
    }

    fn read(json: &str) -> Result<SampleRequest, String> {
        let parsed = serde_json::from_str::<Lenient<SampleRequest>>(json);
        parsed
            .map(|parsed| parsed.0)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn accepts_numbers_and_booleans_as_strings() {
        let parsed = read(
            r#"{"count": "500", "few": 3.0, "wait": "1.5", "all": "true", "names": ["7"], "sizes": ["7", 8],
                "input": {"n": "1", "x": 1.0}}"#,
        );
        let parsed = parsed.unwrap();
        assert_eq!((parsed.count, parsed.few), (Some(500), Some(3)));
        assert_eq!((parsed.wait, parsed.all), (Some(1.5), true));
        assert_eq!(parsed.names, ["7"]);
        assert_eq!(parsed.sizes, [7, 8]);
        assert_eq!(parsed.input.unwrap().get(), r#"{"n": "1", "x": 1.0}"#);
        assert_eq!(read(r#"{"count": null}"#).unwrap().count, None);
    }

    #[test]
    fn lists_are_counted_while_they_are_read() {
        let names = |count: usize| format!(r#"{{"names": [{}"""#, r#""","#.repeat(count - 1));
        let full = read(&(names(ENTRIES_MAX) + "]}")).unwrap();
        assert_eq!(full.names.len(), ENTRIES_MAX);
        let error = read(&(names(ENTRIES_MAX + 1) + ", not read")).unwrap_err();
        assert!(error.contains("more than 100000 entries"), "{error}");
    }

    #[test]
    fn errors_quote_only_the_start_of_a_string() {
        for field in ["count", "wait", "all", "names"] {
            let error = read(&format!(r#"{{"{field}": "{}"}}"#, "x".repeat(9_000))).unwrap_err();
            assert!(error.len() < 400, "{error}");
        }
    }

    #[test]
    fn errors_describe_expected_type() {
        for (json, words) in [
            (
                r#"{"count": "soon"}"#,
                "string \"soon\", expected a whole number at",
            ),
            (
                r#"{"count": -1}"#,
                "integer `-1`, expected a whole number at",
            ),
            (
                r#"{"count": 1.5}"#,
                "floating point `1.5`, expected a whole number at",
            ),
            (
                r#"{"few": 5000000000}"#,
                "expected a whole number up to 4294967295 at",
            ),
            (r#"{"all": 1}"#, "integer `1`, expected true or false at"),
            (r#"{"wait": []}"#, "expected a number at"),
            ("7", "expected an object"),
        ] {
            let error = read(json).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
