//! Exports a session to a single file, and imports such a file into a cluster.

pub(super) mod file;
mod history;
pub(super) mod reader;
mod reply_limit;

use std::collections::HashSet;
use std::io;
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;
use cluster::proto::session_file_record::Record;
use cluster::proto::{
    Contributors, FinishTask, SessionFileEngine, SessionFileHeader, SessionFileRestrictions,
};
use common::caller::Caller;
use common::util::record_file::FileError;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use storage::BlobId;
use stored_data::blobs::CollectionPin;
use stored_data::engines::Parts;
use stored_data::internal_error::RecordKey;
use stored_data::quotas::StorageBudget;
use supervisor::{EngineId, EngineMetadata};

use self::file::{SessionDecoder, SessionEncoder};
use self::history::HistoryReader;
use self::reader::{ImportPart, ImportReader, ImportedCommit, ImportedSession};
use super::commit::PendingCommit;
use super::history::create::InitialState;
use super::ownership::check_name;
use super::{Ancestors, Error, HeapId, Reply, SessionInfo, Sessions};

/// Maximum number of concurrent imports. Further imports wait.
pub(super) const IMPORTS_MAX: usize = 2;
/// Maximum time to wait for other imports to finish.
const IMPORT_WAIT_MAX: Duration = Duration::from_secs(60);
/// Maximum number of concurrent exports that include an engine, because each holds the engine in memory.
pub(super) const ENGINE_EXPORTS_MAX: usize = 4;
/// An import is aborted if no data arrives for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Upper bound on the compressed size of an engine's binary and base image.
const ENGINE_BYTES_MAX: usize = 256 << 20;
/// Allowance for the rest of a record besides its delta or engine: code and reply, which have their own limits.
const RECORD_OVERHEAD_MAX: usize = 64 << 20;
/// Time limit for creating the session after its last commit is imported.
const CREATE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for making a pack durable.
const PACK_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the engine embedded in a session file, if there is one.
///
/// # Errors
/// Fails if the file is not a session file, is damaged, or cannot be read.
pub fn engine_in(mut file: impl io::Read) -> Result<Option<Parts>, FileError> {
    let mut decoder = SessionDecoder::new(ENGINE_BYTES_MAX + RECORD_OVERHEAD_MAX);
    let mut chunk = vec![0; 1 << 20];
    loop {
        match decoder.next()? {
            Some(Record::Header(_)) => continue,
            Some(Record::Engine(engine)) => return Ok(Some(parts_of(engine))),
            Some(_) => return Ok(None),
            None => {}
        }
        match file.read(&mut chunk).map_err(|_| FileError::Unread)? {
            0 => return Err(FileError::Damaged),
            read => decoder.push(&chunk[..read]),
        }
    }
}

fn parts_of(engine: SessionFileEngine) -> Parts {
    Parts {
        facts: EngineMetadata {
            v8_version: engine.v8_version,
            v8_flags: engine.v8_flags,
            cpu_baseline: engine.cpu_baseline,
            constants_used: engine.constants_used,
        },
        program: engine.program.into(),
        base_image: engine.base_image.into(),
    }
}

