//! A simplified schema, in a form that is checked against JSON text without building a tree of it.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use common::util::json_document::{Document, Node};
use serde_json::{Map, Number, Value};

use super::pattern::{Pattern, Patterns};

/// In the order in which a message lists them.
pub(super) const TYPES: [&str; 7] = [
    "null", "boolean", "number", "integer", "string", "array", "object",
];
/// Deeper values are compared by their text.
const COMPARED_LEVELS_MAX: usize = 100;

/// The rules of one subschema. A value must satisfy all of them.
#[derive(Default)]
pub(super) struct Rules(pub Vec<Rule>);

pub(super) enum Rule {
    Never,
    Types(Vec<&'static str>),
    /// `const` or `enum`: the fingerprints of the allowed values, and the values for a message.
    Choices(HashSet<u64>, Vec<Value>),
    Size(Measure, Side, u64),
    /// The names are JSON strings, as in [`Node::key_text`].
    Required(BTreeSet<String>),
    Fields(Box<Fields>),
    Names(Rules),
    Unique,
    /// The rules of the first items, and of all others.
    Items(Vec<Rules>, Rules),
    Pattern(Arc<Pattern>),
    Bound {
        side: Side,
        is_exclusive: bool,
        limit: Number,
    },
    MultipleOf(u64),
    Not(Rules),
    AllOf(Vec<Rules>),
    /// The branches, and the first one that lists each fingerprint among its choices.
    AnyOf(Vec<Rules>, HashMap<u64, usize>),
}

#[derive(Clone, Copy)]
pub(super) enum Measure {
    Properties,
    Items,
    Characters,
}

#[derive(Clone, Copy)]
pub(super) enum Side {
    Min,
    Max,
}

/// `properties` and `additionalProperties`.
pub(super) struct Fields {
    /// By name as a JSON string.
    pub declared: HashMap<String, Rules>,
    /// The declared names, in order.
    pub names: Vec<String>,
    pub others: Option<Rules>,
}

impl Rules {
    pub fn is_never(&self) -> bool {
        matches!(self.0[..], [Rule::Never])
    }
}

/// Hashes JSON values so that equal values have equal hashes. The key is secret, so no schema can cause a collision.
#[derive(Default)]
pub(super) struct Fingerprints(RandomState);

impl Fingerprints {
    /// Integers beyond 64 bits count as the nearest double, which is all that a schema's tree has of them, unless
    /// `is_exact`.
    pub fn of(&self, node: Node<'_>, is_exact: bool) -> u64 {
        self.to_level(node, is_exact, COMPARED_LEVELS_MAX)
    }

    fn to_level(&self, node: Node<'_>, is_exact: bool, levels: usize) -> u64 {
        let text = node.text();
        let of_child = |child| self.to_level(child, is_exact, levels - 1);
        match text.as_bytes()[0] {
            b'{' if levels > 0 => node.children().fold(1, |sum: u64, member| {
                sum.wrapping_add(self.0.hash_one((member.key_text(), of_child(member))))
            }),
            b'[' if levels > 0 => node
                .children()
                .fold(2, |hash: u64, item| self.0.hash_one((hash, of_child(item)))),
            b'-' | b'0'..=b'9' => self.of_number(text, is_exact),
            _ => self.0.hash_one(text),
        }
    }

    fn of_number(&self, literal: &str, is_exact: bool) -> u64 {
        let is_narrow = |integer: &i128| integer.unsigned_abs() <= u128::from(u64::MAX);
        if let Some(integer) = literal.parse::<i128>().ok().filter(is_narrow) {
            return self.0.hash_one(integer);
        }
        match literal.parse::<f64>().unwrap_or_default() {
            double if double.fract() == 0.0 && is_narrow(&(double as i128)) => {
                self.0.hash_one(double as i128)
            }
            double if is_exact && double.abs() > u64::MAX as f64 => self.0.hash_one(literal),
            double => self.0.hash_one(double.to_bits()),
        }
    }
}

/// Builds the rules of a simplified schema.
pub(super) struct Compiler<'a> {
    pub patterns: &'a mut Patterns,
    pub fingerprints: &'a Fingerprints,
}

