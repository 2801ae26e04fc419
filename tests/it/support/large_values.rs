//! Generates large, deep and wide JSON for every place in a JSON schema. `LARGE_VALUES_SEED` selects other values.
//!
//! Values are built as text, because many of them are too deep for a tree, or are not valid JSON.

use std::fmt::{self, Write as _};

use serde_json::{Map, Value};

/// How many levels of a schema get places. It also ends recursive schemas.
const SCHEMA_DEPTH_MAX: usize = 4;

/// Returns the seed, and prints it.
pub fn seed() -> u64 {
    let chosen = std::env::var("LARGE_VALUES_SEED");
    let seed = chosen.map_or(1, |text| text.parse().expect("a number"));
    println!("LARGE_VALUES_SEED={seed}");
    seed
}

/// A seeded sequence of numbers (SplitMix64).
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) as usize % end
    }

    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }
}

/// A way in which a value can be large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Many entries that the place's schema accepts, if it is a list or a map. Otherwise, ordinary rows.
    Entries,
    /// `[{"a":0},…]`
    Objects,
    /// `[[],…]`
    EmptyLists,
    /// `["",…]`
    EmptyStrings,
    /// `[0,…]`
    Numbers,
    /// One number with many digits.
    LongNumber,
    /// A list of integers that a double would round.
    LongIntegers,
    /// `[[[…]]]`
    DeepLists,
    /// `{"a":{"a":…}}`
    DeepObjects,
    /// A list of values that are each nested 100 levels deep, which parsers still accept.
    DeepAndWide,
    /// `[[[…`, which is not JSON.
    UnclosedLists,
    /// A lone surrogate and then `{{{…`, which is not JSON.
    UnclosedObjects,
    /// An object with one huge key.
    LongKey,
    /// An object with many different keys.
    ManyKeys,
    /// An object that repeats one key.
    RepeatedKey,
    /// An object with many different keys that each have a lone surrogate.
    SurrogateKeys,
    /// A string of one letter.
    LongString,
    /// A string of short parts between separators, such as `a/a/…` or `a,a,…`.
    Separators,
    /// A string of escapes.
    Escapes,
    /// A string of characters that JSON leaves as they are, but messages escape.
    Unprintable,
    /// A string of lone surrogates.
    LoneSurrogates,
    /// A small value after much whitespace.
    Whitespace,
}

impl Shape {
    pub const ALL: [Self; 22] = [
        Self::Entries,
        Self::Objects,
        Self::EmptyLists,
        Self::EmptyStrings,
        Self::Numbers,
        Self::LongNumber,
        Self::LongIntegers,
        Self::DeepLists,
        Self::DeepObjects,
        Self::DeepAndWide,
        Self::UnclosedLists,
        Self::UnclosedObjects,
        Self::LongKey,
        Self::ManyKeys,
        Self::RepeatedKey,
        Self::SurrogateKeys,
        Self::LongString,
        Self::Separators,
        Self::Escapes,
        Self::Unprintable,
        Self::LoneSurrogates,
        Self::Whitespace,
    ];

    /// Whether the shape is valid JSON.
    pub fn is_json(self) -> bool {
        !matches!(self, Self::UnclosedLists | Self::UnclosedObjects)
    }

