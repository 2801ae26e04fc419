//! Compares the global variables of two heaps.

use std::collections::BTreeMap;

use base::names::Name;
use common::caller::Caller;
use common::util::hex;
use worker_protocol::{Global, Language};

use super::Point;
use super::inspector::Inspector;
use crate::{Error, HeapId, Inner, Sessions};
use supervisor::{Outcome, RunAction, RunLimits, RunRequest};

/// Maximum number of concurrent comparisons. Each restores two processes in addition to those of admitted runs.
pub(crate) const COMPARISONS_MAX: usize = 1;

/// Bytes of text that an excerpt shows before the first difference, and from there on.
const EXCERPT_BEFORE_BYTES: usize = 60;
const EXCERPT_AFTER_BYTES: usize = 140;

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
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The first heap, or `None` for the state before the first run.
    pub from: Option<HeapId>,
    /// The second heap.
    pub to: Option<HeapId>,
    /// The differences, ordered by name.
    pub differences: Vec<Difference>,
}

impl Sessions {
    /// Compares two points in a session's history. `from` defaults to the parent of `to`.
    ///
    /// # Errors
    /// Fails if the session or a point does not exist, a heap cannot be inspected, or the wait for another comparison
    /// times out.
    pub async fn compare(
        &self,
        caller: &Caller,
        name: &str,
        from: Option<Point>,
        to: Point,
        limits: RunLimits,
    ) -> Result<Comparison, Error> {
        let record = self.record(caller, name).await?;
        let to = self.heap_at(caller, &record, to).await?;
        let from = match (from, to) {
            (Some(from), _) => self.heap_at(caller, &record, from).await?,
            (None, Some(to)) => super::retained_parent(&self.commit_at(to).await?)?,
            (None, None) => None,
        };
        let inspector = self
            .inner
            .inspector(&self.inner.comparisons, &caller.owner)
            .await?;
        let before = self.inner.globals(&inspector, None, from, limits).await?;
        let after = self.inner.globals(&inspector, None, to, limits).await?;
        Ok(Comparison {
            from,
            to,
            differences: differences(before, after),
        })
    }
}

impl Inner {
    /// Returns a heap's globals without running code in the heap or changing it. Uses the idle process of the session
    /// `lender` if that holds the heap.
    pub(super) async fn globals(
        &self,
        inspector: &Inspector,
        lender: Option<&Name>,
        heap: Option<HeapId>,
        limits: RunLimits,
    ) -> Result<BTreeMap<String, Global>, Error> {
        let Some(heap) = heap else {
            return Ok(BTreeMap::new());
        };
        // Formatting can call the session's code, such as `Error.prepareStackTrace`.
        self.quotas.meter(&inspector.owner).check_cpu_quota()?;
        let request = RunRequest {
            code: String::new(),
            language: Language::JavaScript,
            input_json: None,
            limits,
            reproducible: None,
            ask: RunAction::Globals,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files: None,
        };
        let borrowed = Box::pin(self.run_borrowed(inspector, lender, Some(heap), &request)).await;
        if let Some(Outcome::Done(done)) = borrowed
            && done.globals_told
        {
            return Ok(by_name(done.globals));
        }
        let (engine, outcome) = self
            .inspect_heap(inspector, None, Some(heap), request)
            .await?;
        match outcome {
            Outcome::Done(done) if done.globals_told => Ok(by_name(done.globals)),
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

/// A declaration is listed after the global property that it shadows, and so replaces it.
fn by_name(globals: Vec<Global>) -> BTreeMap<String, Global> {
    globals
        .into_iter()
        .map(|global| (global.name.clone(), global))
        .collect()
}

fn differences(
    mut before: BTreeMap<String, Global>,
    after: BTreeMap<String, Global>,
) -> Vec<Difference> {
    let shown = |global: &Global| ValuePreview {
        text: global.text.clone(),
        bytes: global.text_bytes,
    };
    let mut found = Vec::new();
    for (name, now) in after {
        let was = before.remove(&name);
        if was.as_ref().is_none_or(|was| was.hash != now.hash) {
            found.push(Difference {
                before: was.as_ref().map(shown),
                after: Some(shown(&now)),
                excerpt: was.as_ref().and_then(|was| excerpt(was, &now)),
                name,
            });
        }
    }
    found.extend(before.into_iter().map(|(name, was)| Difference {
        before: Some(shown(&was)),
        after: None,
        excerpt: None,
        name,
    }));
    found.sort_by(|one, other| one.name.cmp(&other.name));
    found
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

    fn globals(values: &[(&str, &str)]) -> BTreeMap<String, Global> {
        let global = |(name, text): &(&str, &str)| {
            let global = Global {
                name: (*name).to_owned(),
                text: (*text).to_owned(),
                text_bytes: text.len() as u64,
                hash: text.as_bytes().to_vec(),
                rest: String::new(),
            };
            ((*name).to_owned(), global)
        };
        values.iter().map(global).collect()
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
    fn reports_added_removed_and_changed_globals_in_order() {
        let before = globals(&[("gone", "1"), ("same", "2"), ("x", "3")]);
        let after = globals(&[("a", "4"), ("same", "2"), ("x", "5")]);
        let found = differences(before, after);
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
