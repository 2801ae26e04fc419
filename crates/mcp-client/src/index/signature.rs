//! Renders a tool as a TypeScript signature, which takes far fewer tokens than its JSON Schema.

use common::util::shorten::ellipsize_bytes;
use serde_json::{Map, Value};

use super::names::is_identifier;
use super::simplify::simplify;
use crate::Tool;

const DESCRIPTION_BYTES_MAX: usize = 1000;
const FIELD_DESCRIPTION_BYTES_MAX: usize = 300;
/// A type that is longer than this is rendered again with fewer levels.
const TYPE_BYTES_MAX: usize = 6000;
const LEVELS: [usize; 4] = [8, 3, 2, 1];
const ENUM_VALUES_MAX: usize = 50;
/// A repeated type that is shorter than this is cheaper, or easier to read, without a name.
const NAMED_TYPE_BYTES_MIN: usize = 80;

/// A tool's signature, with its types apart so that they can be replaced by names.
pub(super) struct Signature {
    /// The comment and the function's name.
    head: String,
    /// The parameter's label and its type.
    parameter: Option<(&'static str, String)>,
    result: String,
}

impl Signature {
    /// Renders the signature with its types spelled out.
    pub fn text(&self) -> String {
        self.text_with(&[])
    }

    /// `names` are pairs of a type and the name that replaces it.
    fn text_with(&self, names: &[(&str, String)]) -> String {
        let shown = |text: &str| {
            let named = names.iter().find(|(named, _)| *named == text);
            named.map_or(text, |(_, name)| name.as_str()).to_owned()
        };
        let parameter = self.parameter.as_ref();
        let parameter = parameter.map(|(label, text)| format!("{label}: {}", shown(text)));
        format!(
            "{}({}): Promise<{}>",
            self.head,
            parameter.unwrap_or_default(),
            shown(&self.result)
        )
    }

