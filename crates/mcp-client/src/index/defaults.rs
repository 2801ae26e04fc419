//! Makes fields with a default optional. Schema generators often list them as required, although the server fills them in.

use std::collections::BTreeSet;

use serde_json::Value;

/// Removes the fields that have a default from each `required` list of a simplified schema.
pub(super) fn make_optional(schema: &mut Value) {
    relax(schema, &BTreeSet::new());
}

/// `inherited` has the fields to which an enclosing schema of the same object gives a default.
fn relax(schema: &mut Value, inherited: &BTreeSet<String>) {
    let mut optional = inherited.clone();
    collect_defaults(schema, &mut optional);
    // A schema under `not` stays as it is, because relaxing it would reject more.
    for (keyword, value) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("required", Value::Array(names)) => {
                names.retain(|name| name.as_str().is_none_or(|name| !optional.contains(name)))
            }
            ("anyOf" | "allOf", Value::Array(branches)) => branches
                .iter_mut()
                .for_each(|branch| relax(branch, &optional)),
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(make_optional),
            ("prefixItems", Value::Array(items)) => items.iter_mut().for_each(make_optional),
            ("items" | "additionalProperties", inner) => make_optional(inner),
            _ => {}
        }
    }
}

fn collect_defaults(schema: &Value, names: &mut BTreeSet<String>) {
    let fields = schema["properties"].as_object().into_iter().flatten();
    names.extend(
        fields
            .filter(|(_, field)| has_default(field))
            .map(|(name, _)| name.clone()),
    );
    for part in branches(schema, "allOf") {
        collect_defaults(part, names);
    }
}

fn has_default(schema: &Value) -> bool {
    schema.get("default").is_some()
        || branches(schema, "anyOf")
            .chain(branches(schema, "allOf"))
            .any(has_default)
}

fn branches<'a>(schema: &'a Value, keyword: &str) -> std::slice::Iter<'a, Value> {
    schema[keyword]
        .as_array()
        .map_or(&[][..], Vec::as_slice)
        .iter()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::tool;

    #[test]
    fn a_required_field_with_a_default_may_be_omitted() {
        let object =
            |field| json!({"type": "object", "properties": {"a": field}, "required": ["a"]});
        let plain = object(json!({"type": "string", "default": "x"}));
        for (mut schema, arguments, is_valid) in [
            (plain.clone(), json!({}), true),
            (plain.clone(), json!({"a": 1}), false),
            (object(json!({"type": "string"})), json!({}), false),
            (object(json!({"default": null})), json!({}), true),
            (
                object(json!({"default": 1, "nullable": true})),
                json!({}),
                true,
            ),
            (object(json!({"$ref": "#/$defs/scale"})), json!({}), true),
            (object(plain.clone()), json!({"a": {}}), true),
            (object(plain.clone()), json!({}), false),
            (object(json!({"items": plain})), json!({"a": [{}]}), true),
            (
                json!({"oneOf": [plain, {"required": ["b"]}]}),
                json!({}),
                true,
            ),
            (
                json!({"allOf": [plain, {"required": ["a"]}]}),
                json!({}),
                true,
            ),
            (json!({"not": plain}), json!({}), true),
        ] {
            schema["$defs"] = json!({"scale": {"default": "css"}});
            let outcome = tool(schema.clone()).validate(&arguments);
            assert_eq!(
                outcome.is_ok(),
                is_valid,
                "{schema} {arguments}: {outcome:?}"
            );
        }
    }
}
