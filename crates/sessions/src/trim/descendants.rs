//! Walks from a heap to all heaps whose history includes it.

use cluster::state::StateReader;

use crate::Error;

enum Step {
    Visit(Vec<u8>),
    ListChildren {
        parent: Vec<u8>,
        after: Option<Vec<u8>>,
    },
}

/// A heap and its descendants, depth first. A heap's children are listed only after it has been returned, so a session
/// that keeps running is met at one of its heaps.
pub(super) struct Descendants<'a> {
    state: &'a StateReader,
    steps: Vec<Step>,
}

impl<'a> Descendants<'a> {
    pub fn of(state: &'a StateReader, heap: &[u8]) -> Self {
        Self {
            state,
            steps: vec![Step::Visit(heap.to_vec())],
        }
    }

    /// Returns the next heap.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Error> {
        while let Some(step) = self.steps.pop() {
            match step {
                Step::Visit(heap) => {
                    self.steps.push(Step::ListChildren {
                        parent: heap.clone(),
                        after: None,
                    });
                    return Ok(Some(heap));
                }
                Step::ListChildren { parent, after } => {
                    let page = self.state.heap_children(&parent, after).await?;
                    if page.more {
                        let after = page.rows.last().cloned();
                        self.steps.push(Step::ListChildren { parent, after });
                    }
                    self.steps.extend(page.rows.into_iter().map(Step::Visit));
                }
            }
        }
        Ok(None)
    }

    /// Omits the descendants of the heap that was just returned.
    pub fn skip_children(&mut self) {
        self.steps.pop();
    }
}
