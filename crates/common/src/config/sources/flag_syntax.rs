//! Lets a value in the configuration file be written as it would be on the command line.
//!
//! In addition to the native TOML types, a top-level setting accepts a quoted number or boolean (`"5"`, `"true"`), a
//! comma-separated string for a list (`"a, b"`), and an integer for a string (`node-id = 1`). Entries of a TOML array
//! are never split, so they may contain commas. Tables have no flags, and their values are not converted.

use std::fmt;

use serde::Deserialize;
use serde::de::value::SeqDeserializer;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};

use crate::util::lenient::Lenient;

/// Deserializes one field of `Settings`. For use with `serde(deserialize_with)`.
pub(in crate::config) fn deserialize<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    T::deserialize(FlagSyntax(deserializer)).map(Some)
}

/// Converts one value to the type that the setting requests.
struct FlagSyntax<D>(D);

macro_rules! lenient_scalars {
    ($($method:ident $visit:ident $kind:ty,)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            let Lenient(value) = Lenient::<$kind>::deserialize(self.0)?;
            visitor.$visit(value)
        })*
    };
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for FlagSyntax<D> {
    type Error = D::Error;

    lenient_scalars! {
        deserialize_bool visit_bool bool,
        deserialize_u8 visit_u8 u8,
        deserialize_u16 visit_u16 u16,
        deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64,
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(StringVisitor(visitor))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(ListVisitor(visitor))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 f32 f64 char str bytes byte_buf option unit unit_struct newtype_struct
        tuple tuple_struct map struct identifier ignored_any
    }
}

/// Accepts a string, or an integer as its decimal digits.
struct StringVisitor<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for StringVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        self.0.visit_str(text)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<V::Value, E> {
        self.0.visit_string(value.to_string())
    }
}

/// Accepts an array, or a string of comma-separated entries.
struct ListVisitor<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for ListVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array or a comma-separated string")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(entries)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        let entries = text.split(',').map(str::trim);
        self.0.visit_seq(SeqDeserializer::<_, E>::new(entries))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::config::Settings;

    #[derive(clap::Parser)]
    struct CommandLine {
        #[command(flatten)]
        settings: Settings,
    }

    fn parse(text: &str) -> Settings {
        toml::from_str(text).expect(text)
    }

    #[test]
    fn quoted_values_match_flags_and_native_types() {
        for (key, text, native) in [
            ("timeout-secs", "5", "5"),
            ("http-port", "8080", "8080"),
            ("runs-max", "3", "3"),
            ("net-redirects-max", "0", "0"),
            ("stateless", "true", "true"),
            ("learner", "false", "false"),
            ("node-id", "1", "1"),
            ("s3-prefix", "a,b", "'a,b'"),
            ("directory-path", "/data", "'/data'"),
            ("bind-host", "::1", "'::1'"),
            ("cluster-addr", "127.0.0.1:7000", "'127.0.0.1:7000'"),
            ("sandbox", "require", "'require'"),
            ("mount", "data=/data:rw", "['data=/data:rw']"),
            ("allow-net", "a.test,b.test", "['a.test', 'b.test']"),
            ("auth", "keys,tokens", "['keys', 'tokens']"),
        ] {
            let flag = format!("--{key}={text}");
            let command_line = CommandLine::try_parse_from(["mcp-v8", flag.as_str()]);
            let expected = command_line.unwrap().settings;
            assert_eq!(parse(&format!("{key} = '{text}'")), expected, "{key}");
            assert_eq!(parse(&format!("{key} = {native}")), expected, "{key}");
        }
    }

    #[test]
    fn splits_strings_but_not_array_entries() {
        let hosts = parse("allow-net = 'a.test, b.test'").allow_net;
        assert_eq!(hosts.unwrap(), ["a.test", "b.test"]);
        let roles = parse("role-names = ['CN=ops,DC=corp=admin']").role_names;
        assert_eq!(roles.unwrap(), ["CN=ops,DC=corp=admin"]);
    }

    #[test]
    fn missing_keys_stay_unset() {
        assert_eq!(parse(""), Settings::default());
    }

    #[test]
    fn errors_describe_the_expected_value() {
        for (text, expected) in [
            ("timeout-secs = 'soon'", "expected a whole number"),
            ("timeout-secs = -1", "expected a whole number"),
            ("http-port = '65536'", "up to 65535"),
            ("stateless = 'yes'", "expected true or false"),
            ("node-id = true", "expected a string"),
            ("allow-net = 1", "an array or a comma-separated string"),
            ("auth = 'keys,password'", "unknown variant `password`"),
        ] {
            let error = toml::from_str::<Settings>(text).expect_err(text);
            assert!(error.message().contains(expected), "{text}: {error}");
            assert!(error.span().is_some(), "{text}");
        }
    }
}
