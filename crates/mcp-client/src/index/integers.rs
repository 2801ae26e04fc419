//! Turns strings of digits back into integers where a schema takes a number and no string. Code receives an integer
//! beyond 2^53 as such a string, and must be able to pass it to the next tool.
//!
//! This reads the original schema, because the simplified one lacks recursive references.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use common::util::json_document::{Document, Node};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::effort::Effort;
use super::pattern::{Caches, Patterns};
use crate::Schema;

/// JavaScript's `Number.MAX_SAFE_INTEGER`.
pub(super) const SAFE_INTEGER_MAX: u64 = (1 << 53) - 1;
const SAFE_DIGITS_MAX: usize = 15;
/// Limits on the work and the stack that a schema can demand. Beyond them, strings stay strings.
const STEPS_MAX: usize = 4_000_000;
const DEPTH_MAX: usize = 600;
/// The results for the parts of a smaller value are forgotten after it, because there may be millions of such values.
const REMEMBERED_BYTES_MIN: usize = 1024;

/// Whether JSON text has enough consecutive digits for [`unquote`] to do any work.
pub(super) fn may_apply(json: &str) -> bool {
    json.as_bytes()
        .split(|byte| !byte.is_ascii_digit())
        .any(|digits| digits.len() > SAFE_DIGITS_MAX)
}

/// Returns the arguments with integers in place of their strings, or `None` if nothing changes.
pub(super) fn unquote(
    schema: &Schema,
    arguments: &Document,
    abandoned: &CancellationToken,
) -> Option<String> {
    arguments.root().descendants().find_map(quoted_integer)?;
    let root = schema.tree();
    let mut matcher = Matcher {
        root: &root,
        large_fits: HashMap::new(),
        small_fits: HashMap::new(),
        patterns: Patterns::default(),
        caches: Caches::default(),
        effort: Effort::new(STEPS_MAX, abandoned),
        is_interrupted: false,
    };
    let mut strings = matcher.fit(&root, arguments.root(), 0).conversions;
    if strings.is_empty() {
        return None;
    }
    strings.sort_unstable_by_key(|string| string.start);
    strings.dedup();
    let text = arguments.root().text();
    let mut json = String::with_capacity(text.len());
    let mut copied = 0;
    for string in strings {
        json.extend([
            &text[copied..string.start],
            &text[string.start + 1..string.end - 1],
        ]);
        copied = string.end;
    }
    Some(json + &text[copied..])
}

/// The contents of a string that spells an integer which JavaScript cannot hold.
fn quoted_integer(node: Node<'_>) -> Option<&str> {
    let literal = node.text().strip_prefix('"')?.strip_suffix('"')?;
    let digits = literal.strip_prefix('-').unwrap_or(literal);
    let is_large = digits.len() > SAFE_DIGITS_MAX
        && !digits.starts_with('0')
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && digits.parse::<u64>().unwrap_or(u64::MAX) > SAFE_INTEGER_MAX;
    is_large.then_some(literal)
}

/// How well a value matches a schema's structure.
#[derive(Clone, Default)]
struct Fit {
    violations: usize,
    /// The positions of the strings that match only as integers.
    conversions: Vec<Range<usize>>,
}

impl Fit {
    fn include(&mut self, other: Self) {
        self.violations = self.violations.saturating_add(other.violations);
        self.conversions.extend(other.conversions);
    }

    /// The branch of a union with the lowest cost applies, so a string stays a string if any valid branch allows it.
    fn cost(&self) -> (usize, usize) {
        (self.violations, self.conversions.len())
    }
}

struct Matcher<'a> {
    root: &'a Value,
    /// Results by reference and position of the value. Recursive unions would otherwise take exponential time.
    large_fits: Fits<'a>,
    small_fits: Fits<'a>,
    patterns: Patterns,
    caches: Caches,
    effort: Effort<'a>,
    is_interrupted: bool,
}

type Fits<'a> = HashMap<(&'a str, usize), Fit>;

fn is_small(node: Node<'_>) -> bool {
    node.range().len() < REMEMBERED_BYTES_MIN
}

impl<'a> Matcher<'a> {
    /// Returns whether the work may continue.
    fn spend(&mut self, steps: usize) -> bool {
        self.is_interrupted |= self.effort.spend(steps).is_err();
        !self.is_interrupted
    }