impl Sessions {
    /// Streams a session file with the session's restrictions, its full history and, with `with_engine`, its engine.
    ///
    /// # Errors
    /// Fails if the session does not exist or its history or engine cannot be read. Later errors end the stream.
    #[boxed]
    pub async fn export(
        &self,
        caller: &Caller,
        name: &str,
        with_engine: bool,
    ) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + use<>, Error> {
        let deadline = caller.deadline();
        let record = self.record(caller, name).await?;
        let history = HistoryReader::new(self.clone(), &record).await?;
        let header = SessionFileHeader {
            persist_tmp: record.persist_tmp,
            labels: record.labels.clone(),
            name: Name::from_stored(&record.name).plain().to_owned(),
            engine_id: record.engine_id.clone(),
            commits: history.commits,
        };
        let mut encoder = SessionEncoder::new();
        let mut first = vec![encoder.record(Record::Header(header))];
        let mut position = None;
        if with_engine {
            let free = self.inner.engine_exports.acquire(&caller.owner);
            let free = tokio::time::timeout_at(deadline.into(), free).await;
            let free = free.map_err(|_| Error::Unavailable {
                reason: format!("{ENGINE_EXPORTS_MAX} engine exports are already in progress")
                    .into(),
            })?;
            position = Some(free);
            let id = EngineId(RecordKey::Session(&record.id).id("engine_id", &record.engine_id)?);
            let parts = self.inner.engines.parts(id).await;
            let parts = parts.map_err(|error| Error::engine(id, error))?;
            first.push(encoder.record(Record::Engine(SessionFileEngine {
                v8_version: parts.facts.v8_version,
                v8_flags: parts.facts.v8_flags,
                cpu_baseline: parts.facts.cpu_baseline,
                constants_used: parts.facts.constants_used,
                program: parts.program.to_vec(),
                base_image: parts.base_image.to_vec(),
            })));
        }
        if record.is_restricted() {
            first.push(
                encoder.record(Record::Restrictions(SessionFileRestrictions {
                    allow_net: record.allow_net,
                    allow_tools: record.allow_tools,
                })),
            );
        }
        let first = futures::stream::iter(first.into_iter().map(Ok));
        let begin = (history, Some(encoder), position);
        let rest = futures::stream::try_unfold(begin, |(mut history, encoder, position)| async {
            // The consumer has read the engine by the time it polls for commits, so release the permit.
            drop(position);
            let Some(mut encoder) = encoder else {
                return Ok(None);
            };
            let Some(record) = history.next_record().await? else {
                return Ok(Some((encoder.end(), (history, None, None))));
            };
            let bytes = encoder.record(record);
            Ok(Some((bytes, (history, Some(encoder), None))))
        });
        Ok(first.chain(rest))
    }

    /// Imports a session from a file, after checking that its heap can be opened. Every heap keeps its id: the id is a
    /// hash of the heap's history, and is verified during the import.
    ///
    /// # Errors
    /// Fails if the name is invalid or taken, the file is damaged, its engine is unavailable, or a write fails. Data
    /// imported before the failure is garbage collected.
    #[boxed]
    pub async fn import(
        &self,
        caller: &Caller,
        name: String,
        mut file: BoxStream<'static, std::io::Result<Bytes>>,
    ) -> Result<SessionInfo, Error> {
        check_name(&name)?;
        crate::refuse_dot_name(&name)?;
        self.refuse_chat_name(&caller.name(&name))?;
        let inner = &self.inner;
        let permit = inner
            .imports
            .acquire_within(&caller.owner, IMPORT_WAIT_MAX)
            .await;
        let _permit = permit.ok_or(Error::Busy {
            operations: "imports",
        })?;
        let delta = usize::try_from(inner.limits.delta_bytes_max).unwrap_or(usize::MAX);
        let mut reader = ImportReader::new(delta.max(ENGINE_BYTES_MAX) + RECORD_OVERHEAD_MAX);
        let mut pin = CollectionPin::for_import(inner.cluster.clone());
        let references = inner.blobs.reference_guard().listing();
        let mut budget = StorageBudget::new(&inner.cluster, &caller.owner);
        loop {
            let next = tokio::time::timeout(IDLE_TIMEOUT, file.next()).await;
            let Some(bytes) = next.map_err(|_| FileError::Unread)? else {
                break;
            };
            reader.push(&bytes.map_err(|_| FileError::Unread)?);
            pin.renew_if_due().await?;
            while let Some(part) = reader.next_part().await? {
                match part {
                    ImportPart::Engine(id, engine) => self.import_engine(id, *engine).await?,
                    ImportPart::Pack(id, pack) => {
                        budget.admit(id, pack.len()).await?;
                        references.add(id);
                        self.import_pack(caller, id, pack).await?;
                    }
                    ImportPart::Commit(commit) => {
                        if commit.parent.is_none() {
                            self.require_open_engine(commit.engine).await?;
                        }
                        let heap = commit.heap;
                        let template_bytes = commit.record.template_bytes;
                        Box::pin(self.import_commit(caller, *commit, &mut pin)).await?;
                        if let Some(bytes) = template_bytes {
                            Box::pin(self.mark_template_heap(heap, bytes)).await?;
                        }
                        // The commit's packs are charged now.
                        budget = StorageBudget::new(&inner.cluster, &caller.owner);
                    }
                }
            }
        }
        let ImportedSession {
            header,
            engine: id,
            heap,
            allowlists,
        } = reader.finish()?;
        if heap.is_none() {
            self.require_open_engine(id).await?;
        }
        self.try_open(id, heap).await?;
        let deadline = Instant::now() + CREATE_TIMEOUT;
        let begins = InitialState {
            heap,
            engine_id: id.0.to_vec(),
            options: super::SessionOptions {
                allowlists,
                persist_tmp: header.persist_tmp,
                labels: header.labels,
                ..super::SessionOptions::default()
            },
        };
        self.create_at(caller, &name, begins, deadline).await
    }

