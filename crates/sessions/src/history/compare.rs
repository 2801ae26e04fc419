//! Compares the global variables of two heaps.

use std::collections::{BTreeMap, BTreeSet};

use base::erased::boxed;
use base::names::Name;
use common::caller::{Caller, Owner};
use common::util::hex;
use worker_protocol::{Done, Global, Language};

use super::Point;
use super::inspector::Inspector;
use crate::{Error, HeapId, Inner, Sessions};
use supervisor::{Outcome, RunAction, RunLimits, RunRequest};

/// Maximum number of concurrent comparisons. Each restores two processes in addition to those of admitted runs.
pub(crate) const COMPARISONS_MAX: usize = 1;

/// Bytes of text that an excerpt shows before the first difference, and from there on.
const EXCERPT_BEFORE_BYTES: usize = 60;
const EXCERPT_AFTER_BYTES: usize = 140;

/// Workers up to 0.7.0 list this many globals of each kind, and do not say that there are more.
const OLD_LIST_MAX: usize = 10_000;
/// A printed string that is shorter than this is complete.
const WHOLE_STRING_BYTES_MAX: u64 = 4096;
/// Bounds a worker's reasons and warnings.
const NOTE_BYTES_MAX: usize = 100;
const WARNINGS_MAX: usize = 4;

/// A global whose value differs between two heaps, or that exists in only one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The global's name.
    pub name: String,
    /// The value in the first heap.
    pub before: Option<ValuePreview>,
    /// The value in the second heap.
    pub after: Option<ValuePreview>,
    /// The place where the values first differ, if it is beyond their previews.
    pub excerpt: Option<Excerpt>,
    /// The values differ only in a part that is not printed.
    pub is_hidden: bool,
}

/// A global that is equal in both heaps as far as it could be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartlyCompared {
    /// The global's name.
    pub name: String,
    /// Why the rest could not be compared.
    pub reason: String,
}

/// The globals of one heap.
#[derive(Default)]
pub(super) struct Globals {
    pub by_name: BTreeMap<String, Global>,
    /// Why some are missing.
    warnings: Vec<String>,
}

/// The text around the first difference between two formatted values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt {
    /// The byte offset of the excerpt in both formatted values.
    pub offset: usize,
    /// The text in the first heap.
    pub before: String,
    /// The text in the second heap.
    pub after: String,
}

/// A preview of a value, formatted as the console would print it. A function is shown as its source text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValuePreview {
    /// The start of the formatted value.
    pub text: String,
    /// The length of the full formatted value, in bytes.
    pub bytes: u64,
}

/// The result of comparing two heaps.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// The differences, ordered by name.
    pub differences: Vec<Difference>,
    /// The other globals that may differ, ordered by name.
    pub partly_compared: Vec<PartlyCompared>,
    /// Why some globals were not compared at all.
    pub warnings: Vec<String>,
}

impl Sessions {
    /// Returns the heaps at two points in a session's history. `from` defaults to the parent of `to`.
    ///
    /// # Errors
    /// Fails if the session or a point does not exist.
    #[boxed]
    pub async fn heaps_at(
        &self,
        caller: &Caller,
        name: &str,
        from: Option<Point>,
        to: Point,
    ) -> Result<[Option<HeapId>; 2], Error> {
        let record = self.record(caller, name).await?;
        let to = self.heap_at(caller, &record, to).await?;
        let from = match (from, to) {
            (Some(from), _) => self.heap_at(caller, &record, from).await?,
            (None, Some(to)) => super::retained_parent(&self.commit_at(to).await?)?,
            (None, None) => None,
        };
        Ok([from, to])
    }

    /// Compares the globals of two heaps that the owner is known to have access to.
    ///
    /// # Errors
    /// Fails if a heap cannot be inspected, or the wait for another comparison times out.
    #[boxed]
    pub async fn compare(
        &self,
        owner: &Owner,
        from: Option<HeapId>,
        to: Option<HeapId>,
        limits: RunLimits,
    ) -> Result<Comparison, Error> {
        if from == to {
            return Ok(Comparison::default());
        }
        let inner = &self.inner;
        let inspector = inner.inspector(&inner.comparisons, owner).await?;
        let before = Box::pin(inner.hashed_globals(&inspector, from, limits)).await?;
        let after = Box::pin(inner.hashed_globals(&inspector, to, limits)).await?;
        Ok(comparison(before, after))
    }
}

