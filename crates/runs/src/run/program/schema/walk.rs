//! Pairs each subschema with the parts of a value to which it can apply. Schemas have no references, so this is a walk
//! over two trees.

use serde_json::{Map, Value};

/// Something that a subschema can apply to.
#[derive(Clone, Copy)]
pub(super) enum Instance<'v> {
    Value(&'v Value),
    PropertyName(&'v str),
}

impl<'v> Instance<'v> {
    pub fn value(self) -> Option<&'v Value> {
        match self {
            Self::Value(value) => Some(value),
            Self::PropertyName(_) => None,
        }
    }

    pub fn text(self) -> Option<&'v str> {
        match self {
            Self::Value(value) => value.as_str(),
            Self::PropertyName(name) => Some(name),
        }
    }

    pub fn properties(self) -> impl Iterator<Item = (&'v String, &'v Value)> {
        self.value()
            .and_then(Value::as_object)
            .into_iter()
            .flatten()
    }
}

/// Calls `call_context` with the keywords of each subschema, children first, and with at least all the instances that a
/// validator applies the subschema to.
pub(super) fn for_each_subschema<'v>(
    schema: &mut Value,
    instances: &[Instance<'v>],
    call_context: &mut impl FnMut(&mut Map<String, Value>, &[Instance<'v>]),
) {
    let Value::Object(keywords) = schema else {
        return;
    };
    let declared = keywords.get("properties").and_then(Value::as_object);
    let declared: Vec<String> = declared.into_iter().flat_map(Map::keys).cloned().collect();
    let properties = || instances.iter().flat_map(|instance| instance.properties());
    let values_where = |is_included: &dyn Fn(&String) -> bool| -> Vec<_> {
        let included = properties().filter(|(name, _)| is_included(name));
        included.map(|(_, value)| Instance::Value(value)).collect()
    };
    let arrays = || {
        instances
            .iter()
            .filter_map(|instance| instance.value()?.as_array())
    };
    for (keyword, child) in keywords.iter_mut() {
        let mut descend = |child: &mut Value, instances: &[Instance<'v>]| {
            for_each_subschema(child, instances, call_context);
        };
        match (keyword.as_str(), child) {
            ("not" | "if" | "then" | "else", child) => descend(child, instances),
            ("allOf" | "anyOf" | "oneOf", Value::Array(children)) => {
                children
                    .iter_mut()
                    .for_each(|child| descend(child, instances));
            }
            ("dependentSchemas" | "dependencies", Value::Object(children)) => {
                children
                    .values_mut()
                    .for_each(|child| descend(child, instances));
            }
            ("properties", Value::Object(children)) => {
                for (name, child) in children {
                    descend(child, &values_where(&|key| key == name));
                }
            }
            ("patternProperties", Value::Object(children)) => {
                let values = values_where(&|_| true);
                children
                    .values_mut()
                    .for_each(|child| descend(child, &values));
            }
            ("additionalProperties" | "unevaluatedProperties", child) => {
                descend(child, &values_where(&|key| !declared.contains(key)));
            }
            ("propertyNames", child) => {
                let names = properties().map(|(name, _)| Instance::PropertyName(name));
                descend(child, &names.collect::<Vec<_>>());
            }
            ("prefixItems" | "items", Value::Array(children)) => {
                for (index, child) in children.iter_mut().enumerate() {
                    let items = arrays().filter_map(|array| array.get(index));
                    descend(child, &items.map(Instance::Value).collect::<Vec<_>>());
                }
            }
            ("items" | "additionalItems" | "unevaluatedItems" | "contains", child) => {
                let items = arrays().flatten().map(Instance::Value);
                descend(child, &items.collect::<Vec<_>>());
            }
            // These apply to nothing, but the validator checks their syntax.
            ("contentSchema", child) => descend(child, &[]),
            ("$defs" | "definitions", Value::Object(children)) => {
                children.values_mut().for_each(|child| descend(child, &[]));
            }
            _ => {}
        }
    }
    call_context(keywords, instances);
}
