//! Parsing and validation of tool arguments.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use common::caller::Caller;
use common::error_code::{CallerError, ErrorCode};
use common::offload;
use common::removed::RemovedName;
use common::util::bounded::check_before_parsing;
use common::util::lenient::{self, Lenient};
use common::util::shorten::error_message;
use rmcp::model::JsonObject;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use crate::mcp::raw_json;

/// Maximum size of an argument that is a name, a setting or a list of them, and so is parsed on the runtime's thread.
/// The largest `env` fits.
const SETTING_BYTES_MAX: usize = 256 << 10;

/// An invalid tool argument. Models read the message and retry, so it names the argument, the expected value and the
/// value received.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ArgumentError {
    /// A required argument is missing.
    #[error("the argument `{name}` is missing")]
    Missing {
        /// The argument's name.
        name: &'static str,
    },
    /// An argument has the wrong type or is not one of the allowed values.
    #[error("the argument `{name}` must be {expected}, but it is {given}")]
    Kind {
        /// The argument's name.
        name: &'static str,
        /// A description of the accepted values.
        expected: &'static str,
        /// A description of the value received.
        given: String,
    },
    /// A number exceeds its maximum.
    #[error("the argument `{name}` is {given}; at most {max} is allowed")]
    TooLarge {
        /// The argument's name.
        name: &'static str,
        /// The value received.
        given: u64,
        /// The maximum allowed value.
        max: u64,
    },
    /// An argument has too many bytes.
    #[error("the argument `{name}` has {bytes} bytes; at most {bytes_max} are allowed")]
    TooLong {
        /// The argument's name.
        name: &'static str,
        /// The size of its JSON text.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// Two mutually exclusive arguments were both given.
    #[error("`{first}` and `{second}` cannot be combined; pass only one of them")]
    Both {
        /// The preferred argument.
        first: &'static str,
        /// The alternative argument.
        second: &'static str,
    },
    /// A string argument could not be parsed.
    #[error("invalid value `{text}` for `{name}`: {reason}")]
    Malformed {
        /// The argument's name.
        name: &'static str,
        /// The value received.
        text: String,
        /// The parse error, which describes the expected format.
        reason: String,
    },
    /// An array or object has invalid contents.
    #[error("invalid `{name}`: {reason}")]
    Invalid {
        /// The argument's name.
        name: &'static str,
        /// The parse error.
        reason: String,
    },
    /// The argument has been replaced.
    #[error(transparent)]
    Removed(RemovedName),
    /// The tool has no argument of this name.
    #[error("there is no argument `{name}`; this tool takes {known}")]
    Unknown {
        /// The name received.
        name: String,
        /// The accepted argument names, separated by commas.
        known: String,
    },
}

impl CallerError for ArgumentError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidRequest
    }
}

/// The caller and the arguments of one tool call. Each getter consumes one argument.
///
/// Parsing by hand takes a few more lines than a derived parser, but the errors name the argument. Serde would only
/// report "invalid type: string, expected u64".
///
/// A large argument is [raw JSON](raw_json). The asynchronous getters parse it on another thread.
pub(super) struct Arguments {
    pub caller: Caller,
    values: JsonObject,
    known: Vec<&'static str>,
}

impl Arguments {
    pub fn new(caller: &Caller, values: Option<JsonObject>) -> Self {
        let mut values = values.unwrap_or_default();
        // Gemini CLI adds this to every schema for its own scheduler, and then forwards it.
        values.shift_remove("wait_for_previous");
        Self {
            caller: caller.clone(),
            values,
            known: Vec::new(),
        }
    }

    fn take(&mut self, name: &'static str) -> Option<Value> {
        self.known.push(name);
        self.values.remove(name)
    }

    /// Takes an argument that is not bulk data.
    fn setting(&mut self, name: &'static str) -> Result<Option<Value>, ArgumentError> {
        let value = self.take(name).filter(|value| !value.is_null());
        let bytes = value.as_ref().and_then(raw_json::text).map_or(0, str::len);
        if bytes > SETTING_BYTES_MAX {
            let bytes_max = SETTING_BYTES_MAX;
            return Err(ArgumentError::TooLong {
                name,
                bytes,
                bytes_max,
            });
        }
        Ok(value)
    }

