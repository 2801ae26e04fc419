//! Commits a run's changes to the history. The data is made durable before the head moves, and the session does
//! nothing else until the outcome of the commit is known.
//!
//! * `attempt`: a run between the end of its code and its commit.
//! * `full_state`: self-contained commits that need no history; `payload`: reads a commit's contents.

pub(super) mod attempt;
pub(super) mod full_state;
mod long_record;
mod payload;

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use base::names::Writer;
use bytes::Bytes;
use cluster::node::{Phase, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{CommitHeap, CommitRecord, Contributors, FinishTask, PutBlob, Reason};
use cluster::state::{CODE_BYTES_MAX, DELTA_BYTES_MAX, LowDisk, REPLY_BYTES_MAX};
use common::caller::Owner;
use storage::BlobId;
use stored_data::internal_error::{BrokenInvariant, RecordKey};
use stored_data::proposal::{Proposal, confirm_durable};
use stored_data::quotas::StorageBudget;
use supervisor::{EngineId, Language};

use self::long_record::LongRecord;
use super::types::HeapIdInputs;
use super::{
    Error, Fence, HeapId, Inner, Reply, Scope, SessionClaim, SessionId, StatefulRun, TaskFence,
};
use crate::allowlists::Allowlists;

/// Time limit for one commit attempt. A retry proposes the same commit, so at most one attempt takes effect.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// A commit that could not even be submitted within this time is abandoned, with no effect.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit for storing and recording a commit's blobs.
const BLOBS_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The contents of a commit that is about to be proposed.
pub(super) struct PendingCommit<'a> {
    /// The engine that the code ran in.
    pub engine: EngineId,
    /// The session's claim, or `None` for a run outside a session.
    pub claim: Option<SessionClaim>,
    pub parent: Option<HeapId>,
    /// The delta's hash and bytes.
    pub delta: (BlobId, Bytes),
    pub reply: Reply,
    pub code: &'a str,
    pub language: Language,
    pub principal: &'a str,
    /// The contributors that the cluster cannot derive from the principal, the parent and the task.
    pub contributors: Option<Contributors>,
    /// The lists that the new heap carries.
    pub allowlists: Allowlists,
    /// The number of earlier runs that the delta of an imported commit also covers.
    pub trimmed_runs: u64,
    /// Whether the commit comes from an export or a replay.
    pub is_copy: bool,
    /// The session whose migration the run is part of.
    pub migrated_session: Option<SessionId>,
    /// The owner of the new heap.
    pub owner: &'a Owner,
    pub key: Option<&'a (String, [u8; 32])>,
    /// The task that this commit finishes.
    pub task: Option<&'a TaskFence>,
}

impl PendingCommit<'_> {
    /// Computes the id of the heap that this commit creates.
    pub async fn heap(&self) -> HeapId {
        HeapId::of(&HeapIdInputs {
            engine: self.engine.0,
            parent: self.parent,
            delta: self.delta.0,
            reply: &self.reply.bytes,
            code: self.code,
            language: language_name(self.language),
            principal: self.principal,
        })
        .await
    }
}

/// The outcome of a successful commit.
pub(super) enum HeapCommitOutcome {
    /// The run was committed as this heap.
    Committed(HeapId),
    /// An earlier run of the same request already produced this heap.
    Replayed(HeapId),
}

impl Inner {
    /// Rejects a heap that needs a lost blob. A warm process could still run in it, but its commits could never be opened.
    pub(super) async fn require_restorable(&self, heap: HeapId) -> Result<(), Error> {
        self.applied(self.committed.load(Ordering::Relaxed)).await?;
        if self.blobs.is_heap_lost(&heap.0).await? {
            let reason = "it needs a lost blob, which `mcp-v8 admin blobs` lists".into();
            return Err(Error::Damaged { heap, reason });
        }
        Ok(())
    }

