//! Checks the size of JSON while it is read. A value of two bytes can take a hundred once it is parsed, so counting
//! afterwards is too late.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::json_text::string_end;

/// The deepest nesting that `serde_json` parses into a tree.
pub const TREE_DEPTH_MAX: usize = 127;

/// The size of a JSON text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// The bytes without the whitespace between tokens.
    pub compact_bytes: usize,
    /// The deepest nesting of lists and objects. It is 0 for any other value.
    pub depth: usize,
    /// The number of list items and object members, at all levels.
    pub values: usize,
}

impl Extent {
    /// Measures `json` in one pass, without allocating. Syntax errors are left to the parser.
    pub fn of(json: &[u8]) -> Self {
        let mut extent = Self::default();
        let mut depth = 0_usize;
        let mut is_after_opening = false;
        let mut position = 0;
        while position < json.len() {
            let start = position;
            let byte = json[start];
            position += 1;
            match byte {
                b' ' | b'\t' | b'\n' | b'\r' => continue,
                b'"' => position = string_end(json, position).unwrap_or(json.len()),
                b'[' | b'{' => {
                    depth += 1;
                    extent.depth = extent.depth.max(depth);
                }
                b']' | b'}' => {
                    depth = depth.saturating_sub(1);
                    is_after_opening = false;
                }
                b',' => extent.values += 1,
                _ => {}
            }
            extent.values += usize::from(is_after_opening);
            extent.compact_bytes += position - start;
            is_after_opening = matches!(byte, b'[' | b'{');
        }
        extent
    }
}

/// A JSON value is larger than its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the value is {bytes} bytes; the limit is {bytes_max}")]
pub struct TooLarge {
    bytes: usize,
    bytes_max: usize,
}

/// Refuses JSON that is sure to exceed `bytes_max` after it has been parsed and written again. What remains is small
/// enough for a tree, whose exact size the caller can then check.
///
/// # Errors
/// The JSON has too many values or bytes.
pub fn check_before_parsing(json: &str, bytes_max: usize) -> Result<(), TooLarge> {
    // A value takes at least a digit and a comma, and an escape such as `\u0041` shrinks to a sixth.
    let extent = Extent::of(json.as_bytes());
    if extent.values > bytes_max / 2 || extent.compact_bytes / 6 > bytes_max {
        let bytes = extent.compact_bytes;
        return Err(TooLarge { bytes, bytes_max });
    }
    Ok(())
}

/// A list that stops reading after `MAX` items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct List<T, const MAX: usize>(pub Vec<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let visitor = ListVisitor {
            items_max: MAX,
            item: PhantomData,
        };
        deserializer.deserialize_seq(visitor).map(Self)
    }
}

/// Reads a [`List`] into a field with `#[serde(deserialize_with = "bounded::list::<_, _, MAX>")]`.
///
/// # Errors
/// The value is not such a list.
pub fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>, const MAX: usize>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    List::<T, MAX>::deserialize(deserializer).map(|list| list.0)
}

struct ListVisitor<T> {
    items_max: usize,
    item: PhantomData<T>,
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for ListVisitor<T> {
    type Value = Vec<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Vec<T>, A::Error> {
        let mut items = Vec::new();
        while items.len() < self.items_max {
            match source.next_element()? {
                Some(item) => items.push(item),
                None => return Ok(items),
            }
        }
        match source.next_element::<IgnoredAny>()? {
            Some(_) => Err(A::Error::custom(TooManyEntries(self.items_max))),
            None => Ok(items),
        }
    }
}

/// A list or a map has more entries than this limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("more than {0} entries, which is the limit; send fewer in one request")]
pub struct TooManyEntries(pub usize);

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn extent_of_tree(value: &Value) -> (usize, usize) {
        let children: Vec<_> = match value {
            Value::Array(items) => items.iter().collect(),
            Value::Object(members) => members.values().collect(),
            _ => return (0, 0),
        };
        let extents = children.into_iter().map(extent_of_tree);
        extents.fold((1, 0), |(depth, values), child| {
            (depth.max(child.0 + 1), values + child.1 + 1)
        })
    }

    #[test]
    fn the_extent_agrees_with_the_parsed_tree() {
        let wrappers = [
            ("[ ", "]"),
            ("[[], { },", "\n]"),
            (r#"{"[,\\" :"#, "}"),
            (r#"{"a":"\" {","b":"#, r#","c":[1, 2]}"#),
            (" ", " "),
        ];
        for number in 0..5_usize.pow(4) {
            let mut json = "null".to_owned();
            for weight in [1, 5, 25, 125] {
                let (before, after) = wrappers[number / weight % 5];
                json = format!("{before}{json}{after}");
            }
            let tree: Value = serde_json::from_str(&json).unwrap();
            let (depth, values) = extent_of_tree(&tree);
            let expected = Extent {
                compact_bytes: tree.to_string().len(),
                depth,
                values,
            };
            assert_eq!(Extent::of(json.as_bytes()), expected, "{json}");
            for end in 0..json.len() {
                assert!(Extent::of(&json.as_bytes()[..end]).compact_bytes <= end);
            }
        }
    }

    #[test]
    fn only_json_that_cannot_fit_is_refused_before_parsing() {
        for fitting in [
            "[0,  0,  0, 0]",
            r#""\u0041\u0041\u0041\u0041\u0041\u0041\u0041""#,
        ] {
            assert_eq!(check_before_parsing(fitting, 9), Ok(()), "{fitting}");
        }
        assert!(check_before_parsing("[0,0,0,0,0]", 9).is_err());
        assert!(check_before_parsing(&"1".repeat(60), 9).is_err());
    }

    #[test]
    fn a_list_stops_at_its_limit() {
        let read = serde_json::from_str::<List<u8, 2>>;
        assert_eq!(read("[1, 2]").unwrap().0, [1, 2]);
        let error = read("[1, 2, 3, not read").unwrap_err();
        assert!(error.to_string().contains("more than 2"), "{error}");
    }
}
