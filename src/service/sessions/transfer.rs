//! A session leaves a cluster as one file, and comes into another.

use std::collections::HashSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::names::Name;
use cluster::proto::session_file_record::Record;
use cluster::proto::{FinishTask, SessionFileCommit, SessionFileEngine, SessionFileHeader};
use futures::{Stream, StreamExt as _};

use super::commit::{Committed, Wanted, language_of};
use super::file::{SessionDecoder, SessionEncoder};
use super::making::Begins;
use super::owner::check_name;
use super::{Error, HeapId, Reply, SessionInfo, Sessions};
use crate::caller::Caller;
use crate::record_file::FileError;
use crate::service::engines::Parts;
use crate::service::workspace::Pack;
use crate::storage::BlobId;
use crate::workers::{EngineId, Facts};

/// So many imports are under way at a time; the others wait.
pub(super) const IMPORTS_MAX: usize = 2;
/// So many exports with an engine are under way at a time: each has one in memory.
pub(super) const ENGINE_EXPORTS_MAX: usize = 4;
/// A file of which nothing comes for so long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Program and base image of an engine, compressed, are smaller.
const ENGINE_BYTES_MAX: usize = 256 << 20;
/// What a record has beside its delta or its engine: code and reply, which have limits of their own.
const RECORD_REST: usize = 64 << 20;
/// After the last commit the session is made in this time.
const MAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// A pack is durable in this time.
const PACK_TIMEOUT: Duration = Duration::from_secs(60);

/// What a file has of a heap: a pack that its commit is the first to name, or else the commit.
type Part = (HeapId, Option<Vec<u8>>);