    /// Takes a user's value as compact JSON. `null` counts as a value.
    pub async fn json(&mut self, name: &'static str) -> Option<Arc<RawValue>> {
        let raw = match raw_json::unwrap(self.take(name)?) {
            Ok(json) => {
                let bytes = json.len();
                let convert =
                    move || RawValue::from_string(raw_json::compacted(json)).map(Arc::from);
                offload::run(&self.caller.owner, bytes, convert).await
            }
            Err(value) => to_raw_value(&value).map(Arc::from),
        };
        Some(raw.expect("the transport has checked the JSON"))
    }

    /// Takes a user's value as a tree, unless it is sure to exceed `bytes_max`. It is `null` if it is absent.
    pub async fn tree(
        &mut self,
        name: &'static str,
        bytes_max: usize,
    ) -> Result<Value, ArgumentError> {
        let json = match raw_json::unwrap(self.take(name).unwrap_or_default()) {
            Ok(json) => json,
            Err(value) => return Ok(value),
        };
        let parsed = offload::run(&self.caller.owner, json.len(), move || {
            check_before_parsing(&json, bytes_max).map_err(|error| error.to_string())?;
            serde_json::from_str(&json).map_err(|error| error.to_string())
        });
        parsed
            .await
            .map_err(|reason| ArgumentError::Invalid { name, reason })
    }

    /// Takes a string. `null` counts as absent.
    pub fn text(&mut self, name: &'static str) -> Result<Option<String>, ArgumentError> {
        self.typed(name, "a string")
    }

    /// Takes an array of strings. `null` counts as absent.
    pub fn texts(&mut self, name: &'static str) -> Result<Option<Vec<String>>, ArgumentError> {
        self.typed(name, "an array of strings")
    }

    /// Takes a value of the type that `expected` describes. `null` counts as absent.
    pub fn typed<T: DeserializeOwned>(
        &mut self,
        name: &'static str,
        expected: &'static str,
    ) -> Result<Option<T>, ArgumentError> {
        let Some(value) = self.setting(name)? else {
            return Ok(None);
        };
        let typed = parse(&value).map_err(|_| wrong_type(name, expected, &value));
        typed.map(Some)
    }

    /// Takes a required string of any length, such as code.
    pub async fn long_text(&mut self, name: &'static str) -> Result<String, ArgumentError> {
        let json = self.values.get(name).and_then(raw_json::text);
        if json.is_some_and(|json| json.starts_with('"')) {
            self.bulk(name).await
        } else {
            self.required_text(name)
        }
    }

    /// Takes a string, or an integer as a string. `null` counts as absent.
    pub fn text_or_number(&mut self, name: &'static str) -> Result<Option<String>, ArgumentError> {
        if let Some(value @ Value::Number(_)) = self.values.get_mut(name)
            && let Some(number) = as_unsigned(value)
        {
            *value = number.to_string().into();
        }
        self.text(name)
    }

    /// Takes a boolean, which is false if it is absent or `null`.
    pub fn flag(&mut self, name: &'static str) -> Result<bool, ArgumentError> {
        match self.setting(name)? {
            None => Ok(false),
            Some(Value::Bool(value)) => Ok(value),
            Some(Value::String(text)) if text == "true" || text == "false" => Ok(text == "true"),
            Some(other) => Err(wrong_type(name, "true or false", &other)),
        }
    }

    /// Takes an array or object and deserializes it. It is empty if it is absent or `null`.
    pub fn collection<T: DeserializeOwned + Default>(
        &mut self,
        name: &'static str,
    ) -> Result<T, ArgumentError> {
        let value = self.setting(name)?;
        value.map_or_else(|| Ok(T::default()), |value| parse_collection(name, &value))
    }

