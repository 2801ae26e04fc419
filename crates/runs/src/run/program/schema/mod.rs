//! Checks a signal against its JSON Schema.
//!
//! The validator, `boon`, has neither JavaScript's patterns nor a decimal `multipleOf`. So these keywords are evaluated
//! first, for the parts of the value to which they can apply (`walk`), and the validator gets a schema that is
//! specialized for this one value: a pattern becomes the list of the strings that matched (`patterns`), and `multipleOf`
//! also accepts the numbers that only fail by a rounding error (`decimal`).

mod decimal;
mod patterns;
mod summary;
#[cfg(test)]
mod tests;
mod walk;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::erased::spawn_blocking;
use boon::{
    CompileError, Compiler, ErrorKind, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError,
};
use common::caller::Owner;
use common::util::bounded::Extent;
use common::util::shorten;
use serde_json::{Map, Value, json};

pub(super) use self::patterns::Matcher;
use self::patterns::{Matches, Queries, Substitutions};
use self::walk::{Instance, for_each_subschema};
use crate::run::error::Error;
use crate::run::runs::Runs;

const SCHEMA_URL: &str = "urn:signal";
/// Maximum time for the patterns of a signal that is being sent.
const MATCH_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of comparisons that the `multipleOf` keywords of a schema add to a validation.
const COMPARISONS_MAX: usize = 64 << 20;
const REASON_BYTES_MAX: usize = 1024;
/// The validator recurses several times for each level of a schema. A deeper one could overflow a usual stack.
const SHALLOW_LEVELS_MAX: usize = 16;
const DEEP_STACK_BYTES: usize = 64 << 20;

impl Runs {
    /// Returns why a signal sent by `owner` does not match a schema, or `None` if it matches.
    ///
    /// # Errors
    /// Fails if no worker is available to evaluate the schema's patterns.
    pub async fn signal_mismatch(
        &self,
        owner: &Owner,
        schema: &str,
        value: &Value,
    ) -> Result<Option<String>, Error> {
        let matcher = Matcher {
            runs: &self.inner,
            owner,
            is_task: false,
            timeout: MATCH_TIMEOUT,
        };
        mismatch(&matcher, schema, value).await
    }
}

/// Checks that a schema is usable. An empty string means no schema.
pub(super) fn check(schema: &str) -> Result<(), String> {
    if !schema.is_empty() {
        let mut schema = parse(schema)?;
        specialize(&mut schema, &[], &Matches::default())?;
        with_enough_stack(schema, |schema| compile(schema).map(drop))?;
    }
    Ok(())
}