    /// Each type, with the prefix of the name that it would get.
    fn types(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let parameter = self.parameter.iter();
        let parameter = parameter.map(|(_, text)| ("Args", text.as_str()));
        parameter.chain([("Result", self.result.as_str())])
    }
}

/// Renders signatures as paragraphs. A long type that several of them share is declared once, before them.
pub(super) fn listing(signatures: &[Signature]) -> String {
    let types: Vec<_> = signatures.iter().flat_map(Signature::types).collect();
    let mut names: Vec<(&str, String)> = Vec::new();
    for &(prefix, text) in &types {
        if text.len() >= NAMED_TYPE_BYTES_MIN
            && names.iter().all(|(named, _)| *named != text)
            && types.iter().filter(|(_, other)| *other == text).count() > 1
        {
            names.push((text, format!("{prefix}{}", names.len() + 1)));
        }
    }
    let declarations = names
        .iter()
        .map(|(text, name)| format!("type {name} = {text}"));
    let functions = signatures
        .iter()
        .map(|signature| signature.text_with(&names));
    let paragraphs: Vec<_> = declarations.chain(functions).collect();
    paragraphs.join("\n\n")
}

/// Builds the signature of the function that code reaches through `expression`.
pub(super) fn of_tool(expression: &str, tool: &Tool, fills_defaults: bool) -> Signature {
    let mut head = match comment(&tool.description, DESCRIPTION_BYTES_MAX) {
        Some(comment) => format!("{comment}\n"),
        None => String::new(),
    };
    let mut input = simplify(&tool.input_schema.tree(), &mut |_| false).schema;
    if fills_defaults {
        super::defaults::make_optional(&mut input);
    }
    let has_fields = input["properties"]
        .as_object()
        .is_some_and(|it| !it.is_empty());
    let is_composed = input.get("anyOf").or(input.get("allOf")).is_some();
    let is_required = is_composed
        || input["required"]
            .as_array()
            .is_some_and(|it| !it.is_empty());
    let takes_others = input
        .get("additionalProperties")
        .is_some_and(|it| *it != false);
    let parameter = match (has_fields || takes_others, is_required) {
        (_, true) => Some(("args", bounded_type(&input))),
        (true, false) => Some(("args?", bounded_type(&input))),
        (false, false) => None,
    };
    let result = match &tool.output_schema {
        Some(schema) => bounded_type(&simplify(&schema.tree(), &mut |_| false).schema),
        None => "unknown".to_owned(),
    };
    head.push_str(&ellipsize_bytes(expression, 600));
    Signature {
        head,
        parameter,
        result,
    }
}

/// A comment on one line. The text cannot end the comment.
fn comment(text: &str, bytes_max: usize) -> Option<String> {
    let text = ellipsize_bytes(text.trim(), bytes_max);
    let words: Vec<_> = text.split_whitespace().collect();
    (!words.is_empty()).then(|| format!("/** {} */", words.join(" ").replace("*/", "*\\/")))
}

fn bounded_type(schema: &Value) -> String {
    let mut rendered = LEVELS.into_iter().map(|levels| type_of(schema, levels, 0));
    rendered
        .find(|it| it.len() <= TYPE_BYTES_MAX)
        .unwrap_or_else(|| {
            let names = schema["properties"]
                .as_object()
                .into_iter()
                .flat_map(Map::keys);
            let names = names.map(String::as_str).collect::<Vec<_>>().join(", ");
            format!(
                "{} object",
                comment(&names, TYPE_BYTES_MAX).unwrap_or_default()
            )
        })
}

/// `levels` is how many levels of objects are spelled out, and `indent` how many enclose this type.
fn type_of(schema: &Value, levels: usize, indent: usize) -> String {
    alternatives(schema, levels, indent).join(" | ")
}

/// The members of the union that a schema describes.
fn alternatives(schema: &Value, levels: usize, indent: usize) -> Vec<String> {
    let literal = |value: &Value| value.to_string();
    let has_shape = schema.get("properties").or(schema.get("items")).is_some();
    let mut members = match (&schema["enum"], &schema["anyOf"], &schema["allOf"]) {
        _ if *schema == false => Vec::new(),
        _ if schema.get("const").is_some() => vec![literal(&schema["const"])],
        (Value::Array(values), ..) if values.len() <= ENUM_VALUES_MAX => {
            values.iter().map(literal).collect()
        }
        (_, Value::Array(branches), _) if !has_shape => branches
            .iter()
            .flat_map(|it| alternatives(it, levels, indent))
            .collect(),
        (.., Value::Array(parts)) if !has_shape => {
            let parts = parts.iter().map(|it| operand(it, levels, indent));
            let parts: Vec<_> = parts.filter(|it| it != "unknown").collect();
            vec![if parts.is_empty() {
                "unknown".to_owned()
            } else {
                parts.join(" & ")
            }]
        }
        _ => type_names(schema)
            .into_iter()
            .map(|name| named_type(name, schema, levels, indent))
            .collect(),
    };
    members.dedup();
    if members.is_empty() {
        members.push("never".to_owned());
    }
    members
}

/// A type that can be followed by `[]` or `&`.
fn operand(schema: &Value, levels: usize, indent: usize) -> String {
    let members = alternatives(schema, levels, indent);
    match members.len() > 1 || members[0].contains(" & ") {
        true => format!("({})", members.join(" | ")),
        false => members.concat(),
    }
}

fn type_names(schema: &Value) -> Vec<&str> {
    match &schema["type"] {
        Value::String(name) => vec![name],
        Value::Array(names) => {
            let mut names: Vec<_> = names.iter().filter_map(Value::as_str).collect();
            names.sort_by_key(|name| *name == "null");
            names
        }
        _ if schema.get("properties").is_some() => vec!["object"],
        _ if schema.get("items").is_some() => vec!["array"],
        _ => vec!["unknown"],
    }
}

fn named_type(name: &str, schema: &Value, levels: usize, indent: usize) -> String {
    match (name, schema["prefixItems"].as_array()) {
        ("integer", _) => "number".to_owned(),
        ("array", Some(items)) => {
            let items: Vec<_> = items.iter().map(|it| type_of(it, levels, indent)).collect();
            format!("[{}]", items.join(", "))
        }
        ("array", None) => format!("{}[]", operand(&schema["items"], levels, indent)),
        ("object", _) if levels > 0 => object_type(schema, levels - 1, indent),
        _ => name.to_owned(),
    }
}

fn object_type(schema: &Value, levels: usize, indent: usize) -> String {
    let Some(properties) = schema["properties"].as_object().filter(|it| !it.is_empty()) else {
        let values = schema
            .get("additionalProperties")
            .filter(|it| it.is_object());
        return format!(
            "Record<string, {}>",
            type_of(values.unwrap_or(&Value::Null), levels, indent)
        );
    };
    let required = schema["required"].as_array().map_or(&[][..], Vec::as_slice);
    let field = |(name, schema): (&String, &Value)| {
        let mark = if required.iter().any(|it| it == name) {
            ""
        } else {
            "?"
        };
        let name = match is_identifier(name) {
            true => name.clone(),
            false => Value::from(name.as_str()).to_string(),
        };
        (
            field_comment(schema),
            format!("{name}{mark}: {}", type_of(schema, levels, indent + 1)),
        )
    };
    let fields: Vec<_> = properties.iter().map(field).collect();
    if fields
        .iter()
        .all(|(comment, text)| comment.is_none() && !text.contains('\n'))
    {
        let fields: Vec<_> = fields.into_iter().map(|(_, text)| text).collect();
        return format!("{{ {} }}", fields.join("; "));
    }
    let margin = "  ".repeat(indent);
    let lines = fields.into_iter().map(|(comment, text)| match comment {
        Some(comment) => format!("{margin}  {comment}\n{margin}  {text};\n"),
        None => format!("{margin}  {text};\n"),
    });
    format!("{{\n{}{margin}}}", lines.collect::<String>())
}

fn field_comment(schema: &Value) -> Option<String> {
    let description = schema["description"].as_str().unwrap_or_default();
    let mut text = ellipsize_bytes(description, FIELD_DESCRIPTION_BYTES_MAX);
    if let Some(default) = schema.get("default").filter(|it| !it.is_null()) {
        text.push_str(&format!(
            " @default {}",
            ellipsize_bytes(&default.to_string(), 60)
        ));
    }
    comment(&text, usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listing_declares_a_repeated_type_once() {
        let long = format!("{{ {} }}", "field: string; ".repeat(10));
        let signature = |head: &str, result: &str| Signature {
            head: head.to_owned(),
            parameter: Some(("args", "{ id: number }".to_owned())),
            result: result.to_owned(),
        };
        let signatures = [signature("a", &long), signature("b", &long)];
        assert_eq!(
            listing(&signatures),
            format!(
                "type Result1 = {long}\n\na(args: {{ id: number }}): Promise<Result1>\n\n\
                 b(args: {{ id: number }}): Promise<Result1>"
            )
        );
        assert_eq!(listing(&signatures[..1]), signatures[0].text());
        assert!(signatures[0].text().contains(&long));
    }
}
