//! Keeps the validator from building millions of errors. It retains one for each part of a value and each subschema that
//! the part fails, but none for a subschema whose verdict is all that matters, such as that of `if`.

use boon::{ErrorKind, ValidationError};
use common::util::shorten::ellipsize_middle;
use serde_json::{Value, json};

use super::REASON_BYTES_MAX;
use super::walk::{Instance, for_each_subschema};

/// Maximum number of pairs of a subschema and a part of the value for which the validator may explain each failure.
const EXPLAINED_CHECKS_MAX: usize = 60_000;

/// If the value could cause too many errors, makes each subschema that applies to many parts report only its verdict.
/// Returns whether it did.
pub(super) fn limit_errors(schema: &mut Value, value: &Value) -> bool {
    let root = [Instance::Value(value)];
    let mut checks = 0;
    let mut is_old_draft = false;
    for_each_subschema(schema, &root, &mut |keywords, instances| {
        // A subschema that is just `false` is not visited.
        let parts: usize = instances.iter().map(|instance| part_count(*instance)).sum();
        let lists = ["allOf", "anyOf", "oneOf"].into_iter();
        let branches = lists.filter_map(|keyword| Some(keywords.get(keyword)?.as_array()?.len()));
        checks += parts + instances.len() * (1 + branches.sum::<usize>());
        let draft = keywords.get("$schema").and_then(Value::as_str);
        is_old_draft |=
            draft.is_some_and(|url| url.contains("draft-04") || url.contains("draft-06"));
    });
    if checks <= EXPLAINED_CHECKS_MAX {
        return false;
    }
    for_each_subschema(schema, &root, &mut |keywords, instances| {
        let descends = [
            "items",
            "prefixItems",
            "contains",
            "additionalProperties",
            "patternProperties",
            "propertyNames",
        ];
        let is_repeated = instances.len() > 1
            || keywords.keys().any(|keyword| {
                descends.contains(&keyword.as_str()) || keyword.starts_with("unevaluated")
            });
        if !is_repeated || instances.is_empty() {
            return;
        }
        let draft = keywords.shift_remove("$schema");
        let original = Value::Object(std::mem::take(keywords));
        keywords.extend(draft.map(|url| ("$schema".to_owned(), url)));
        if is_old_draft {
            keywords.insert("not".to_owned(), json!({"not": original}));
        } else {
            // Unlike `not`, this preserves which parts count as evaluated.
            keywords.insert("if".to_owned(), original);
            keywords.insert("else".to_owned(), false.into());
        }
    });
    true
}

fn part_count(instance: Instance<'_>) -> usize {
    match instance.value() {
        Some(Value::Array(items)) => items.len(),
        Some(Value::Object(fields)) => fields.len(),
        _ => 0,
    }
}

/// Words the first error of a schema that [`limit_errors`] has changed.
pub(super) fn reason(mut error: &ValidationError<'_, '_>) -> String {
    while let Some(cause) = error.causes.first() {
        error = cause;
    }
    let rule = match &error.kind {
        ErrorKind::FalseSchema | ErrorKind::Not => {
            "it does not match the schema; check a smaller value to learn why".to_owned()
        }
        kind => kind.to_string(),
    };
    let text = match error.instance_location.to_string() {
        place if place.is_empty() => rule,
        place => format!("at '{place}': {rule}"),
    };
    ellipsize_middle(text, REASON_BYTES_MAX)
}
