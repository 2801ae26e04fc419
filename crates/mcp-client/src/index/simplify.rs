//! Rewrites a server's JSON Schema into a small one without references, in the 2020-12 dialect.
//!
//! Validation runs in the node, where a recursive schema could take exponential time. The result's size is bounded, so
//! validating against it takes time proportional to the arguments. What cannot be expressed that way is left out. The
//! result therefore accepts every value that the original does, and the server checks the rest.

use serde_json::{Map, Value, json};

use super::rules::TYPES;

/// Maximum number of subschemas and enumerated values in the result.
const NODES_MAX: usize = 4000;
const DEPTH_MAX: usize = 24;
/// Maximum total size of the text in the result. A reference would otherwise multiply a large definition.
const TEXT_BYTES_MAX: usize = 512 << 10;

/// A schema without references.
pub(super) struct Simplified {
    pub schema: Value,
    /// About the number of its subschemas.
    pub nodes: usize,
    /// The size of the text in it.
    pub text_bytes: usize,
}

/// Simplifies a schema. A pattern is kept only if `is_pattern_usable`.
pub(super) fn simplify(
    root: &Value,
    is_pattern_usable: &mut dyn FnMut(&str) -> bool,
) -> Simplified {
    let mut simplifier = Simplifier {
        root,
        is_pattern_usable,
        expanding: vec!["#"],
        nodes: 0,
        text_bytes: 0,
        omissions: 0,
    };
    Simplified {
        schema: simplifier.schema(root, 0),
        nodes: simplifier.nodes,
        text_bytes: simplifier.text_bytes.min(TEXT_BYTES_MAX),
    }
}

struct Simplifier<'a, 'f> {
    root: &'a Value,
    is_pattern_usable: &'f mut dyn FnMut(&str) -> bool,
    /// The references that are being inlined, outermost first.
    expanding: Vec<&'a str>,
    nodes: usize,
    text_bytes: usize,
    /// How many constraints have been left out so far.
    omissions: usize,
}

