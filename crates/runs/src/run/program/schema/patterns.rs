//! The JavaScript (ECMA-262) patterns of a schema.
//!
//! Look-around and back-references need a backtracking engine, which a pattern can keep busy for years. So patterns are
//! matched by V8 in a worker of their own, with the time and memory limits of a run. The node only parses them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use common::caller::Owner;
use mcp_client::index::Patterns;
use serde_json::{Map, Value, json};
use supervisor::{Language, NullHost, OomCause, Outcome, RunAction, RunLimits, RunRequest};
use tokio_util::sync::CancellationToken;

use super::walk::{Instance, for_each_subschema};
use crate::run::admission::Admitted;
use crate::run::error::Error;
use crate::run::runs::Inner;

/// Maximum size of the strings of one signal, each counted once for every pattern that can apply to it.
const TEXT_BYTES_MAX: usize = 512 << 10;
/// Bytes charged for each string in addition to its length.
const TEXT_OVERHEAD_BYTES: usize = 4;

/// Script that returns, for each pattern, one digit per string: 1 for a match and 0 otherwise.
const MATCH_CODE: &str = "input.map(({ pattern, flags, texts }) => {
  const expression = new RegExp(pattern, flags);
  return texts.map((text) => Number(expression.test(text))).join('');
})";

/// Returns the flags with which a pattern is valid JavaScript: `u`, as JSON Schema recommends, or none if it needs the
/// legacy syntax, such as `[\w-.]`. Other patterns are left to a linear-time engine in the node, which accepts a few
/// more, such as `(?i)yes`.
fn javascript_flags(pattern: &str) -> Option<&'static str> {
    let parses = |unicode| {
        let flags = regress::Flags {
            unicode,
            no_opt: true,
            ..regress::Flags::default()
        };
        regress::Regex::with_flags(pattern, flags).is_ok()
    };
    // Without `u`, `\p{L}` would stand for the text "p{L}".
    let needs_unicode = pattern.contains(r"\p{") || pattern.contains(r"\P{");
    match parses(true) {
        true => Some("u"),
        false => (!needs_unicode && parses(false)).then_some(""),
    }
}

fn texts<'v>(instances: &[Instance<'v>]) -> BTreeSet<&'v str> {
    instances
        .iter()
        .filter_map(|instance| instance.text())
        .collect()
}

fn property_names<'v>(instances: &[Instance<'v>]) -> BTreeSet<&'v str> {
    let properties = instances.iter().flat_map(|instance| instance.properties());
    properties.map(|(name, _)| name.as_str()).collect()
}

/// For each JavaScript pattern, its flags and the strings to match.
#[derive(Default)]
pub(super) struct Queries(BTreeMap<String, (&'static str, BTreeSet<String>)>);

impl Queries {
    /// Collects the queries needed to validate a value. Fails if their text exceeds `TEXT_BYTES_MAX`.
    pub fn of(schema: &mut Value, value: &Value) -> Result<Self, String> {
        let (mut queries, mut bytes) = (Self::default(), 0);
        let mut add = |pattern: &str, texts: BTreeSet<&str>| {
            let sizes = texts.iter().map(|text| text.len() + TEXT_OVERHEAD_BYTES);
            bytes += sizes.sum::<usize>();
            if bytes <= TEXT_BYTES_MAX
                && !texts.is_empty()
                && let Some(flags) = javascript_flags(pattern)
            {
                let query = queries.0.entry(pattern.to_owned()).or_default();
                query.0 = flags;
                query.1.extend(texts.into_iter().map(str::to_owned));
            }
        };
        let root = [Instance::Value(value)];
        for_each_subschema(schema, &root, &mut |keywords, instances| {
            if let Some(Value::String(pattern)) = keywords.get("pattern") {
                add(pattern, texts(instances));
            }
            if let Some(Value::Object(children)) = keywords.get("patternProperties") {
                for pattern in children.keys() {
                    add(pattern, property_names(instances));
                }
            }
        });
        match bytes <= TEXT_BYTES_MAX {
            true => Ok(queries),
            false => Err(format!(
                "its patterns would have to match {bytes} bytes of text, and the limit is {TEXT_BYTES_MAX}"
            )),
        }
    }
}

/// For each JavaScript pattern, the strings that match it.
#[derive(Default)]
pub(super) struct Matches(BTreeMap<String, BTreeSet<String>>);

/// What [`Matches::substitute`] has done to a schema.
#[derive(Default)]
pub(super) struct Substitutions {
    /// The original of each new pattern.
    pub originals: BTreeMap<String, String>,
    /// The first pattern that no engine accepts.
    pub unusable: Option<String>,
    linear: Patterns,
}

impl Matches {
    /// Replaces each pattern of one subschema with a plain pattern that matches the same instances.
    pub(super) fn substitute(
        &self,
        keywords: &mut Map<String, Value>,
        instances: &[Instance<'_>],
        done: &mut Substitutions,
    ) {
        let mut replace = |pattern: String, candidates: BTreeSet<&str>| {
            let candidates = Vec::from_iter(candidates);
            let matching = match javascript_flags(&pattern) {
                Some(_) => Some(self.matching(&pattern, &candidates)),
                None => done.linear.matching(&pattern, &candidates),
            };
            let Some(matching) = matching else {
                done.unusable.get_or_insert_with(|| pattern.clone());
                return pattern;
            };
            // The empty group makes each pattern unique, as the keys of `patternProperties` have to be.
            let listing = listing(matching, candidates.len());
            let plain = format!("(?P<p{}>){listing}", done.originals.len());
            done.originals.insert(plain.clone(), pattern);
            plain
        };
        if let Some(Value::String(pattern)) = keywords.get_mut("pattern") {
            *pattern = replace(std::mem::take(pattern), texts(instances));
        }
        if let Some(Value::Object(children)) = keywords.get_mut("patternProperties") {
            *children = std::mem::take(children)
                .into_iter()
                .map(|(pattern, child)| (replace(pattern, property_names(instances)), child))
                .collect();
        }
    }

    fn matching<'t>(&self, pattern: &str, candidates: &[&'t str]) -> Vec<&'t str> {
        let matches = self.0.get(pattern);
        let is_match = |text: &&str| matches.is_some_and(|matches| matches.contains(*text));
        candidates.iter().copied().filter(is_match).collect()
    }
}