/// The engine that a session's file brings along, if it does.
///
/// # Errors
/// It is no such file, or a damaged one; or it can't be read.
pub fn engine_in(mut file: impl io::Read) -> Result<Option<Parts>, FileError> {
    let mut decoder = SessionDecoder::new(ENGINE_BYTES_MAX + RECORD_REST);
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
        facts: Facts {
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
    /// The bytes of a session's file: all that led to where it stands, with its engine if that is wanted.
    ///
    /// # Errors
    /// As [`Error`] tells; later ones end the stream.
    pub async fn export(
        &self,
        caller: &Caller,
        name: &str,
        with_engine: bool,
    ) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + use<>, Error> {
        let deadline = caller.deadline();
        let record = self.record(caller, name).await?;
        let mut heaps = Vec::new();
        let mut next = HeapId::from_record(&record.heap_id)?;
        while let Some(heap) = next {
            let commit = self.commit_at(heap).await?;
            next = HeapId::from_record(&commit.parent)?;
            heaps.push((heap, commit.packs));
        }
        let header = SessionFileHeader {
            name: Name::of_record(&record.name).plain().to_owned(),
            engine_id: record.engine_id.clone(),
            commits: heaps.len() as u64,
        };
        let mut encoder = SessionEncoder::new();
        let mut first = vec![encoder.record(Record::Header(header))];
        let mut place = None;
        if with_engine {
            let free = Arc::clone(&self.inner.engine_exports).acquire_owned();
            let free = tokio::time::timeout_at(deadline.into(), free).await;
            let free = free.map_err(|_| Error::Unavailable {
                reason: format!("{ENGINE_EXPORTS_MAX} engines are on their way already").into(),
            })?;
            place = Some(free.expect("it is never closed"));
            let id = EngineId(record.engine_id[..].try_into().map_err(|_| Error::Record)?);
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
        let first = futures::stream::iter(first.into_iter().map(Ok));
        let (mut parts, mut sent) = (Vec::<Part>::new(), HashSet::new());
        for (heap, packs) in heaps.into_iter().rev() {
            let unsent = packs.into_iter().filter(|pack| sent.insert(pack.clone()));
            parts.extend(unsent.map(Some).chain([None]).map(|pack| (heap, pack)));
        }
        // One part is in memory at a time.
        let begin = (self.clone(), parts.into_iter(), Some(encoder), place);
        let rest =
            futures::stream::try_unfold(begin, |(sessions, mut parts, encoder, place)| async {
                // Whoever asks for the commits has taken the engine.
                drop(place);
                let Some(mut encoder) = encoder else {
                    return Ok(None);
                };
                let record = match parts.next() {
                    None => return Ok(Some((encoder.end(), (sessions, parts, None, None)))),
                    Some((heap, None)) => Record::Commit(sessions.commit_file(heap).await?),
                    Some((heap, Some(pack))) => {
                        Record::Pack(sessions.inner.blob(heap, &pack).await?.into())
                    }
                };
                let bytes = encoder.record(record);
                Ok(Some((bytes, (sessions, parts, Some(encoder), None))))
            });
        Ok(first.chain(rest))
    }

    async fn commit_file(&self, heap: HeapId) -> Result<SessionFileCommit, Error> {
        let inner = &self.inner;
        let record = self.commit_at(heap).await?;
        let (code, reply) = inner.record_of(heap, &record).await?;
        let (language, principal) = (record.language.clone(), record.principal.clone());
        Ok(SessionFileCommit {
            heap_id: heap.0.to_vec(),
            packs: record.packs.clone(),
            delta: inner.delta(heap, record).await?.to_vec(),
            reply,
            code,
            language,
            principal,
        })
    }

    /// Makes a session of a file, once it could be opened. Every heap gets the name that it had: a heap's name is a
    /// hash over all that led to it, and is compared.
    ///
    /// # Errors
    /// As [`Error`] tells. What was read until then is garbage that goes.
    pub async fn import<E>(
        &self,
        caller: &Caller,
        name: String,
        file: impl Stream<Item = Result<Bytes, E>> + Send,
    ) -> Result<SessionInfo, Error> {
        check_name(&name)?;
        let inner = &self.inner;
        let _place = inner.imports.acquire().await.expect("it is never closed");
        let delta = usize::try_from(inner.limits.delta_bytes_max).unwrap_or(usize::MAX);
        let mut decoder = SessionDecoder::new(delta.max(ENGINE_BYTES_MAX) + RECORD_REST);
        let mut file = std::pin::pin!(file);
        let mut header: Option<(SessionFileHeader, EngineId)> = None;
        let (mut heap, mut commits, mut ended) = (None, 0, false);
        let (mut packs, _naming) = (HashSet::new(), inner.blobs.naming());
        loop {
            let next = tokio::time::timeout(SILENCE_MAX, file.next()).await;
            let Some(bytes) = next.map_err(|_| FileError::Unread)? else {
                break;
            };
            decoder.push(&bytes.map_err(|_| FileError::Unread)?);
            while let Some(record) = decoder.next()? {
                match (record, &header) {
                    _ if ended => return Err(FileError::Damaged.into()),
                    (Record::Header(found), None) => {
                        let id = found.engine_id[..].try_into();
                        let id = EngineId(id.map_err(|_| FileError::Damaged)?);
                        header = Some((found, id));
                    }
                    (Record::Engine(engine), Some((_, id))) => self.bring(*id, engine).await?,
                    (Record::Pack(pack), Some(_)) if Pack::is_one(&pack) => {
                        let put = Box::pin(inner.blobs.put(pack, Instant::now() + PACK_TIMEOUT));
                        packs.insert(put.await.map_err(Error::not_durable)?.0.to_vec());
                    }
                    // A blob that the file does not have would come out with the next export, whose ever it is.
                    (Record::Commit(commit), Some((_, id)))
                        if commit.packs.iter().all(|pack| packs.contains(pack)) =>
                    {
                        if commits == 0 {
                            self.takes(*id).await?;
                        }
                        heap = Some(self.bring_commit(caller, *id, heap, commit).await?);
                        commits += 1;
                    }
                    (Record::End(_), Some((header, _))) if header.commits == commits => {
                        ended = true;
                    }
                    _ => return Err(FileError::Damaged.into()),
                }
            }
        }
        let (_, id) = header
            .filter(|_| ended && decoder.is_empty())
            .ok_or(FileError::Damaged)?;
        if heap.is_none() {
            self.takes(id).await?;
        }
        self.try_open(id, heap).await?;
        let deadline = Instant::now() + MAKE_TIMEOUT;
        let begins = Begins {
            heap,
            engine_id: id.0.to_vec(),
            allow_net: Vec::new(),
        };
        self.create_at(caller, &name, begins, deadline).await
    }

    async fn takes(&self, id: EngineId) -> Result<(), Error> {
        let takes = self.inner.engines.takes_sessions(id).await;
        takes.map_err(|error| Error::engine(id, error))
    }

    /// The names only say that the file is as it was written. Whether its engine runs here, and whether the deltas
    /// follow on each other, a process shows.
    async fn try_open(&self, id: EngineId, heap: Option<HeapId>) -> Result<(), Error> {
        // What was committed through another node may not be here yet.
        self.refresh().await?;
        let opened = self.inner.open(Some(&id.0), heap).await;
        let live = opened.map_err(|error| match error {
            Error::Damaged { heap, reason } => Error::Unfit { heap, reason },
            error => error,
        })?;
        live.into_session().close().await;
        Ok(())
    }

    async fn bring(&self, id: EngineId, engine: SessionFileEngine) -> Result<(), Error> {
        let brought = self.inner.engines.bring(id, parts_of(engine)).await;
        brought.map_err(|error| Error::engine(id, error))
    }

    async fn bring_commit(
        &self,
        caller: &Caller,
        engine: EngineId,
        parent: Option<HeapId>,
        commit: SessionFileCommit,
    ) -> Result<HeapId, Error> {
        let wanted = Wanted {
            engine,
            session: None,
            parent,
            delta: BlobId::of_large(commit.delta.into()).await,
            reply: Reply {
                bytes: commit.reply,
                end_of_task: FinishTask::default(),
                step: None,
                packs: commit
                    .packs
                    .iter()
                    .flat_map(|it| BlobId::try_from(&it[..]))
                    .collect(),
            },
            code: &commit.code,
            language: language_of(&commit.language).ok_or(FileError::Damaged)?,
            principal: &commit.principal,
            owner: &caller.owner,
            key: None,
            task: None,
        };
        let heap = wanted.heap().await;
        if heap.0[..] != commit.heap_id {
            return Err(FileError::Damaged.into());
        }
        if self.inner.cluster.state().commit(&heap.0).await?.is_some() {
            return Ok(heap);
        }
        match self.inner.commit(wanted, &mut || {}).await? {
            Committed::Mine(heap) | Committed::Before(heap) => Ok(heap),
        }
    }
}
