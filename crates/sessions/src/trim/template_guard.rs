//! Protects the histories of templates that are created or changed during a trim, after its survey.

use std::collections::HashSet;
use std::sync::Arc;

use cluster::state::{StateReader, TemplateIndex};

use super::ancestors::Ancestors;
use crate::{Error, HeapId};

pub(super) struct TemplateGuard<'a> {
    state: &'a StateReader,
    /// The templates that the survey or `histories` covers.
    covered: Arc<TemplateIndex>,
    /// The heaps of all templates and their ancestors. Empty until a template changes.
    histories: HashSet<Vec<u8>>,
}

impl<'a> TemplateGuard<'a> {
    /// Call this before the survey.
    pub fn new(state: &'a StateReader) -> Self {
        Self {
            state,
            covered: state.templates(),
            histories: HashSet::new(),
        }
    }

    /// Whether a trim that makes `first` the oldest commit would shorten the history of a template.
    pub async fn needs(&mut self, first: HeapId) -> Result<bool, Error> {
        loop {
            let current = self.state.templates();
            if Arc::ptr_eq(&current, &self.covered) {
                return Ok(self.histories.contains(&first.0[..]));
            }
            let heaps = current.all().map(|record| record.heap_id.clone());
            let new: Vec<_> = heaps
                .filter(|heap| !self.histories.contains(heap))
                .collect();
            for heap in new {
                self.add_history(&heap).await?;
            }
            self.covered = current;
        }
    }

    async fn add_history(&mut self, heap: &[u8]) -> Result<(), Error> {
        let mut ancestors = Ancestors::of(self.state, heap);
        loop {
            match ancestors.next().await {
                Ok(Some(commit)) => {
                    if !self.histories.insert(commit.heap_id) {
                        return Ok(());
                    }
                }
                // A heap is missing only if its template was deleted.
                Ok(None) | Err(Error::HeapNotFound { .. }) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }
}