/// A pattern of literals that, among the candidates, matches only `matching`.
fn listing(matching: Vec<&str>, candidate_count: usize) -> String {
    const EVERYTHING: &str = "";
    const NOTHING: &str = "a^";
    if matching.len() == candidate_count {
        return EVERYTHING.to_owned();
    }
    if matching.is_empty() {
        return NOTHING.to_owned();
    }
    let literals: Vec<_> = matching.into_iter().map(literal).collect();
    format!("^(?:{})$", literals.join("|"))
}

fn literal(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character.is_ascii() && !character.is_ascii_alphanumeric() {
            true => write!(escaped, r"\x{:02x}", u32::from(character))
                .expect("writing to a String cannot fail"),
            false => escaped.push(character),
        }
    }
    escaped
}

/// Matches patterns in a worker, which takes a run slot of `owner`.
pub(in crate::run::program) struct Matcher<'a> {
    pub runs: &'a Inner,
    pub owner: &'a Owner,
    /// A task waits for a run slot even if the queue is full.
    pub is_task: bool,
    pub timeout: Duration,
}

impl Matcher<'_> {
    /// Returns the matches, or why the patterns could not be evaluated. Uses no worker if there are no queries.
    pub(super) async fn run(&self, queries: Queries) -> Result<Result<Matches, String>, Error> {
        if queries.0.is_empty() {
            return Ok(Ok(Matches::default()));
        }
        let _slot = match self.runs.admission.admit(self.owner, self.is_task)? {
            Admitted::Now(slot) => slot,
            Admitted::Queued(queued) => queued.acquire().await,
        };
        let request = self.request(&queries);
        let workers = &self.runs.workers;
        let ended = workers.run(request, &NullHost, CancellationToken::new());
        let unavailable = |reason: String| Error::Unavailable {
            reason: reason.into(),
        };
        let ended = ended
            .await
            .map_err(|error| unavailable(error.to_string()))?;
        let done = match ended.outcome {
            Outcome::Done(done) => done,
            Outcome::TimedOut(_) | Outcome::OutOfMemory(OomCause::Heap | OomCause::Memory) => {
                return Ok(Err(format!(
                    "matching its patterns exceeded the limit of {} ms or of memory; send shorter text or simplify \
                     the patterns",
                    self.timeout.as_millis()
                )));
            }
            Outcome::OutOfMemory(OomCause::System)
            | Outcome::Cancelled
            | Outcome::InterpreterFailed { .. }
            | Outcome::Crashed { .. } => {
                return Err(unavailable(
                    "the worker that matched the patterns of a signal ended early".to_owned(),
                ));
            }
        };
        if let Some(error) = done.error {
            return Ok(Err(format!("a pattern failed: {}", error.message)));
        }
        let digits: Vec<String> = serde_json::from_str(&done.result_json.unwrap_or_default())
            .map_err(|error| unavailable(format!("invalid result of a pattern match: {error}")))?;
        let matches = queries.0.into_iter().zip(digits);
        let matches = matches.map(|((pattern, (_, texts)), digits)| {
            let results = texts.into_iter().zip(digits.bytes());
            let matching = results.filter_map(|(text, digit)| (digit == b'1').then_some(text));
            (pattern, matching.collect())
        });
        Ok(Ok(Matches(matches.collect())))
    }

    fn request(&self, queries: &Queries) -> RunRequest {
        const MIB: u64 = 1 << 20;
        let input = queries.0.iter().map(
            |(pattern, (flags, texts))| json!({"pattern": pattern, "flags": flags, "texts": texts}),
        );
        RunRequest {
            code: MATCH_CODE.to_owned(),
            language: Language::JavaScript,
            input_json: Some(input.collect::<Value>().to_string()),
            limits: RunLimits {
                timeout: self.timeout,
                heap_bytes_max: 64 * MIB,
                array_buffer_bytes_max: MIB,
                memory_bytes_max: 128 * MIB,
                stack_bytes_max: 900 << 10,
                template_bytes: 0,
                result_bytes_max: MIB,
            },
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            files: None,
            program: None,
        }
    }
}