impl Inner {
    /// Like [`Self::globals`], with the hashes of their contents if the heap can compute them within `limits`.
    async fn hashed_globals(
        &self,
        inspector: &Inspector,
        heap: Option<HeapId>,
        limits: RunLimits,
    ) -> Result<Globals, Error> {
        if heap.is_none() {
            return Ok(Globals::default());
        }
        self.quotas.meter(&inspector.owner).check_cpu_quota()?;
        let request = request(RunAction::HashedGlobals, limits);
        let (_, outcome) = self.inspect_heap(inspector, None, heap, request).await?;
        let has_hashes = match outcome {
            Outcome::Done(done) if done.globals_told => return Ok(done.into()),
            Outcome::Done(_) => false,
            _ => true,
        };
        let mut globals = Box::pin(self.globals(inspector, None, heap, limits)).await?;
        if has_hashes {
            for global in globals.by_name.values_mut() {
                global.unhashed = "more data than the limits of a run allow".to_owned();
            }
        } else if globals.by_name.len() >= OLD_LIST_MAX {
            let warning = format!("an older engine lists only {OLD_LIST_MAX} variables");
            globals.warnings.push(warning);
        }
        Ok(globals)
    }

    /// Returns a heap's globals without changing it. Uses the idle process of the session `lender` if that holds the heap.
    pub(super) async fn globals(
        &self,
        inspector: &Inspector,
        lender: Option<&Name>,
        heap: Option<HeapId>,
        limits: RunLimits,
    ) -> Result<Globals, Error> {
        let Some(heap) = heap else {
            return Ok(Globals::default());
        };
        // Formatting can call the session's code, such as `Error.prepareStackTrace`.
        self.quotas.meter(&inspector.owner).check_cpu_quota()?;
        let request = request(RunAction::Globals, limits);
        let borrowed = Box::pin(self.run_borrowed(inspector, lender, Some(heap), &request)).await;
        if let Some(Outcome::Done(done)) = borrowed
            && done.globals_told
        {
            return Ok(done.into());
        }
        let (engine, outcome) = self
            .inspect_heap(inspector, None, Some(heap), request)
            .await?;
        match outcome {
            Outcome::Done(done) if done.globals_told => Ok(done.into()),
            Outcome::Done(_) => Err(Error::Engine {
                engine: hex::encode(&engine.0),
                reason: "the engine does not support listing a heap's global variables".into(),
            }),
            outcome => Err(Error::Unavailable {
                reason: format!("failed to list the heap's global variables: {outcome:?}").into(),
            }),
        }
    }
}

fn request(ask: RunAction, limits: RunLimits) -> RunRequest {
    RunRequest {
        code: String::new(),
        language: Language::JavaScript,
        input_json: None,
        limits,
        reproducible: None,
        ask,
        secret_names: Vec::new(),
        features_json: String::new(),
        program: None,
        files: None,
    }
}

impl From<Done> for Globals {
    /// A declaration is listed after the global property that it shadows, and so replaces it.
    fn from(done: Done) -> Self {
        let globals = done.globals.into_iter();
        let warnings = done.warnings.iter().take(WARNINGS_MAX);
        Self {
            by_name: globals.map(|it| (it.name.clone(), it)).collect(),
            warnings: warnings.map(|it| bounded(it).to_owned()).collect(),
        }
    }
}

fn bounded(note: &str) -> &str {
    &note[..note.floor_char_boundary(NOTE_BYTES_MAX)]
}

fn comparison(mut before: Globals, mut after: Globals) -> Comparison {
    let shown = |global: &Global| ValuePreview {
        text: global.text.clone(),
        bytes: global.text_bytes,
    };
    let mut found = Comparison::default();
    found.warnings.append(&mut before.warnings);
    found.warnings.append(&mut after.warnings);
    found.warnings.sort();
    found.warnings.dedup();
    let names: BTreeSet<_> = before.by_name.keys().chain(after.by_name.keys()).collect();
    for name in names {
        let (was, now) = (before.by_name.get(name), after.by_name.get(name));
        let alike = was.zip(now).filter(|(was, now)| was.hash == now.hash);
        if let Some((was, now)) = alike
            && (was.contents_hash == now.contents_hash
                || was.contents_hash.is_empty()
                || now.contents_hash.is_empty())
        {
            if let Some(reason) = why_partly_compared(was).or_else(|| why_partly_compared(now)) {
                let name = name.clone();
                found.partly_compared.push(PartlyCompared { name, reason });
            }
            continue;
        }
        let printed_apart = was.zip(now).filter(|_| alike.is_none());
        found.differences.push(Difference {
            name: name.clone(),
            before: was.map(shown),
            after: now.map(shown),
            excerpt: printed_apart.and_then(|(was, now)| excerpt(was, now)),
            is_hidden: alike.is_some(),
        });
    }
    found
}