    fn fits_of(&mut self, node: Node<'_>) -> &mut Fits<'a> {
        match is_small(node) {
            true => &mut self.small_fits,
            false => &mut self.large_fits,
        }
    }

    fn fit(&mut self, schema: &'a Value, node: Node<'_>, depth: usize) -> Fit {
        if !self.spend(1) || depth > DEPTH_MAX {
            return Fit::default();
        }
        let mut fit = self.own_fit(schema, node);
        if let Some(reference) = schema["$ref"].as_str() {
            fit.include(self.reference_fit(reference, node, depth + 1));
        }
        for part in list(&schema["allOf"]) {
            fit.include(self.fit(part, node, depth + 1));
        }
        for keyword in ["anyOf", "oneOf"] {
            let mut best: Option<Fit> = None;
            for branch in list(&schema[keyword]) {
                let branch = self.fit(branch, node, depth + 1);
                if best.as_ref().is_none_or(|best| branch.cost() < best.cost()) {
                    best = Some(branch);
                }
            }
            fit.include(best.unwrap_or_default());
        }
        fit.include(self.children_fit(schema, node, depth + 1));
        fit
    }

    /// Checks the keywords that have no subschemas.
    fn own_fit(&mut self, schema: &Value, node: Node<'_>) -> Fit {
        let mut fit = Fit::default();
        let required = list(&schema["required"]);
        self.spend(
            required.len() + (list(&schema["enum"]).len() + list(&schema["type"]).len()) / 16,
        );
        if node.is_object() {
            let mut missing: HashSet<_> = required.iter().filter_map(Value::as_str).collect();
            for member in node.children().take_while(|_| !required.is_empty()) {
                missing.remove(&*member.key());
            }
            fit.violations = missing.len();
        } else if !node.is_array() {
            self.spend(node.text().len() / 256);
        }
        if !accepts(schema, node.text()) {
            if quoted_integer(node).is_some_and(|literal| accepts(schema, literal)) {
                fit.conversions.push(node.range());
            } else {
                fit.violations += 1;
            }
        }
        fit
    }

    fn reference_fit(&mut self, reference: &'a str, node: Node<'_>, depth: usize) -> Fit {
        let key = (reference, node.range().start);
        self.spend(4 + reference.len() / 64);
        if let Some(known) = self.fits_of(node).get(&key).cloned() {
            self.spend(known.conversions.len());
            return known;
        }
        let root = self.root;
        let Some(target) = reference
            .strip_prefix('#')
            .and_then(|pointer| root.pointer(pointer))
        else {
            return Fit::default();
        };
        // A reference that leads back to itself finds this entry.
        self.fits_of(node).insert(key, Fit::default());
        let fit = self.fit(target, node, depth);
        self.spend(fit.conversions.len());
        self.fits_of(node).insert(key, fit.clone());
        fit
    }

    /// Checks the items or members of a value against the subschemas that apply to them.
    fn children_fit(&mut self, schema: &'a Value, node: Node<'_>, depth: usize) -> Fit {
        let (tuple, rest) = match &schema["items"] {
            Value::Array(tuple) => (tuple.as_slice(), schema.get("additionalItems")),
            _ => (list(&schema["prefixItems"]), schema.get("items")),
        };
        let mut fit = Fit::default();
        for (position, child) in node.children().enumerate() {
            if !self.spend(1 + child.key_text().len() / 256) {
                break;
            }
            let subschema = if node.is_array() {
                tuple.get(position).or(rest)
            } else {
                self.member_schema(schema, &child.key())
            };
            if !is_small(node) && !self.small_fits.is_empty() {
                self.small_fits = HashMap::new();
            }
            if let Some(subschema) = subschema {
                fit.include(self.fit(subschema, child, depth));
            }
        }
        fit
    }

    fn member_schema(&mut self, schema: &'a Value, name: &str) -> Option<&'a Value> {
        if let Some(declared) = schema["properties"].get(name) {
            return Some(declared);
        }
        for (pattern, subschema) in schema["patternProperties"]
            .as_object()
            .into_iter()
            .flatten()
        {
            self.spend(1).then_some(())?;
            let compiled = self.patterns.get(pattern)?;
            if compiled
                .is_match(name, &mut self.caches, &mut self.effort)
                .ok()?
            {
                return Some(subschema);
            }
        }
        schema.get("additionalProperties")
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Whether a schema's `type`, `const` and `enum` allow the value that has this JSON text.
fn accepts(schema: &Value, json: &str) -> bool {
    let types: &[&str] = match json.as_bytes()[0] {
        b'{' => &["object"],
        b'[' => &["array"],
        b'"' => &["string"],
        b't' | b'f' => &["boolean"],
        b'n' if schema["nullable"] == true => return true,
        b'n' => &["null"],
        _ => &["integer", "number"],
    };
    let is_named = |name: &Value| name.as_str().is_some_and(|name| types.contains(&name));
    let has_type = match &schema["type"] {
        Value::Array(names) => names.iter().any(is_named),
        name @ Value::String(_) => is_named(name),
        _ => *schema != false,
    };
    let choices = schema
        .get("const")
        .map_or(list(&schema["enum"]), std::slice::from_ref);
    if !has_type || choices.is_empty() {
        return has_type;
    }
    if json.starts_with(['{', '[']) {
        return choices
            .iter()
            .any(|choice| choice.is_object() || choice.is_array());
    }
    serde_json::from_str::<Value>(json).is_ok_and(|value| choices.contains(&value))
}