    /// A value of about `bytes`. One seed gives the same kind of value at every size.
    pub fn json(self, bytes: usize, seed: u64) -> String {
        let mut random = Random(seed);
        let fill = |unit: &str| unit.repeat(bytes / unit.len());
        let string = |unit: &str| format!("\"{}\"", fill(unit));
        match self {
            Self::Entries => list(r#"{"id":12345,"name":"a row","is_open":true}"#, bytes),
            Self::Objects => list(r#"{"a":0}"#, bytes),
            Self::EmptyLists => list("[]", bytes),
            Self::EmptyStrings => list("\"\"", bytes),
            Self::Numbers => list(random.pick::<&str>(&["0", "-1", "1e9", "0.5"]), bytes),
            Self::LongNumber => format!("{}{}", random.pick(&["1", "0.", "1e-"]), fill("1")),
            Self::LongIntegers => list("18446744073709551617", bytes),
            Self::DeepLists => nested("[", "]", bytes / 2),
            Self::DeepObjects => nested(r#"{"a":"#, "}", bytes / 6),
            Self::DeepAndWide => list(&nested("[", "]", 100), bytes),
            Self::UnclosedLists => fill("["),
            Self::UnclosedObjects => format!(r#"["\ud800",{}"#, fill("{")),
            Self::LongKey => format!("{{{}:0}}", string(random.pick::<&str>(&["k", "\u{7f}"]))),
            Self::ManyKeys => object("k", random.pick::<&str>(&["0", "\"\"", "{}"]), bytes),
            Self::RepeatedKey => format!(r#"{{{}"a":""}}"#, fill(r#""a":"","#)),
            Self::SurrogateKeys => object(r"\ud800", "\"\"", bytes),
            Self::LongString => string(random.pick::<&str>(&["a", "é", "0"])),
            Self::Separators => string(random.pick::<&str>(&["a/", "a,", "a ", "a.", r"a\n"])),
            Self::Escapes => string(random.pick::<&str>(&[r"\n", r"\\", r"\u0001", r#"\""#])),
            Self::Unprintable => string("\u{7f}"),
            Self::LoneSurrogates => string(r"\ud800"),
            Self::Whitespace => fill(" ") + "[]",
        }
    }
}

fn list(item: &str, bytes: usize) -> String {
    let others = format!("{item},").repeat(bytes / (item.len() + 1));
    format!("[{others}{item}]")
}

fn object(key_prefix: &str, value: &str, bytes: usize) -> String {
    let mut json = String::with_capacity(bytes + 100);
    let mut separator = '{';
    let mut number = 0;
    while json.len() <= bytes {
        write!(json, r#"{separator}"{key_prefix}{number:x}":{value}"#).expect("a string grows");
        separator = ',';
        number += 1;
    }
    json + "}"
}

fn nested(opening: &str, closing: &str, depth: usize) -> String {
    format!("{}0{}", opening.repeat(depth), closing.repeat(depth))
}

/// A position in an otherwise small and valid document.
#[derive(Clone, Debug, Default)]
pub struct Place {
    /// Such as `/tools/0/name`. It is empty for the whole document, and ends in `?` for a field that the schema lacks.
    pub pointer: String,
    before: String,
    after: String,
    /// What [`Shape::Entries`] repeats.
    entry: Option<Entry>,
    /// The types that the schema accepts. It is empty if the schema accepts any.
    types: Vec<String>,
}

#[derive(Clone, Debug)]
enum Entry {
    ListItem(String),
    MapValue(String),
}

impl Place {
    /// The document with a value of about `bytes` at this place.
    pub fn document(&self, shape: Shape, bytes: usize, seed: u64) -> String {
        let value = match (shape, &self.entry) {
            (Shape::Entries, Some(Entry::ListItem(item))) => list(item, bytes),
            (Shape::Entries, Some(Entry::MapValue(value))) => object("k", value, bytes),
            _ => shape.json(bytes, seed),
        };
        [self.before.as_str(), &value, &self.after].concat()
    }

    /// Whether the schema accepts the type of this shape. A field that the schema lacks accepts none.
    pub fn accepts_type_of(&self, shape: Shape) -> bool {
        let value = self.document(shape, 10, 0);
        let kind = match value[self.before.len()..].trim_start().as_bytes()[0] {
            b'[' => "array",
            b'{' => "object",
            b'"' => "string",
            _ => "number",
        };
        let is_accepted = self.types.is_empty() || self.types.iter().any(|name| name == kind);
        is_accepted && !self.pointer.ends_with('?')
    }

    fn inside(&self, name: &str, before: &str, after: &str) -> Self {
        Self {
            pointer: format!("{}/{name}", self.pointer),
            before: format!("{}{before}", self.before),
            after: format!("{after}{}", self.after),
            ..Self::default()
        }
    }

    fn member(&self, name: &str, siblings: &Map<String, Value>) -> Self {
        let mut before = "{".to_owned();
        for (key, value) in siblings.iter().filter(|(key, _)| *key != name) {
            write!(before, "{}:{value},", Value::from(key.as_str())).expect("a string grows");
        }
        self.inside(name, &format!("{before}{}:", Value::from(name)), "}")
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "#{}", self.pointer)
    }
}

/// Lists every place in the documents of `schema`: the document, its fields, their items and so on.
///
/// `root` is the document in which `$ref` is resolved. `valid` maps the names of fields to values that the server
/// accepts, such as `{"code": "1"}`. Required fields get those, or else a value made from their schema.
pub fn places(schema: &Value, root: &Value, valid: &Value) -> Vec<Place> {
    let mut places = Vec::new();
    Schemas { root, valid }.collect(schema, Place::default(), 0, &mut places);
    places
}

struct Schemas<'a> {
    root: &'a Value,
    valid: &'a Value,
}

impl<'a> Schemas<'a> {
    /// The schema and all that it combines, with references resolved.
    fn alternatives(&self, schema: &'a Value) -> Vec<&'a Value> {
        if let Some(reference) = schema["$ref"].as_str() {
            let target = self.root.pointer(reference.trim_start_matches('#'));
            return self.alternatives(target.expect("the reference has a target"));
        }
        let parts: Vec<_> = ["oneOf", "anyOf", "allOf"]
            .into_iter()
            .filter_map(|keyword| schema[keyword].as_array())
            .flatten()
            .flat_map(|part| self.alternatives(part))
            .filter(|part| part["type"] != "null")
            .collect();
        parts.into_iter().chain([schema]).collect()
    }

    fn collect(&self, schema: &'a Value, mut place: Place, depth: usize, places: &mut Vec<Place>) {
        let mut children = Vec::new();
        for schema in self.alternatives(schema) {
            let listed = schema["type"].as_array().into_iter().flatten();
            let types = listed.chain([&schema["type"]]).filter_map(Value::as_str);
            place.types.extend(types.map(str::to_owned));
            let (items, values) = (&schema["items"], &schema["additionalProperties"]);
            if items.is_object() {
                place.entry = Some(Entry::ListItem(self.small(items).to_string()));
                children.push((items, place.inside("0", "[", "]")));
            }
            if values.is_object() {
                place.entry = Some(Entry::MapValue(self.small(values).to_string()));
                children.push((values, place.member("k", &Map::new())));
            }
            if let Some(properties) = schema["properties"].as_object() {
                let required = self.required(schema);
                for (name, property) in properties {
                    children.push((property, place.member(name, &required)));
                }
                children.push((&Value::Null, place.member("?", &required)));
            }
        }
        places.push(place);
        if depth < SCHEMA_DEPTH_MAX {
            for (schema, child) in children {
                self.collect(schema, child, depth + 1, places);
            }
        }
    }

    fn required(&self, schema: &'a Value) -> Map<String, Value> {
        let names = schema["required"].as_array().into_iter().flatten();
        let members = names.filter_map(Value::as_str).map(|name| {
            let value = self.valid.get(name).cloned();
            let value = value.unwrap_or_else(|| self.small(&schema["properties"][name]));
            (name.to_owned(), value)
        });
        members.collect()
    }

    /// A small value of the schema's type.
    fn small(&self, schema: &'a Value) -> Value {
        let schema = self.alternatives(schema)[0];
        if let Some(value) = schema.get("const").or(schema["enum"].get(0)) {
            return value.clone();
        }
        let kind = schema["type"].as_str().or(schema["type"][0].as_str());
        match kind {
            Some("object") => Value::Object(self.required(schema)),
            Some("array") => Value::Array(Vec::new()),
            Some("integer" | "number") => 1.into(),
            Some("boolean") => false.into(),
            _ => "a".into(),
        }
    }
}

#[test]
fn every_place_of_a_schema_gets_every_shape() {
    let schema = serde_json::json!({
        "type": "object",
        "required": ["code"],
        "properties": {"code": {"type": "string"}, "tools": {"items": {"$ref": "#/$defs/tool"}}},
        "$defs": {"tool": {"type": "object", "required": ["name"], "properties": {"name": {}}}},
    });
    let places = places(&schema, &schema, &serde_json::json!({"code": "1"}));
    let names: Vec<_> = places.iter().map(Place::to_string).collect();
    assert_eq!(
        names.join(" "),
        "# #/code #/tools #/tools/0 #/tools/0/name #/tools/0/? #/?"
    );
    assert_eq!(
        places[2].document(Shape::Entries, 0, 0),
        r#"{"code":"1","tools":[{"name":"a"}]}"#
    );
    let seed = seed();
    for (place, shape) in places
        .iter()
        .flat_map(|place| Shape::ALL.map(|shape| (place, shape)))
    {
        let document = place.document(shape, 3_000, seed);
        assert!((2_500..3_500).contains(&document.len()), "{shape:?}");
        let skipped = serde_json::from_str::<serde::de::IgnoredAny>(&document);
        assert_eq!(skipped.is_ok(), shape.is_json(), "{place} {shape:?}");
    }
}