    /// Like [`Self::collection`], for data of any size, such as files.
    pub async fn bulk<T: DeserializeOwned + Default + Send + 'static>(
        &mut self,
        name: &'static str,
    ) -> Result<T, ArgumentError> {
        let Some(value) = self.take(name).filter(|value| !value.is_null()) else {
            return Ok(T::default());
        };
        let bytes = raw_json::text(&value).map_or(0, str::len);
        offload::run(&self.caller.owner, bytes, move || {
            parse_collection(name, &value)
        })
        .await
    }

    /// Takes an integer that may be negative. `null` counts as absent.
    pub fn signed_number(&mut self, name: &'static str) -> Result<Option<i64>, ArgumentError> {
        let Some(value) = self.setting(name)? else {
            return Ok(None);
        };
        let number = match &value {
            Value::String(text) => text.trim().parse().ok(),
            _ => value
                .as_i64()
                .or_else(|| as_unsigned(&value)?.try_into().ok()),
        };
        number
            .map(Some)
            .ok_or_else(|| wrong_type(name, "an integer", &value))
    }

    /// Takes a required string.
    pub fn required_text(&mut self, name: &'static str) -> Result<String, ArgumentError> {
        self.required(name)
    }

    /// Takes a string and parses it. `null` counts as absent.
    pub fn parsed<T: FromStr<Err: Display>>(
        &mut self,
        name: &'static str,
    ) -> Result<Option<T>, ArgumentError> {
        let Some(text) = self.text(name)? else {
            return Ok(None);
        };
        let parsed = text.parse().map_err(|reason: T::Err| reason.to_string());
        let malformed = |reason| ArgumentError::Malformed { name, text, reason };
        parsed.map(Some).map_err(malformed)
    }

    /// Takes a required string and parses it.
    pub fn required<T: FromStr<Err: Display>>(
        &mut self,
        name: &'static str,
    ) -> Result<T, ArgumentError> {
        self.parsed(name)?.ok_or(ArgumentError::Missing { name })
    }

    /// Takes a non-negative integer. `null` counts as absent.
    pub fn number(&mut self, name: &'static str) -> Result<Option<u64>, ArgumentError> {
        match self.setting(name)? {
            None => Ok(None),
            Some(value) => match as_unsigned(&value) {
                Some(number) => Ok(Some(number)),
                None => Err(wrong_type(name, "a non-negative integer", &value)),
            },
        }
    }

    /// Takes a non-negative integer of at most `max`.
    pub fn number_up_to(
        &mut self,
        name: &'static str,
        max: u64,
    ) -> Result<Option<u64>, ArgumentError> {
        match self.number(name)? {
            Some(given) if given > max => Err(ArgumentError::TooLarge { name, given, max }),
            number => Ok(number),
        }
    }

    /// Rejects any argument that was not consumed. Call this last.
    pub fn finish(&self) -> Result<(), ArgumentError> {
        let Some(name) = self.values.keys().next() else {
            return Ok(());
        };
        Err(match RemovedName::field(name, &self.known) {
            Some(removed) => ArgumentError::Removed(removed),
            None => ArgumentError::Unknown {
                name: name.clone(),
                known: self.known.join(", "),
            },
        })
    }
}

/// The entries of raw JSON are counted while they are read.
fn parse<T: DeserializeOwned>(value: &Value) -> serde_json::Result<T> {
    match raw_json::text(value) {
        Some(json) => serde_json::from_str(json).map(|Lenient(parsed)| parsed),
        None => T::deserialize(value),
    }
}

fn parse_collection<T: DeserializeOwned>(
    name: &'static str,
    value: &Value,
) -> Result<T, ArgumentError> {
    parse(value).map_err(|error| ArgumentError::Invalid {
        name,
        reason: error_message(error.to_string()),
    })
}

/// Reads a name or a list of names without taking it. Returns `None` if it is invalid or too large.
pub(in crate::mcp) fn parse_argument<T: DeserializeOwned>(value: &Value) -> Option<T> {
    let bytes = raw_json::text(value).map_or(0, str::len);
    (bytes <= SETTING_BYTES_MAX).then(|| parse(value).ok())?
}

