//! Parsing and validation of tool arguments.

use std::fmt::Display;
use std::str::FromStr;

use common::caller::Caller;
use common::error_code::{CallerError, ErrorCode};
use common::removed::RemovedName;
use common::util::lenient;
use rmcp::model::JsonObject;
use serde::de::DeserializeOwned;
use serde_json::Value;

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

    /// Takes an argument of any type. `null` counts as a value.
    pub fn any(&mut self, name: &'static str) -> Option<Value> {
        self.known.push(name);
        self.values.remove(name)
    }

    /// Takes a string. `null` counts as absent.
    pub fn text(&mut self, name: &'static str) -> Result<Option<String>, ArgumentError> {
        match self.any(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(other) => Err(wrong_type(name, "a string", &other)),
        }
    }

    /// Takes an array of strings. `null` counts as absent.
    pub fn texts(&mut self, name: &'static str) -> Result<Option<Vec<String>>, ArgumentError> {
        match self.any(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => match serde_json::from_value(value.clone()) {
                Ok(texts) => Ok(Some(texts)),
                Err(_) => Err(wrong_type(name, "an array of strings", &value)),
            },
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
        match self.any(name) {
            None | Some(Value::Null) => Ok(false),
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
        let Some(value) = self.any(name).filter(|it| !it.is_null()) else {
            return Ok(T::default());
        };
        serde_json::from_value(value).map_err(|error| ArgumentError::Invalid {
            name,
            reason: error.to_string(),
        })
    }

    /// Takes an integer that may be negative. `null` counts as absent.
    pub fn signed_number(&mut self, name: &'static str) -> Result<Option<i64>, ArgumentError> {
        let Some(value) = self.any(name).filter(|it| !it.is_null()) else {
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
        match self.any(name) {
            None | Some(Value::Null) => Ok(None),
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
    let given = match given {
        Value::Null => "null".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Number(value) => value.to_string(),
        Value::String(text) if text.len() <= 40 => format!("the string {text:?}"),
        Value::String(text) => format!("a string of {} bytes", text.len()),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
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
        assert_eq!(given.any("d"), Some(Value::Null));
        assert_eq!(given.any("e"), None);
        assert_eq!(given.number("f"), Ok(Some(30)));
        assert_eq!(given.finish(), Ok(()));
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
