//! The serialized form of an engine, used for storage and transfer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use bytes::Bytes;
use cluster::proto::{EngineRecord, EngineState};
use storage::BlobId;
use supervisor::{Engine, EngineError, EngineId, EngineMetadata, unpack};

use super::{Engines, Error, WRITE_TIMEOUT};
use crate::blobs::CollectionPin;

/// Time limit for storing an engine's blobs.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(120);

/// The components of an engine, with the binary and the base image compressed.
#[derive(Clone)]
pub struct Parts {
    /// The engine's metadata, such as its V8 version and flags.
    pub facts: EngineMetadata,
    /// The compressed worker binary.
    pub program: Bytes,
    /// The compressed base image.
    pub base_image: Bytes,
}

impl Parts {
    /// Returns the components of a loaded engine.
    ///
    /// # Errors
    /// Fails if memory for the components cannot be allocated.
    pub(super) async fn of(engine: Arc<Engine>) -> Result<Self, EngineError> {
        let facts = engine.facts().clone();
        let packed = spawn_blocking(move || engine.packed_parts()).await;
        let [program, base_image] = packed.expect("packing does not panic")?;
        Ok(Self {
            facts,
            program,
            base_image,
        })
    }

    /// Decompresses the binary and the base image. This blocks the thread.
    ///
    /// # Errors
    /// Fails if the compressed data is damaged.
    pub(super) fn unpacked(&self) -> Result<(Vec<u8>, Vec<u8>), EngineError> {
        let malformed = |part| move |_| EngineError::Malformed { part };
        let program = unpack(&self.program).map_err(malformed("program"))?;
        let base_image = unpack(&self.base_image).map_err(malformed("base image"))?;
        Ok((program, base_image))
    }

    /// Computes the engine's id from its components. This blocks the thread.
    ///
    /// # Errors
    /// Fails if the compressed data is damaged.
    pub fn id(&self) -> Result<EngineId, EngineError> {
        let (program, base_image) = self.unpacked()?;
        let flags = &self.facts.v8_flags;
        Ok(process_image::base::engine_id(&program, &base_image, flags))
    }
}

impl Engines {
    /// Returns an engine's components, from memory for this node's own engine and otherwise from the cluster.
    ///
    /// # Errors
    /// Fails if the engine is unknown or not stored, or if its blobs cannot be read.
    pub async fn parts(&self, id: EngineId) -> Result<Parts, Error> {
        if id == self.own().id() {
            return Ok(Parts::of(Arc::clone(self.own())).await?);
        }
        let record = self.0.cluster.state().engine(&id.0).await?;
        self.fetch(record).await
    }

    pub(super) async fn fetch(&self, record: Option<EngineRecord>) -> Result<Parts, Error> {
        let record = record.ok_or(Error::Unknown)?;
        let blob = |hash: &[u8]| BlobId::try_from(hash).map_err(|_| Error::NotKept);
        Ok(Parts {
            program: self.0.blobs.get(blob(&record.worker_blob)?).await?,
            base_image: self.0.blobs.get(blob(&record.base_image_blob)?).await?,
            facts: facts_of(record),
        })
    }

    /// Checks that an engine accepts new sessions. It must be registered, or be this node's own, which this registers.
    ///
    /// # Errors
    /// Fails if the engine is unknown, forbidden or retired, or if the cluster is unavailable.
    pub async fn require_accepts_sessions(&self, id: EngineId) -> Result<(), Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let state = self.0.cluster.linearizable(deadline).await?;
        match state.engine(&id.0).await? {
            Some(record) if record.is_suspended() => Err(Error::Suspended),
            Some(record) if record.state() != EngineState::Allowed => Err(Error::Closed),
            _ if id == self.local().id() => self.register_local().await,
            Some(_) => Ok(()),
            None => Err(Error::Unknown),
        }
    }

    /// Registers an engine, so that [`Engines::import`] accepts its components.
    ///
    /// # Errors
    /// Fails if an operator has forbidden or retired the engine, or if the write fails.
    pub async fn add(&self, id: EngineId, facts: &EngineMetadata) -> Result<(), Error> {
        self.put(id, facts, Vec::new(), Vec::new()).await?;
        self.require_accepts_sessions(id).await
    }

    /// Stores an imported engine. The engine must already be registered: a worker binary sandboxes itself, and an
    /// unknown binary might not.
    ///
    /// # Errors
    /// Fails if the engine is not registered, its components do not match `id`, or they cannot be stored.
    pub async fn import(&self, id: EngineId, parts: Parts) -> Result<(), Error> {
        if id == self.local().id() {
            return self.register_local().await;
        }
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let state = self.0.cluster.linearizable(deadline).await?;
        let record = state.engine(&id.0).await?.ok_or(Error::Foreign)?;
        if !record.worker_blob.is_empty() {
            return Box::pin(self.replace_lost_blobs(&record, parts)).await;
        }
        // Use the metadata that the cluster already has, because the file is untrusted.
        let parts = Parts {
            facts: facts_of(record),
            ..parts
        };
        let checked = parts.clone();
        let found = spawn_blocking(move || checked.id()).await;
        let found = found.expect("hashing does not panic")?;
        if found != id {
            let expected = id;
            return Err(EngineError::Different { found, expected }.into());
        }
        self.store(id, parts).await
    }

    /// Stores the components as blobs and records them in the engine's record.
    pub(super) async fn store(&self, id: EngineId, parts: Parts) -> Result<(), Error> {
        let stored = self.try_store(id, parts.clone()).await;
        if !matches!(stored, Err(Error::Refused { .. })) {
            return stored;
        }
        // With a short --heap-ttl-secs, the first blob can be collected while the second is written. Only the retry
        // takes a pin, because a crash would leave it to hold up collection until its lease ends.
        let mut pin = CollectionPin::for_backup(self.0.cluster.clone());
        if pin.renew_if_due().await.is_err() {
            return stored;
        }
        self.try_store(id, parts).await
    }

    async fn try_store(&self, id: EngineId, parts: Parts) -> Result<(), Error> {
        let deadline = Instant::now() + STORE_TIMEOUT;
        let blobs = &self.0.blobs;
        let references = blobs.reference_guard().listing();
        let mut hashes = [Vec::new(), Vec::new()];
        for (hash, bytes) in hashes.iter_mut().zip([parts.program, parts.base_image]) {
            let (blob, bytes) = BlobId::of_large(bytes).await;
            references.add(blob);
            *hash = blobs.put_as(blob, bytes, deadline).await?.0.to_vec();
        }
        let [program, base_image] = hashes;
        self.put(id, &parts.facts, program, base_image).await
    }
}

fn facts_of(record: EngineRecord) -> EngineMetadata {
    EngineMetadata {
        v8_version: record.v8_version,
        v8_flags: record.v8_flags,
        cpu_baseline: record.cpu_baseline,
        constants_used: record.constants_used,
    }
}