/// JSON Schema counts 3.0 as an integer, and some models write `"3"`.
fn as_unsigned(value: &Value) -> Option<u64> {
    match value {
        Value::String(text) => text.trim().parse().ok(),
        _ => value
            .as_u64()
            .or_else(|| lenient::exact_integer(value.as_f64()?)),
    }
}

pub(super) fn wrong_type(
    name: &'static str,
    expected: &'static str,
    given: &Value,
) -> ArgumentError {
    let json = raw_json::text(given).unwrap_or("{");
    let given = match given {
        Value::Null => "null".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Number(value) => value.to_string(),
        Value::String(text) if text.len() <= 40 => format!("the string {text:?}"),
        Value::String(text) => format!("a string of {} bytes", text.len()),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => match json.as_bytes().first() {
            Some(b'{') => "an object".to_owned(),
            Some(b'[') => "an array".to_owned(),
            Some(b'"') => format!("a string of {} bytes", json.len() - 2),
            _ => format!("a number of {} digits", json.len()),
        },
    };
    ArgumentError::Kind {
        name,
        expected,
        given,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn arguments(value: Value) -> Arguments {
        Arguments::new(&Caller::anonymous_admin(), value.as_object().cloned())
    }

    #[test]
    fn parses_given_arguments() {
        let mut given = arguments(json!({"a": "x", "b": 3.0, "c": null, "d": null, "f": "30"}));
        assert_eq!(given.required_text("a"), Ok("x".into()));
        assert_eq!(given.number("b"), Ok(Some(3)));
        assert_eq!(given.number("c"), Ok(None));
        assert_eq!(given.take("d"), Some(Value::Null));
        assert_eq!(given.take("e"), None);
        assert_eq!(given.number("f"), Ok(Some(30)));
        assert_eq!(given.finish(), Ok(()));
    }

    #[tokio::test]
    async fn raw_arguments_are_read_like_trees() {
        let raw = |json: &str| raw_json::wrap(json.to_owned());
        let long = format!("\"{}\"", "x".repeat(SETTING_BYTES_MAX));
        let mut given = arguments(json!({
            "a": raw(r#"{ "b": "\u00e9" }"#), "b": raw(&long), "c": raw(&long), "d": raw(r#"["x"]"#),
            "e": raw("[1]"), "f": raw("[1, 2, 3]"),
        }));
        assert_eq!(given.json("a").await.unwrap().get(), r#"{"b":"é"}"#);
        assert_eq!(given.long_text("b").await.unwrap().len(), SETTING_BYTES_MAX);
        assert!(matches!(
            given.text("c"),
            Err(ArgumentError::TooLong { .. })
        ));
        assert_eq!(given.texts("d"), Ok(Some(vec!["x".to_owned()])));
        let error = given.long_text("e").await.unwrap_err().to_string();
        assert_eq!(
            error,
            "the argument `e` must be a string, but it is an array"
        );
        assert!(given.tree("f", 4).await.is_err());
    }

    #[test]
    fn errors_name_argument_and_reason() {
        let text = |error: ArgumentError| error.to_string();
        let mut given = arguments(json!({"a": 1, "b": "soon", "c": -1, "d": 1.5, "x": []}));
        let error = given.text("a").unwrap_err();
        assert_eq!(
            text(error),
            "the argument `a` must be a string, but it is 1"
        );
        let error = given.number("b").unwrap_err();
        assert_eq!(
            text(error),
            "the argument `b` must be a non-negative integer, but it is the string \"soon\""
        );
        assert!(given.number("c").is_err());
        assert!(given.number("d").is_err());
        let error = given.required_text("e").unwrap_err();
        assert_eq!(text(error), "the argument `e` is missing");
        assert_eq!(
            text(given.finish().unwrap_err()),
            "there is no argument `x`; this tool takes a, b, c, d, e"
        );
        let mut given = arguments(json!({"a": 11}));
        assert!(given.number_up_to("a", 10).is_err());
    }
}