    /// Commits a run, retrying until the outcome is known or the node fails. Calls `on_unknown` when an attempt's outcome is unknown.
    pub(super) async fn commit(
        &self,
        pending: PendingCommit<'_>,
        on_unknown: &mut (dyn FnMut() + Send),
    ) -> Result<HeapCommitOutcome, Error> {
        let _references = self.blobs.reference_guard();
        let writer = Writer {
            principal: pending.principal,
            owner: pending.owner.record(),
        };
        // A task stays with its node until the node's lease ends, so only other runs gain from giving up early.
        let is_releasable = pending.claim.is_some() && pending.task.is_none();
        let blobs_deadline = Instant::now() + BLOBS_TIMEOUT;
        let (mut command, heap) = self.prepare(pending, blobs_deadline).await?;
        let started = Instant::now();
        let mut may_be_committed = false;
        loop {
            // A removed node never hears of a new leader, so nothing would ever tell it the outcome.
            if may_be_committed && matches!(*self.cluster.phase().borrow(), Phase::Failed(_)) {
                return Err(ProposeError::Unknown.into());
            }
            if Instant::now() >= blobs_deadline {
                // The files may be gone by now. The commit is refused, unless an earlier attempt has recorded them.
                command.blobs.clear();
            }
            let kind = Kind::CommitHeap(command.clone());
            let deadline = Instant::now() + ATTEMPT_TIMEOUT;
            let mut proposal = Proposal::new(&self.cluster, kind, writer, deadline);
            let may_release = is_releasable && !may_be_committed;
            if may_release {
                proposal = proposal.unless_isolated();
            }
            match proposal.send().await {
                Ok(committed) => match committed.result {
                    Ok(Outcome::HeapCommitted(outcome)) => {
                        let recorded =
                            HeapId(RecordKey::Commit(&heap.0).id("heap_id", &outcome.heap_id)?);
                        if recorded == heap {
                            self.committed.fetch_max(committed.index, Ordering::Relaxed);
                            return Ok(HeapCommitOutcome::Committed(heap));
                        }
                        // The earlier run's reply is read from the local state, so wait until that has caught up.
                        let applied = self.applied(committed.index).await;
                        applied.map_err(Error::after_commit)?;
                        return Ok(HeapCommitOutcome::Replayed(recorded));
                    }
                    Err(refused) => {
                        // An earlier attempt may have been committed before the session moved on. A heap id hashes
                        // everything that the run did, so if this heap exists, this run created it.
                        if may_be_committed {
                            let applied = self.applied(committed.index).await;
                            applied.map_err(Error::after_commit)?;
                            if self.cluster.state().commit(&heap.0).await?.is_some() {
                                return Ok(HeapCommitOutcome::Committed(heap));
                            }
                        }
                        return Err(match refused.reason() {
                            Reason::NotFound | Reason::Conflict => Error::Moved,
                            Reason::TaskFenced => Error::TaskOver,
                            _ => Error::refused(&refused, ""),
                        });
                    }
                    _ => return Err(BrokenInvariant("CommitHeap had an unexpected outcome").into()),
                },
                Err(ProposeError::Unknown) => {
                    may_be_committed = true;
                    on_unknown();
                }
                Err(error @ ProposeError::TooLarge { .. }) => return Err(error.into()),
                Err(_) if may_release && self.cluster.is_isolated() => return Err(Error::Isolated),
                // Freeing disk space takes outside action, so retrying soon would not help.
                Err(error @ ProposeError::DiskFull) if !may_be_committed => {
                    return Err(error.into());
                }
                Err(error) if !may_be_committed && started.elapsed() > SUBMIT_TIMEOUT => {
                    return Err(error.into());
                }
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Makes a blob durable and returns its hash. Adding its record to the commit's `records` saves a log write.
    async fn store_blob(
        &self,
        owner: &Owner,
        (id, bytes): (BlobId, Bytes),
        records: &mut Vec<PutBlob>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        // A refused commit records nothing, so its blobs would not count as their owner's garbage.
        if self.blobs.quota_bytes(owner).is_none() {
            let stored = self.blobs.store(id, bytes, LowDisk::Refuse, deadline).await;
            records.push(stored.map_err(Error::not_durable)?);
        } else {
            let put = self.blobs.put_hashed_for(owner, id, bytes, deadline).await;
            put.map_err(Error::not_durable)?;
        }
        Ok(id.0.to_vec())
    }

    /// Builds the commit command, after making every blob that it references durable.
    async fn prepare(
        &self,
        pending: PendingCommit<'_>,
        deadline: Instant,
    ) -> Result<(CommitHeap, HeapId), Error> {
        let heap = pending.heap().await;
        let mut blobs = Vec::new();
        let (delta, delta_blob) = match pending.delta {
            (_, bytes) if bytes.len() <= DELTA_BYTES_MAX => (bytes.to_vec(), Vec::new()),
            (id, bytes) => {
                StorageBudget::new(&self.cluster, pending.owner)
                    .admit(id, bytes.len())
                    .await?;
                let hash = self
                    .store_blob(pending.owner, (id, bytes), &mut blobs, deadline)
                    .await?;
                (Vec::new(), hash)
            }
        };
        let code = pending.code;
        let mut reply = pending.reply;
        let step = reply.step.take();
        let packs = reply.packs.iter().map(|id| id.0.to_vec()).collect();
        let fits = reply.bytes.len() <= REPLY_BYTES_MAX && code.len() <= CODE_BYTES_MAX;
        // A reply that fits in the command also serves as the task's report.
        let finish_task = match pending.task {
            None => None,
            Some(task) => Some(FinishTask {
                id: task.id.clone(),
                fence: task.fence.0,
                report_blob: if fits {
                    Vec::new()
                } else {
                    let report = BlobId::of_large(reply.bytes.clone().into()).await;
                    self.store_blob(pending.owner, report, &mut blobs, deadline)
                        .await?
                },
                ..reply.end_of_task
            }),
        };
        let (code, reply, record_blob) = if fits {
            (code.to_owned(), reply.bytes, Vec::new())
        } else {
            let record = LongRecord {
                code: code.to_owned(),
                reply: String::from_utf8_lossy(&reply.bytes).into_owned(),
            };
            let record = record.encode().await;
            let hash = self
                .store_blob(pending.owner, record, &mut blobs, deadline)
                .await?;
            (String::new(), Vec::new(), hash)
        };
        let is_dependent =
            pending.claim.is_none() && (pending.is_copy || step.is_some() || finish_task.is_some());
        let (key, digest) = pending.key.cloned().unzip();
        let command = CommitHeap {
            session_id: pending
                .claim
                .map_or_else(Vec::new, |claim| claim.id.0.to_vec()),
            fence: pending.claim.map_or(Fence::NONE, |claim| claim.fence).0,
            heap_id: heap.0.to_vec(),
            parent: HeapId::to_record(pending.parent),
            engine_id: pending.engine.0.to_vec(),
            delta,
            delta_blob,
            reply,
            code,
            language: language_name(pending.language).to_owned(),
            idempotency_key: key.unwrap_or_default(),
            request_digest: digest.map_or_else(Vec::new, |digest| digest.to_vec()),
            record_blob,
            finish_task,
            packs,
            step,
            contributors: pending.contributors,
            restrictions: self.storable(pending.allowlists).map(Box::new),
            trimmed_runs: pending.trimmed_runs,
            is_dependent,
            migrated_session_id: pending
                .migrated_session
                .filter(|_| is_dependent)
                .map_or_else(Vec::new, |id| id.0.to_vec()),
            blobs,
        };
        Ok((command, heap))
    }

    /// Returns the response that a trim has left with the run's idempotency key, as the part of a commit that holds it.
    pub(super) async fn retained_response(
        &self,
        scope: &Scope,
        run: &StatefulRun,
    ) -> Result<Option<CommitRecord>, Error> {
        let Some((key, _)) = &run.key else {
            return Ok(None);
        };
        let record = self
            .cluster
            .state()
            .idempotency(&run.principal, run.owner.record(), scope.as_bytes(), key)
            .await?;
        Ok(record
            .and_then(|record| record.response)
            .map(|response| CommitRecord {
                parent: response.parent,
                reply: response.reply,
                record_blob: response.record_blob,
                ..CommitRecord::default()
            }))
    }

    /// Returns the heap that an earlier run with the same idempotency key produced.
    pub(super) async fn find_by_idempotency_key(
        &self,
        scope: &Scope,
        run: &StatefulRun,
    ) -> Result<Option<HeapId>, Error> {
        let Some((key, digest)) = &run.key else {
            return Ok(None);
        };
        let state = self.cluster.state();
        let lookup = state.idempotency(&run.principal, run.owner.record(), scope.as_bytes(), key);
        match lookup.await? {
            None => Ok(None),
            Some(record) if record.request_digest != digest => Err(Error::KeyReused),
            Some(record) => {
                Box::pin(confirm_durable(
                    &self.cluster,
                    Instant::now() + ATTEMPT_TIMEOUT,
                ))
                .await?;
                let heap = RecordKey::Idempotency(key).id("made", &record.made)?;
                Ok(Some(HeapId(heap)))
            }
        }
    }
}

/// Returns the name that the API uses for a language.
pub(crate) fn language_name(language: Language) -> &'static str {
    match language {
        Language::Auto => "auto",
        Language::JavaScript => "javascript",
        Language::TypeScript => "typescript",
        Language::Bash => "bash",
        Language::Python => "python",
    }
}

/// Parses the name that the API uses for a language.
pub fn language_of(name: &str) -> Option<Language> {
    let all = [
        Language::Auto,
        Language::JavaScript,
        Language::TypeScript,
        Language::Bash,
        Language::Python,
    ];
    all.into_iter()
        .find(|language| language_name(*language) == name)
}