impl Compiler<'_> {
    /// The order of the rules is that of their messages.
    pub fn rules(&mut self, schema: &Value) -> Rules {
        let Value::Object(keywords) = schema else {
            return Rules(Vec::from_iter((*schema == false).then_some(Rule::Never)));
        };
        let size = |keyword: &str, measure, side| {
            Some(Rule::Size(measure, side, schema[keyword].as_u64()?))
        };
        let bound = |keyword: &str, side, is_exclusive| {
            Some(Rule::Bound {
                side,
                is_exclusive,
                limit: schema[keyword].as_number()?.clone(),
            })
        };
        let constant = schema.get("const").map(std::slice::from_ref);
        let required = schema["required"].as_array();
        let pattern = schema["pattern"].as_str();
        let rules = [
            schema.get("type").map(types),
            constant.map(|values| self.choices(values)),
            schema["enum"].as_array().map(|values| self.choices(values)),
            size("minProperties", Measure::Properties, Side::Min),
            size("maxProperties", Measure::Properties, Side::Max),
            required.map(|names| Rule::Required(names.iter().map(Value::to_string).collect())),
            self.fields(keywords),
            self.optional(schema, "propertyNames").map(Rule::Names),
            size("minItems", Measure::Items, Side::Min),
            size("maxItems", Measure::Items, Side::Max),
            (schema["uniqueItems"] == true).then_some(Rule::Unique),
            self.items(schema),
            size("minLength", Measure::Characters, Side::Min),
            size("maxLength", Measure::Characters, Side::Max),
            pattern.and_then(|source| self.patterns.get(source).map(Rule::Pattern)),
            bound("minimum", Side::Min, false),
            bound("maximum", Side::Max, false),
            bound("exclusiveMinimum", Side::Min, true),
            bound("exclusiveMaximum", Side::Max, true),
            schema["multipleOf"].as_u64().map(Rule::MultipleOf),
            self.optional(schema, "not").map(Rule::Not),
            self.list(schema, "allOf").map(Rule::AllOf),
            self.list(schema, "anyOf").map(any_of),
        ];
        let mut rules: Vec<_> = rules.into_iter().flatten().collect();
        rules.shrink_to_fit();
        Rules(rules)
    }

    fn optional(&mut self, schema: &Value, keyword: &str) -> Option<Rules> {
        Some(self.rules(schema.get(keyword)?))
    }

    fn list(&mut self, schema: &Value, keyword: &str) -> Option<Vec<Rules>> {
        let subschemas = schema[keyword].as_array()?.iter();
        Some(subschemas.map(|subschema| self.rules(subschema)).collect())
    }

    fn choices(&self, values: &[Value]) -> Rule {
        let json = serde_json::to_string(values).expect("a tree serializes to JSON");
        let document = Document::parse(&json).expect("the text is JSON");
        let nodes = document.root().children();
        let fingerprints = nodes.map(|node| self.fingerprints.of(node, false));
        // A message has room for no more, and shows no lists or objects.
        let shown = values.iter().take(100).map(|value| match value {
            Value::Array(_) | Value::Object(_) => Value::Array(Vec::new()),
            primitive => primitive.clone(),
        });
        Rule::Choices(fingerprints.collect(), shown.collect())
    }

    fn fields(&mut self, keywords: &Map<String, Value>) -> Option<Rule> {
        let properties = keywords.get("properties").and_then(Value::as_object);
        let others = keywords.get("additionalProperties");
        if properties.is_none() && others.is_none() {
            return None;
        }
        let declared = properties.into_iter().flatten().map(|(name, subschema)| {
            let key = Value::from(name.as_str()).to_string();
            (key, self.rules(subschema))
        });
        let declared = declared.collect();
        Some(Rule::Fields(Box::new(Fields {
            declared,
            names: properties
                .into_iter()
                .flat_map(Map::keys)
                .cloned()
                .collect(),
            others: others.map(|subschema| self.rules(subschema)),
        })))
    }

    fn items(&mut self, schema: &Value) -> Option<Rule> {
        match (
            self.list(schema, "prefixItems"),
            self.optional(schema, "items"),
        ) {
            (None, None) => None,
            (first, others) => Some(Rule::Items(
                first.unwrap_or_default(),
                others.unwrap_or_default(),
            )),
        }
    }
}

fn types(named: &Value) -> Rule {
    let names = named
        .as_array()
        .map_or(std::slice::from_ref(named), Vec::as_slice);
    let is_named = |name: &&str| names.iter().any(|other| other == *name);
    Rule::Types(TYPES.into_iter().filter(is_named).collect())
}

/// A list of `const` branches is the usual way to document the values of an enumeration, and can be long.
fn any_of(branches: Vec<Rules>) -> Rule {
    let mut by_choice = HashMap::new();
    for (index, branch) in branches.iter().enumerate() {
        for rule in &branch.0 {
            if let Rule::Choices(fingerprints, _) = rule {
                for fingerprint in fingerprints {
                    by_choice.entry(*fingerprint).or_insert(index);
                }
            }
        }
    }
    Rule::AnyOf(branches, by_choice)
}