/// Returns `None` if the hashes cover the whole value.
fn why_partly_compared(global: &Global) -> Option<String> {
    if global.contents_hash.is_empty() && is_printed_whole(global) {
        None
    } else if !global.unhashed.is_empty() {
        Some(format!("holds {}", bounded(&global.unhashed)))
    } else if global.contents_hash.is_empty() {
        Some("from an older engine, which compares only what it prints".to_owned())
    } else {
        None
    }
}

/// Whether the value is a number, a constant or a short string. Anything else can hide state.
fn is_printed_whole(global: &Global) -> bool {
    let text = global.text.as_str();
    let constants = "true false null undefined True False None";
    constants.split(' ').any(|constant| constant == text)
        || text.trim_end_matches('n').parse::<f64>().is_ok()
        || (text.starts_with(['\'', '"']) && global.text_bytes < WHOLE_STRING_BYTES_MAX)
}

/// Returns `None` if the previews already differ, or if the engine did not send enough text to find the difference.
fn excerpt(before: &Global, after: &Global) -> Option<Excerpt> {
    if before.text != after.text {
        return None;
    }
    let [old, new] = [before, after].map(|value| format!("{}{}", value.text, value.rest));
    let pairs = old.bytes().zip(new.bytes());
    let same_bytes = pairs.take_while(|(old, new)| old == new).count();
    let is_cut_there = |text: &str, global: &Global| {
        same_bytes == text.len() && (text.len() as u64) < global.text_bytes
    };
    if is_cut_there(&old, before) || is_cut_there(&new, after) {
        return None;
    }
    let offset = old.floor_char_boundary(same_bytes.saturating_sub(EXCERPT_BEFORE_BYTES));
    let part = |text: &str| {
        text[offset..text.floor_char_boundary(same_bytes + EXCERPT_AFTER_BYTES)].to_owned()
    };
    Some(Excerpt {
        offset,
        before: part(&old),
        after: part(&new),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn globals(values: &[(&str, &str)]) -> Globals {
        let global = |(name, text): &(&str, &str)| {
            let global = Global {
                name: (*name).to_owned(),
                text: (*text).to_owned(),
                text_bytes: text.len() as u64,
                hash: text.as_bytes().to_vec(),
                ..Global::default()
            };
            ((*name).to_owned(), global)
        };
        Globals {
            by_name: values.iter().map(global).collect(),
            warnings: Vec::new(),
        }
    }

    #[test]
    fn excerpt_shows_a_difference_beyond_the_preview() {
        let long = |rest: &str, unsent_bytes: u64| Global {
            text: "é".repeat(100),
            rest: rest.to_owned(),
            text_bytes: 200 + rest.len() as u64 + unsent_bytes,
            ..Global::default()
        };
        let found = excerpt(&long("1, ä", 0), &long("1, ö", 0)).unwrap();
        assert!(found.before.ends_with("é1, ä") && found.after.ends_with("é1, ö"));
        assert_eq!(found.offset, 144);
        assert!(excerpt(&long("1", 0), &long("1, 2", 0)).is_some());
        // An older engine sends only the preview.
        assert_eq!(excerpt(&long("", 9), &long("", 9)), None);
    }

    #[test]
    fn names_what_an_older_engine_may_have_left_out() {
        let values = [("frame", "[ 1, ... ]"), ("n", "1.5"), ("text", "'a'")];
        let found = comparison(globals(&values), globals(&values));
        let names: Vec<_> = found.partly_compared.iter().map(|it| &it.name).collect();
        assert_eq!(names, ["frame"]);
        assert_eq!(found.differences, []);
    }

    #[test]
    fn reports_added_removed_and_changed_globals_in_order() {
        let before = globals(&[("gone", "1"), ("same", "2"), ("x", "3")]);
        let after = globals(&[("a", "4"), ("same", "2"), ("x", "5")]);
        let found = comparison(before, after).differences;
        let listed: Vec<_> = found
            .iter()
            .map(|difference| {
                let text =
                    |shown: &Option<ValuePreview>| shown.as_ref().map(|shown| shown.text.clone());
                (
                    &difference.name[..],
                    text(&difference.before),
                    text(&difference.after),
                )
            })
            .collect();
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(
            listed,
            [
                ("a", None, some("4")),
                ("gone", some("1"), None),
                ("x", some("3"), some("5"))
            ]
        );
    }
}
