//! Bounds the memory that parsing an imported reply will take. A JSON value of two bytes can take over a hundred.

use base::erased::spawn_blocking;
use common::util::record_file::FileError;
use serde::Deserialize;
use serde_json::value::RawValue;

/// Maximum number of parsed values in a reply. An upload of 100,000 files has about 1,100,000.
const VALUES_MAX: usize = 4 << 20;

/// The fields that lead to a run's result and input. The node keeps both as text, so their values do not count.
#[derive(Default, Deserialize)]
struct RawFields<'a> {
    #[serde(borrow)]
    result: Option<&'a RawValue>,
    #[serde(borrow)]
    given: Option<&'a RawValue>,
    #[serde(borrow)]
    input: Option<&'a RawValue>,
}

impl<'a> RawFields<'a> {
    fn of(json: &'a [u8]) -> Self {
        // serde would also match the elements of an array to the fields.
        if json.starts_with(b"{") {
            serde_json::from_slice(json).unwrap_or_default()
        } else {
            Self::default()
        }
    }
}

/// Returns the reply unless it has more values than a run can produce.
pub(super) async fn check(reply: Vec<u8>) -> Result<Vec<u8>, FileError> {
    if reply.len() <= VALUES_MAX {
        return Ok(reply);
    }
    let checked = spawn_blocking(move || (parsed_values(&reply) <= VALUES_MAX).then_some(reply));
    let checked = checked.await.expect("counting does not panic");
    checked.ok_or(FileError::Damaged)
}

fn parsed_values(reply: &[u8]) -> usize {
    let fields = RawFields::of(reply);
    let input = RawFields::of(text_of(fields.given)).input;
    values(reply) - values(text_of(fields.result)) - values(text_of(input))
}

fn text_of(value: Option<&RawValue>) -> &[u8] {
    value.map_or("", RawValue::get).as_bytes()
}

/// An upper bound on the number of array elements and object members.
fn values(json: &[u8]) -> usize {
    let mut count = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' | b',' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_neither_strings_nor_the_result_nor_the_input() {
        for (reply, expected) in [
            (r#"{"result":[1,2,3],"given":{"input":[1,2,3]}}"#, 3),
            (r#"{"output":"\",,,\\","warnings":["",""]}"#, 4),
            (r#"{"given":[0,0,[1,2,3]]}"#, 7),
            (r#"{"result":[1,2,3]"#, 4),
        ] {
            assert_eq!(parsed_values(reply.as_bytes()), expected, "{reply}");
        }
    }
}
