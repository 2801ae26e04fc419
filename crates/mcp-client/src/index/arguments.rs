//! Validates the arguments of a call, and names the nearest valid field for a wrong one.

use boon::{Compiler, ErrorKind, SchemaIndex, Schemas, SchemeUrlLoader};
use common::util::shorten::ellipsize_bytes;
use serde_json::{Map, Value, json};

use super::integers::SAFE_INTEGER_MAX;
use super::names;
use super::simplify::simplify;

const SCHEMA_URL: &str = "urn:tool";
const REASONS_MAX: usize = 6;
const REASON_BYTES_MAX: usize = 300;
/// Maximum number of unknown fields that are compared with the declared ones.
const UNKNOWN_FIELDS_MAX: usize = 8;
/// Schema nodes times argument bytes that take well below a millisecond.
const QUICK_WORK_MAX: usize = 1 << 18;

/// The compiled input schema of a tool.
pub(super) struct ArgumentValidator {
    schema: Value,
    nodes: usize,
    /// `None` if the schema is invalid. The server then checks the arguments alone.
    compiled: Option<(Schemas, SchemaIndex)>,
}

/// A field that the schema does not declare.
struct UnknownField<'a> {
    written: &'a str,
    /// The most similar declared field that the arguments lack.
    nearest: &'a str,
    is_top_level: bool,
}

pub(super) fn compile(schema: Value) -> Option<(Schemas, SchemaIndex)> {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    // This loader supports no URL scheme, so a schema cannot make the node read a file.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    compiler.add_resource(SCHEMA_URL, schema).ok()?;
    let index = compiler.compile(SCHEMA_URL, &mut schemas).ok()?;
    Some((schemas, index))
}

/// The validator's engine takes linear time, and so has no look-around and no back-references.
fn is_linear_pattern(pattern: &str) -> bool {
    compile(json!({"pattern": pattern})).is_some()
}

impl ArgumentValidator {
    pub fn new(input_schema: &Map<String, Value>, fills_defaults: bool) -> Self {
        let mut simplified = simplify(input_schema, is_linear_pattern);
        if fills_defaults {
            super::defaults::make_optional(&mut simplified.schema);
        }
        Self {
            compiled: compile(simplified.schema.clone()),
            schema: simplified.schema,
            nodes: simplified.nodes,
        }
    }

    pub fn is_quick(&self, bytes: usize) -> bool {
        self.nodes.saturating_mul(bytes) <= QUICK_WORK_MAX
    }

    pub fn validate(&self, arguments: &Value) -> Result<(), String> {
        self.check_fields(arguments, self.violations(arguments))
    }

    pub fn check_spelling(&self, arguments: &Value) -> Result<(), String> {
        self.check_fields(arguments, Vec::new())
    }

    /// Fails with the unknown fields and the given violations of the schema, if there are any.
    fn check_fields(&self, arguments: &Value, mut reasons: Vec<String>) -> Result<(), String> {
        if !arguments.is_object() {
            return Err("pass one object with named fields".to_owned());
        }
        let (mut unknown, mut comparisons_left) = (Vec::new(), UNKNOWN_FIELDS_MAX);
        find_unknown_fields(
            &self.schema,
            arguments,
            0,
            &mut comparisons_left,
            &mut unknown,
        );
        if reasons.is_empty() {
            // Most schemas do not forbid unknown fields, and their servers would silently ignore a misspelled option.
            unknown.retain(|it| it.is_top_level && names::is_misspelling(it.written, it.nearest));
        }
        let suggestions = unknown.iter().map(|it| {
            let (written, nearest) = (
                ellipsize_bytes(it.written, 64),
                ellipsize_bytes(it.nearest, 128),
            );
            format!("there is no field '{written}' (did you mean '{nearest}'?)")
        });
        reasons.splice(0..0, suggestions);
        match reasons.is_empty() {
            true => Ok(()),
            false => Err(reasons.join("; ")),
        }
    }

    fn violations(&self, arguments: &Value) -> Vec<String> {
        let Some((schemas, index)) = &self.compiled else {
            return Vec::new();
        };
        let Err(error) = schemas.validate(arguments, *index) else {
            return Vec::new();
        };
        let mut reasons = Vec::new();
        if !(depends_on_last_digits(&error) && has_large_number(arguments)) {
            collect_reasons(&error, &mut reasons);
        }
        reasons
    }
}

/// The validator compares doubles, so it may report these violations for a valid large integer. The server decides.
fn depends_on_last_digits(error: &boon::ValidationError<'_, '_>) -> bool {
    matches!(
        error.kind,
        ErrorKind::ExclusiveMinimum { .. }
            | ErrorKind::ExclusiveMaximum { .. }
            | ErrorKind::MultipleOf { .. }
            | ErrorKind::UniqueItems { .. }
            | ErrorKind::Not
    ) || error.causes.iter().any(depends_on_last_digits)
}

fn has_large_number(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_large_number),
        Value::Object(fields) => fields.values().any(has_large_number),
        _ => value
            .as_f64()
            .is_some_and(|number| number.abs() > SAFE_INTEGER_MAX as f64),
    }
}

/// Collects the first leaves of a validation error. The inner nodes only say that something below them failed.
fn collect_reasons(error: &boon::ValidationError<'_, '_>, reasons: &mut Vec<String>) {
    if error.causes.is_empty() {
        let rule = ellipsize_bytes(&error.kind.to_string(), REASON_BYTES_MAX);
        reasons.push(match error.instance_location.to_string() {
            place if place.is_empty() => rule,
            place => format!("at '{}': {rule}", ellipsize_bytes(&place, REASON_BYTES_MAX)),
        });
    }
    for cause in &error.causes {
        if reasons.len() < REASONS_MAX {
            collect_reasons(cause, reasons);
        }
    }
}

fn find_unknown_fields<'a>(
    schema: &'a Value,
    value: &'a Value,
    depth: usize,
    comparisons_left: &mut usize,
    found: &mut Vec<UnknownField<'a>>,
) {
    if *comparisons_left == 0 {
        return;
    }
    let branches = ["anyOf", "allOf"]
        .into_iter()
        .filter_map(|it| schema[it].as_array());
    for branch in branches.flatten() {
        find_unknown_fields(branch, value, depth + 1, comparisons_left, found);
    }
    if let (Value::Array(items), Some(schema)) = (value, schema.get("items")) {
        for item in items {
            find_unknown_fields(schema, item, depth + 1, comparisons_left, found);
        }
    }
    let (Value::Object(fields), Some(declared)) = (value, schema["properties"].as_object()) else {
        return;
    };
    let expects_others = schema
        .get("additionalProperties")
        .is_some_and(|it| *it != false);
    for (name, value) in fields {
        if let Some(schema) = declared.get(name) {
            find_unknown_fields(schema, value, depth + 1, comparisons_left, found);
        } else if !expects_others && *comparisons_left > 0 {
            *comparisons_left -= 1;
            let absent = declared.keys().filter(|it| !fields.contains_key(*it));
            let nearest = names::nearest(name, absent, |it| it.as_str());
            let is_new = found.iter().all(|it| it.written != name);
            found.extend(nearest.filter(|_| is_new).map(|nearest| UnknownField {
                written: name,
                nearest,
                is_top_level: depth == 0,
            }));
        }
    }
}
