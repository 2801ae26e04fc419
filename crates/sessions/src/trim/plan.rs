//! Determines what a trim removes, and what the oldest retained commit takes over from the removed ones.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::{CommitRecord, Contributors, KeyedResponse, SessionRecord};
use common::caller::Owner;
use serde::Deserialize;
use storage::BlobId;
use supervisor::RunLimits;
use worker_protocol::RunFileSettings;

use super::Ancestors;
use super::survey::{Candidate, Survey};
use crate::{Error, HeapId, HeapInspection, Sessions};

const USED_PACKS_TIMEOUT: Duration = Duration::from_secs(30);

/// The trim of one session.
pub(super) struct TrimPlan<'a> {
    pub session: &'a SessionRecord,
    /// The oldest commit to retain.
    pub first: HeapId,
    /// The blobs of file contents that the removed commits list.
    pub packs: BTreeSet<Vec<u8>>,
    pub contributors: Contributors,
    /// The idempotency keys that depend on removed heaps.
    pub keys: Vec<KeyedResponse>,
    /// The finished tasks that hold removed heaps.
    pub task_ids: Vec<String>,
}

impl<'a> TrimPlan<'a> {
    /// Returns `None` if the session has nothing to release.
    pub async fn of(
        survey: &mut Survey<'_>,
        candidate: &'a mut Candidate,
    ) -> Result<Option<Self>, Error> {
        let Some(first) = survey.first_retained(candidate).await? else {
            return Ok(None);
        };
        let mut plan = Self {
            session: &candidate.session,
            first: HeapId::of_commit(&first)?,
            packs: BTreeSet::new(),
            contributors: Contributors::default(),
            keys: Vec::new(),
            task_ids: Vec::new(),
        };
        let mut is_in_template = false;
        let mut ancestors = Ancestors::of(survey.state, &first.heap_id);
        while let Some(commit) = ancestors.next().await? {
            plan.contributors.add(&commit.principal);
            plan.contributors.include(commit.contributors.as_ref());
            is_in_template |= commit.heap_id == first.template_heap();
            if !is_in_template && commit.heap_id != first.heap_id {
                plan.add_removed(survey, commit).await?;
            }
        }
        Ok(Some(plan))
    }

    async fn add_removed(
        &mut self,
        survey: &Survey<'_>,
        commit: CommitRecord,
    ) -> Result<(), Error> {
        self.task_ids
            .extend(survey.tasks_holding(&commit, self.session).await?);
        self.keys
            .extend(survey.state.heap_keys(&commit.heap_id).await?);
        self.packs.extend(commit.packs);
        Ok(())
    }
}

#[derive(Deserialize)]
struct UsedPacks {
    used_packs: HashSet<BlobId>,
}

impl Sessions {
    /// Asks a heap which packs its files and packages use. Returns `None` if its engine does not count them.
    #[boxed]
    pub(super) async fn used_packs(
        &self,
        heap: HeapId,
        limits: RunLimits,
    ) -> Result<Option<HashSet<BlobId>>, Error> {
        let inspection = HeapInspection {
            code: "",
            input_json: "null".to_owned(),
            limits: RunLimits {
                timeout: USED_PACKS_TIMEOUT,
                ..limits
            },
        };
        let files = RunFileSettings {
            wanted: Some(r#"{"paths":[],"used_packs":true}"#.to_owned()),
            ..RunFileSettings::default()
        };
        let done = self
            .inspect_at(
                &Owner::of_record(""),
                None,
                Some(heap),
                inspection,
                Some(files),
            )
            .await;
        if let Some(process) = self.inner.warm.take_branch(&heap) {
            process.into_session().close().await;
        }
        let answer = done?.handed.and_then(|attachments| attachments.found);
        Ok(answer
            .and_then(|json| serde_json::from_str::<UsedPacks>(&json).ok())
            .map(|answer| answer.used_packs))
    }
}
