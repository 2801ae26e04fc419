//! One run of a Python template as a value, which can be built, kept and opened outside a cluster.

use base::erased::{boxed, spawn_blocking};
use bytes::Bytes;
use cluster::proto::SessionFileCommit;
use common::caller::Caller;
use storage::BlobId;
use stored_data::blobs::{CollectionPin, Pack};
use stored_data::internal_error::RecordKey;
use supervisor::session::{Session, StateLimits};
use supervisor::{EngineId, Language, Workers};

use crate::commit::language_name;
use crate::transfer::reader::ImportedCommit;
use crate::types::HeapIdInputs;
use crate::{Error, HeapId, Sessions, restore};

/// A Python run without a principal, and everything that its commit refers to.
#[derive(Clone)]
pub struct TemplateLayer {
    /// The heap that the run produced.
    pub heap: HeapId,
    /// The heap's engine.
    pub engine: EngineId,
    /// The heap that the run started from.
    pub parent: Option<HeapId>,
    /// The run's code.
    pub code: String,
    /// The run's stored reply.
    pub reply: Bytes,
    /// The delta's hash and bytes.
    pub delta: (BlobId, Bytes),
    /// The packs that the run added.
    pub packs: Vec<Pack>,
}

impl TemplateLayer {
    /// Computes the id of the run's heap.
    pub async fn new(
        engine: EngineId,
        parent: Option<HeapId>,
        code: String,
        reply: Bytes,
        delta: (BlobId, Bytes),
        packs: Vec<Pack>,
    ) -> Self {
        let inputs = HeapIdInputs {
            engine: engine.0,
            parent,
            delta: delta.0,
            reply: &reply,
            code: &code,
            language: language_name(Language::Python),
            principal: "",
        };
        let heap = HeapId::of(&inputs).await;
        Self {
            heap,
            engine,
            parent,
            code,
            reply,
            delta,
            packs,
        }
    }

    /// Opens a process in the heap of the last layer, or in the base image if there is none.
    ///
    /// # Errors
    /// The layers do not apply in sequence, or no process is available.
    #[boxed]
    pub async fn open(
        layers: &[&Self],
        workers: &Workers,
        limits: StateLimits,
    ) -> Result<Session, Error> {
        let deltas = layers
            .iter()
            .map(|layer| (layer.heap, layer.delta.1.clone()));
        restore::open_deltas(workers, deltas.collect(), limits).await
    }
}

impl Sessions {
    /// Returns the workers of the engine in which new heaps start.
    #[boxed]
    pub async fn current_workers(&self) -> Result<Workers, Error> {
        let engine = self.current_engine().await?;
        self.require_open_engine(engine).await?;
        self.inner.workers(&engine.0).await
    }

    /// Commits a layer, whose parent must exist. The returned pin protects its heap from garbage collection.
    #[boxed]
    pub async fn import_layer(&self, layer: &TemplateLayer) -> Result<CollectionPin, Error> {
        let caller = Caller::anonymous_admin();
        self.require_open_engine(layer.engine).await?;
        let references = self.inner.blobs.reference_guard().listing();
        for pack in &layer.packs {
            references.add(pack.id());
            self.import_pack(&caller, pack.id(), pack.blob().clone())
                .await?;
        }
        let commit = ImportedCommit {
            engine: layer.engine,
            parent: layer.parent,
            heap: layer.heap,
            delta: layer.delta.clone(),
            language: Language::Python,
            trimmed_runs: 0,
            record: SessionFileCommit {
                packs: layer
                    .packs
                    .iter()
                    .map(|pack| pack.id().0.to_vec())
                    .collect(),
                reply: layer.reply.to_vec(),
                code: layer.code.clone(),
                ..SessionFileCommit::default()
            },
        };
        let mut pin = CollectionPin::for_import(self.inner.cluster.clone());
        Box::pin(self.import_commit(&caller, commit, &mut pin)).await?;
        // A follower may not have applied the commit yet.
        self.refresh().await?;
        Ok(pin)
    }

    /// Reads the run that produced a template's heap.
    #[boxed]
    pub async fn export_layer(&self, heap: HeapId) -> Result<TemplateLayer, Error> {
        let damaged = |reason: String| Error::Damaged {
            heap,
            reason: reason.into(),
        };
        let key = RecordKey::Commit(&heap.0);
        let commit = self.commit_at(heap).await?;
        let (code, reply) = self.inner.record_of(heap, &commit).await?;
        let mut packs = Vec::new();
        for id in &commit.packs {
            let id = BlobId(key.id("packs", id)?);
            let pack = Pack::of_blob(id, self.inner.blob(heap, &id.0).await?);
            packs.push(pack.ok_or_else(|| damaged(format!("{id} is not a pack")))?);
        }
        let engine = EngineId(key.id("engine_id", &commit.engine_id)?);
        let parent = HeapId::parent_of(&commit)?;
        let stored = self.inner.delta(heap, commit).await?;
        let encoded = spawn_blocking(move || stored.encode()).await;
        let encoded = encoded.map_err(|error| Error::Unavailable {
            reason: error.to_string().into(),
        })?;
        let delta = encoded.map_err(|error| damaged(error.to_string()))?;
        let delta = BlobId::of_large(delta.into()).await;
        Ok(TemplateLayer {
            heap,
            engine,
            parent,
            code,
            reply: reply.into(),
            delta,
            packs,
        })
    }
}