impl<'a> Simplifier<'a, '_> {
    fn omit(&mut self) -> Option<Value> {
        self.omissions += 1;
        None
    }

    /// Copies a value that is not a schema, if the budget allows.
    fn copy(&mut self, value: &Value) -> Option<Value> {
        if self.text_bytes <= TEXT_BYTES_MAX {
            self.text_bytes += value.to_string().len();
        }
        match self.text_bytes <= TEXT_BYTES_MAX {
            true => Some(value.clone()),
            false => self.omit(),
        }
    }

    fn schema(&mut self, schema: &'a Value, depth: usize) -> Value {
        self.nodes += 1;
        let is_too_large = self.nodes > NODES_MAX || depth > DEPTH_MAX;
        let keywords = match schema {
            Value::Bool(_) => return schema.clone(),
            Value::Object(keywords) if !is_too_large => keywords,
            _ => return self.omit().unwrap_or(Value::Bool(true)),
        };
        self.nodes += keywords.len() / 32;
        let mut result = Map::new();
        for (keyword, value) in keywords {
            let simplified = self.keyword(keyword, value, depth + 1);
            let keyword = match (&keyword[..], value) {
                ("items", Value::Array(_)) => "prefixItems",
                // Its branches may overlap once constraints have been left out.
                ("oneOf", _) => "anyOf",
                (keyword, _) => keyword,
            };
            if let Some(simplified) = simplified
                && result.insert(keyword.to_owned(), simplified).is_some()
            {
                self.omit();
            }
        }
        // Without the keyword on the left, the one on the right would apply to more than it did.
        for (sibling, dependent) in [
            ("patternProperties", "additionalProperties"),
            ("properties", "additionalProperties"),
            ("prefixItems", "items"),
        ] {
            if keywords.contains_key(sibling) && !result.contains_key(sibling) {
                result.insert(dependent.to_owned(), Value::Bool(true));
            }
        }
        let result = match keywords.get("$ref").and_then(Value::as_str) {
            Some(reference) => combine(result, self.reference(reference, depth + 1)),
            None => Value::Object(result),
        };
        // OpenAPI's way to allow null.
        match keywords.get("nullable") {
            Some(Value::Bool(true)) => json!({"anyOf": [result, {"type": "null"}]}),
            _ => result,
        }
    }

    fn keyword(&mut self, keyword: &str, value: &'a Value, depth: usize) -> Option<Value> {
        let is_type = |it: &Value| it.as_str().is_some_and(|name| TYPES.contains(&name));
        match (keyword, value) {
            ("description", Value::String(_)) | ("default" | "const", _) => self.copy(value),
            ("type", _) if is_type(value) => Some(value.clone()),
            ("type", Value::Array(types))
                if (1..=16).contains(&types.len()) && types.iter().all(is_type) =>
            {
                let mut names: Vec<_> = types.iter().filter_map(Value::as_str).collect();
                names.sort_unstable();
                names.dedup();
                Some(names.into())
            }
            ("enum", Value::Array(values)) if values.len() <= NODES_MAX => {
                self.nodes += values.len() / 16;
                self.copy(value)
            }
            ("required", Value::Array(names)) if names.len() <= NODES_MAX => {
                self.copy(value)?;
                let mut names: Vec<_> = names.iter().filter_map(Value::as_str).collect();
                names.sort_unstable();
                names.dedup();
                Some(names.into())
            }
            ("minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum", Value::Number(_))
            | ("uniqueItems", Value::Bool(_)) => Some(value.clone()),
            (
                "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties"
                | "maxProperties",
                _,
            ) if value.is_u64() => Some(value.clone()),
            // A floating-point division would reject 0.3 as a multiple of 0.1.
            ("multipleOf", _) if value.as_u64().is_some_and(|it| it > 0) => Some(value.clone()),
            ("pattern", Value::String(pattern)) => match (self.is_pattern_usable)(pattern) {
                true => self.copy(value),
                false => self.omit(),
            },
            ("properties", Value::Object(properties)) if properties.len() <= NODES_MAX => {
                self.text_bytes += properties.keys().map(String::len).sum::<usize>();
                if self.text_bytes > TEXT_BYTES_MAX {
                    return self.omit();
                }
                let simplified = properties
                    .iter()
                    .map(|(name, it)| (name.clone(), self.schema(it, depth)));
                Some(Value::Object(simplified.collect()))
            }
            ("anyOf" | "oneOf" | "allOf" | "prefixItems" | "items", Value::Array(schemas))
                if (1..=NODES_MAX).contains(&schemas.len()) =>
            {
                self.omissions += usize::from(keyword == "oneOf");
                Some(schemas.iter().map(|it| self.schema(it, depth)).collect())
            }
            (
                "items" | "additionalProperties" | "propertyNames",
                Value::Object(_) | Value::Bool(_),
            ) => Some(self.schema(value, depth)),
            // The negation of a more lenient schema would be stricter.
            ("not", _) => {
                let omissions = self.omissions;
                let negated = self.schema(value, depth);
                (self.omissions == omissions).then_some(negated)
            }
            ("$ref" | "$defs" | "definitions" | "$schema" | "title" | "examples", _) => None,
            _ => self.omit(),
        }
    }

    /// Inlines a reference within the schema. A recursive or external one accepts everything.
    fn reference(&mut self, reference: &'a str, depth: usize) -> Value {
        self.nodes += reference.len() / 256;
        let root = self.root;
        let target = reference.strip_prefix('#').and_then(|it| root.pointer(it));
        let Some(target) = target.filter(|_| !self.expanding.contains(&reference)) else {
            return self.omit().unwrap_or(Value::Bool(true));
        };
        self.expanding.push(reference);
        let inlined = self.schema(target, depth);
        self.expanding.pop();
        inlined
    }
}

/// Combines the target of a reference with the keywords beside it.
fn combine(mut siblings: Map<String, Value>, target: Value) -> Value {
    let only_annotates = siblings
        .keys()
        .all(|it| it == "description" || it == "default");
    match target {
        Value::Object(mut target) if only_annotates => {
            target.append(&mut siblings);
            Value::Object(target)
        }
        Value::Bool(true) => Value::Object(siblings),
        target => json!({"allOf": [siblings, target]}),
    }
}