/// Returns why a value does not match a schema, or `None` if it matches.
pub(super) async fn mismatch(
    matcher: &Matcher<'_>,
    schema: &str,
    value: &Value,
) -> Result<Option<String>, Error> {
    if schema.is_empty() {
        return Ok(None);
    }
    let (schema, value) = (schema.to_owned(), Arc::new(value.clone()));
    let instance = Arc::clone(&value);
    let planned = blocking(move || {
        let mut schema = parse(&schema)?;
        Queries::of(&mut schema, &instance).map(|queries| (schema, queries))
    });
    let (schema, queries) = match planned.await? {
        Ok(planned) => planned,
        Err(reason) => return Ok(Some(reason)),
    };
    match Box::pin(matcher.run(queries)).await? {
        Ok(matches) => blocking(move || validate(schema, &value, &matches).err()).await,
        Err(reason) => Ok(Some(reason)),
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let done = spawn_blocking(work).await;
    done.map_err(|error| Error::Unavailable {
        reason: format!("the signal could not be checked against its schema: {error}").into(),
    })
}

fn parse(schema: &str) -> Result<Value, String> {
    // Validation runs in the node, and references would let a short schema take arbitrarily long.
    if [r#""$ref":"#, r#""$dynamicRef":"#, r#""$recursiveRef":"#]
        .iter()
        .any(|word| schema.contains(word))
    {
        return Err("a schema must not contain references: inline them".to_owned());
    }
    serde_json::from_str(schema).map_err(|error| error.to_string())
}

fn compile(schema: Value) -> Result<(Schemas, SchemaIndex), String> {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    // The loader supports no URL scheme, so `$schema` cannot be used to read a file.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    let invalid =
        |error: CompileError| format!("the schema is invalid: {}", reasons(&format!("{error:#}")));
    compiler.add_resource(SCHEMA_URL, schema).map_err(invalid)?;
    let index = compiler
        .compile(SCHEMA_URL, &mut schemas)
        .map_err(invalid)?;
    Ok((schemas, index))
}

fn validate(mut schema: Value, value: &Value, matches: &Matches) -> Result<(), String> {
    let originals = specialize(&mut schema, &[Instance::Value(value)], matches)?;
    let is_summarized = summary::limit_errors(&mut schema, value);
    with_enough_stack(schema, |schema| {
        let (schemas, index) = compile(schema)?;
        schemas.validate(value, index).map_err(|mut error| {
            restore(&mut error, &originals);
            match is_summarized {
                true => summary::reason(&error),
                false => reasons(&error.to_string()),
            }
        })
    })
}

fn with_enough_stack(
    schema: Value,
    work: impl FnOnce(Value) -> Result<(), String> + Send,
) -> Result<(), String> {
    if Extent::of(schema.to_string().as_bytes()).depth <= SHALLOW_LEVELS_MAX {
        return work(schema);
    }
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(DEEP_STACK_BYTES);
        let started = thread.spawn_scoped(scope, || work(schema));
        let started =
            started.map_err(|error| format!("the schema could not be checked: {error}"))?;
        started
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Rewrites `pattern`, `patternProperties` and `multipleOf` for a value. Returns the original of each new pattern.
fn specialize(
    schema: &mut Value,
    value: &[Instance<'_>],
    matches: &Matches,
) -> Result<BTreeMap<String, String>, String> {
    let (mut substitutions, mut comparisons) = (Substitutions::default(), 0);
    for_each_subschema(schema, value, &mut |keywords, instances| {
        matches.substitute(keywords, instances, &mut substitutions);
        comparisons += accept_decimal_multiples(keywords, instances) * instances.len();
    });
    if let Some(pattern) = substitutions.unusable {
        let pattern = shorten::ellipsize_bytes(&pattern, 200);
        return Err(format!(
            "the schema is invalid: the pattern {pattern:?} is not a valid JavaScript regular expression"
        ));
    }
    match comparisons <= COMPARISONS_MAX {
        true => Ok(substitutions.originals),
        false => Err("it has too many numbers to check against `multipleOf`".to_owned()),
    }
}

/// Lets `multipleOf` accept the multiples that a floating-point division misses. Returns how many there are.
fn accept_decimal_multiples(
    keywords: &mut Map<String, Value>,
    instances: &[Instance<'_>],
) -> usize {
    let Some(Value::Number(divisor)) = keywords.get("multipleOf") else {
        return 0;
    };
    let numbers = instances
        .iter()
        .filter_map(|instance| instance.value()?.as_number());
    let missed: Vec<_> = numbers
        .filter(|number| decimal::is_missed_multiple(number, divisor))
        .collect();
    // Older drafts reject an `enum` with duplicates.
    let missed: BTreeMap<_, _> = missed
        .into_iter()
        .map(|number| (number.to_string(), number))
        .collect();
    if missed.is_empty() {
        return 0;
    }
    let listed: Vec<_> = missed.values().collect();
    let either = json!({"anyOf": [{"multipleOf": divisor}, {"enum": listed}]});
    keywords.remove("multipleOf");
    if let Value::Array(all) = keywords.entry("allOf").or_insert_with(|| json!([])) {
        all.push(either);
    }
    missed.len()
}

/// Rewrites a validation error to refer to the original schema instead of the specialized one.
fn restore<'s>(error: &mut ValidationError<'s, '_>, originals: &'s BTreeMap<String, String>) {
    for cause in &mut error.causes {
        restore(cause, originals);
    }
    match (&mut error.kind, &error.causes[..]) {
        (ErrorKind::Pattern { want, .. }, _) => {
            if let Some(original) = originals.get(*want) {
                *want = original;
            }
        }
        (ErrorKind::AnyOf, [first, second])
            if matches!(first.kind, ErrorKind::MultipleOf { .. })
                && matches!(second.kind, ErrorKind::Enum { .. }) =>
        {
            *error = error.causes.swap_remove(0);
        }
        _ => {}
    }
}

/// Joins the first reasons of a validation report into one line, without the report's headline.
fn reasons(report: &str) -> String {
    let lines = report
        .lines()
        .skip(usize::from(report.contains('\n')))
        .take(5);
    let lines = lines.map(|line| line.trim_start_matches([' ', '-']).replace("at '': ", ""));
    let text = lines.collect::<Vec<_>>().join("; ");
    // Cut out the middle, because a reason starts with the value and ends with the rule.
    shorten::ellipsize_middle(text, REASON_BYTES_MAX)
}
