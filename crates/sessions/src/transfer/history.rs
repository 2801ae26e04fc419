//! Produces the records of an exported history, oldest first.
//!
//! A trimmed commit is exported with its image as its delta. An import verifies every heap id against the contents, so
//! that commit and the later ones get new ids. If they kept theirs, a forged image could claim another heap's id.

use std::collections::HashSet;

use base::erased::{boxed, spawn_blocking};
use cluster::proto::session_file_record::Record;
use cluster::proto::{SessionFileCommit, SessionRecord};
use process_image::{Delta, DeltaError};
use storage::BlobId;
use stored_data::history_packs::StoredDelta;
use stored_data::internal_error::RecordKey;

use crate::types::HeapIdInputs;
use crate::{Error, HeapId, Sessions};

/// A commit as it was when the export started. A later trim changes its row.
struct PlannedCommit {
    heap: HeapId,
    packs: Vec<Vec<u8>>,
    trimmed_runs: u64,
    /// The blob that replaces the delta.
    image: Option<Vec<u8>>,
}

enum Part {
    /// A blob of file contents, with the first heap that references it.
    Pack(HeapId, Vec<u8>),
    TrimmedRuns(u64),
    Commit(PlannedCommit),
}

/// Reads one record at a time, so that only that record is in memory.
pub(super) struct HistoryReader {
    sessions: Sessions,
    pub commits: u64,
    parts: std::vec::IntoIter<Part>,
    /// The id that the previous commit has in the file.
    parent: Option<HeapId>,
    has_new_ids: bool,
    /// Whether the session has allowlists, which an import gives to every commit that does not state its own.
    is_restricted: bool,
}

impl HistoryReader {
    #[boxed]
    pub async fn new(sessions: Sessions, session: &SessionRecord) -> Result<Self, Error> {
        let mut planned = Vec::new();
        let mut next = HeapId::head_of(session)?;
        while let Some(heap) = next {
            let mut commit = sessions.commit_at(heap).await?;
            next = HeapId::parent_of(&commit)?;
            let mut image = None;
            if commit.requires_image() {
                let record = sessions.inner.cluster.state().image(&heap.0).await?;
                let record = record.ok_or(Error::HeapNotFound { heap })?;
                // An image that includes the template's memory needs only its files.
                if record.base_heap.is_empty() && next.take().is_some() {
                    let packs = sessions.inner.packs_until(heap, &[]).await?;
                    commit.packs = packs.iter().map(|id| id.0.to_vec()).collect();
                    commit.trimmed_runs = commit.number - 1;
                }
                image = Some(record.blob);
            }
            planned.push(PlannedCommit {
                heap,
                packs: commit.packs,
                trimmed_runs: commit.trimmed_runs,
                image,
            });
        }
        let commits = planned.len() as u64;
        let mut parts = Vec::new();
        let mut sent = HashSet::new();
        for commit in planned.into_iter().rev() {
            for pack in &commit.packs {
                if sent.insert(pack.clone()) {
                    parts.push(Part::Pack(commit.heap, pack.clone()));
                }
            }
            if commit.trimmed_runs > 0 {
                parts.push(Part::TrimmedRuns(commit.trimmed_runs));
            }
            parts.push(Part::Commit(commit));
        }
        Ok(Self {
            sessions,
            commits,
            parts: parts.into_iter(),
            parent: None,
            has_new_ids: false,
            is_restricted: session.is_restricted(),
        })
    }

    #[boxed]
    pub async fn next_record(&mut self) -> Result<Option<Record>, Error> {
        Ok(Some(match self.parts.next() {
            None => return Ok(None),
            Some(Part::Pack(heap, pack)) => {
                Record::Pack(self.sessions.inner.blob(heap, &pack).await?.into())
            }
            Some(Part::TrimmedRuns(runs)) => Record::TrimmedRuns(runs),
            Some(Part::Commit(commit)) => Record::Commit(Box::pin(self.commit(commit)).await?),
        }))
    }

    async fn commit(&mut self, planned: PlannedCommit) -> Result<SessionFileCommit, Error> {
        let inner = &self.sessions.inner;
        let mut heap = planned.heap;
        let record = self.sessions.commit_at(heap).await?;
        let (code, reply) = inner.record_of(heap, &record).await?;
        let stored = match &planned.image {
            Some(image) => StoredDelta::Encoded(inner.blob(heap, image).await?),
            None => inner.delta(heap, record.clone()).await?,
        };
        self.has_new_ids |= planned.image.is_some();
        let new_parent = self.has_new_ids.then(|| HeapId::state(self.parent));
        // Tokens are compressed again. If another zstd ever gave other bytes, the file must still be valid.
        let needs_hash = self.has_new_ids || matches!(stored, StoredDelta::Tokens { .. });
        let encoded = spawn_blocking(move || {
            let mut delta = stored.encode()?;
            if let Some(parent) = new_parent {
                Delta::set_parent(&mut delta, parent)?;
            }
            Ok((needs_hash.then(|| BlobId::of(&delta)), delta))
        });
        let encoded = encoded.await.expect("encoding does not panic");
        let (hash, delta) = encoded.map_err(|error: DeltaError| Error::Damaged {
            heap,
            reason: error.to_string().into(),
        })?;
        if let Some(hash) = hash {
            let inputs = HeapIdInputs {
                engine: RecordKey::Commit(&heap.0).id("engine_id", &record.engine_id)?,
                parent: self.parent,
                delta: hash,
                reply: &reply,
                code: &code,
                language: &record.language,
                principal: &record.principal,
            };
            heap = HeapId::of(&inputs).await;
            self.has_new_ids |= heap != planned.heap;
        }
        self.parent = Some(heap);
        let allowlists = inner.allowlists_of_commit(&record).await?;
        Ok(SessionFileCommit {
            restrictions: (self.is_restricted || !allowlists.is_empty()).then(|| allowlists.into()),
            heap_id: heap.0.to_vec(),
            packs: planned.packs,
            template_bytes: record.own_template_bytes(),
            contributors: record.contributors,
            delta,
            reply,
            code,
            language: record.language,
            principal: record.principal,
        })
    }
}