    #[boxed]
    pub(super) async fn import_pack(
        &self,
        caller: &Caller,
        id: BlobId,
        pack: Bytes,
    ) -> Result<(), Error> {
        let inner = &self.inner;
        let deadline = Instant::now() + PACK_TIMEOUT;
        let put = inner
            .blobs
            .put_hashed_for(&caller.owner, id, pack, deadline);
        put.await.map_err(Error::not_durable)?;
        Ok(())
    }

    pub(super) async fn require_open_engine(&self, id: EngineId) -> Result<(), Error> {
        let takes = self.inner.engines.require_accepts_sessions(id).await;
        takes.map_err(|error| Error::engine(id, error))
    }

    /// Opens the heap in a process. Matching ids only prove that the file is unmodified, not that its engine runs here
    /// or that its deltas apply in sequence.
    async fn try_open(&self, id: EngineId, heap: Option<HeapId>) -> Result<(), Error> {
        // This node may not have applied the imported commits yet.
        self.refresh().await?;
        let opened = self.inner.open(Some(&id.0), heap).await;
        // Accept a session of another architecture, so that it can be migrated. A restore checks its deltas anyway.
        if matches!(opened, Err(Error::Architecture { .. })) {
            return Ok(());
        }
        let process = opened.map_err(|error| match error {
            Error::Damaged { heap, reason } => Error::Unfit { heap, reason },
            error => error,
        })?;
        process.into_session().close().await;
        Ok(())
    }

    async fn import_engine(&self, id: EngineId, engine: SessionFileEngine) -> Result<(), Error> {
        let imported = self.inner.engines.import(id, parts_of(engine)).await;
        imported.map_err(|error| Error::engine(id, error))
    }

    pub(super) async fn import_commit(
        &self,
        caller: &Caller,
        imported: ImportedCommit,
        pin: &mut CollectionPin,
    ) -> Result<(), Error> {
        let ImportedCommit {
            engine,
            parent,
            heap,
            delta,
            language,
            trimmed_runs,
            record: commit,
        } = imported;
        // The importer could have written the file, whichever principals it names.
        let mut contributors = Contributors::of(&caller.principal);
        contributors.include(commit.contributors.as_ref());
        let pending = PendingCommit {
            engine,
            claim: None,
            parent,
            delta,
            reply: Reply {
                bytes: commit.reply,
                end_of_task: FinishTask::default(),
                step: None,
                packs: commit
                    .packs
                    .iter()
                    .flat_map(|pack| BlobId::try_from(&pack[..]))
                    .collect(),
            },
            code: &commit.code,
            language,
            principal: &commit.principal,
            contributors: (!contributors.is_empty()).then_some(contributors),
            allowlists: commit.restrictions.unwrap_or_default().into(),
            trimmed_runs,
            is_copy: true,
            migrated_session: None,
            owner: &caller.owner,
            key: None,
            task: None,
        };
        pin.advance(&heap.0).await?;
        match self.inner.cluster.state().commit(&heap.0).await? {
            None => {
                self.inner.commit(pending, &mut || {}).await?;
            }
            Some(known) if known.packs == commit.packs => {}
            Some(_) => self.require_packs(heap, &pending.reply.packs).await?,
        }
        Ok(())
    }

    /// Checks that the history of an existing heap lists `packs`. A heap's id does not cover that list, so an altered
    /// file may have created the heap without them.
    #[boxed]
    async fn require_packs(&self, heap: HeapId, packs: &[BlobId]) -> Result<(), Error> {
        let mut missing: HashSet<Vec<u8>> = packs.iter().map(|pack| pack.0.to_vec()).collect();
        let mut commits = Ancestors::of(self.inner.cluster.state(), &heap.0);
        while !missing.is_empty() {
            let commit = commits.next().await?;
            for pack in &commit.ok_or(Error::ConflictingImport { heap })?.packs {
                missing.remove(pack);
            }
        }
        Ok(())
    }
}
