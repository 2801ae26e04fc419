//! An engine: a worker executable together with its base image.

pub(crate) mod base_cache;
pub(super) mod cpu_patch;
mod embedded;
pub(super) mod file;
mod node_binary;
pub(super) mod program;
pub(super) mod sealed_file;

use std::borrow::Cow;
use std::env::consts::ARCH;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use process_image::base;
use process_image::entry_plan::{InitialMemory, plan, plan_with_own};
use process_image::fold::FoldedState;
use process_image::{Bounds, EngineId, Extents, ImageHeader};
use rustix::fs::MemfdFlags;
use serde::{Deserialize, Serialize};
use worker_protocol::layout::{
    CAPABILITIES_OFFSET, CONTINUES_IN_PLACE, MAPS_FILES, PAGE, RECEIVES_PAGES, TABLE_START,
};
use worker_protocol::{Step, ZygoteReady};

use self::program::Program;
use self::sealed_file::{maps_privately, seal, sealable_file, sealed_file};

/// Maximum number of pages in a base image (1 GiB).
const BASE_PAGES_MAX: u64 = 1 << 18;

/// Metadata that the worker reported when the base image was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineMetadata {
    /// The version of V8.
    pub v8_version: String,
    /// V8's flags.
    pub v8_flags: String,
    /// The CPU features that the engine requires.
    pub cpu_baseline: String,
    /// The huge pages of read-only data that runs use.
    pub constants_used: Vec<u64>,
}

impl From<ZygoteReady> for EngineMetadata {
    fn from(ready: ZygoteReady) -> Self {
        Self {
            v8_version: ready.v8_version,
            v8_flags: ready.v8_flags,
            cpu_baseline: ready.cpu_baseline,
            constants_used: ready.constants_used,
        }
    }
}

/// A worker executable with its base image. All processes of an engine start from the same pages, and their saved
/// state is valid only for this engine.
pub struct Engine {
    id: EngineId,
    facts: EngineMetadata,
    base: ImageHeader,
    bounds: Bounds,
    image: File,
    base_bytes: Cow<'static, [u8]>,
    program: Program,
    /// The encoded entry plan that loads the base image into a newly started worker.
    plan: Vec<u8>,
    /// The pages of the base image that every run needs. They are known only for the embedded engine.
    pages_touched: Vec<u64>,
    captured_from: Option<[u8; 32]>,
    /// The compressed executable, if the build or an engine file provided it.
    packed_program: Option<Cow<'static, [u8]>>,
    /// The compressed base image, if the build or an engine file provided it.
    packed_base_image: Option<Cow<'static, [u8]>>,
}

/// Why an engine could not be loaded on this node.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The executable, the base image or the engine file is invalid.
    #[error("the engine's {part} is damaged or comes from another version of mcp-v8")]
    Malformed {
        /// The invalid part.
        part: &'static str,
    },
    /// The bytes belong to a different engine.
    #[error("expected engine {expected}, but the data belongs to engine {found}")]
    Different {
        /// The id computed from the bytes.
        found: EngineId,
        /// The requested id.
        expected: EngineId,
    },
    /// The engine was built for another architecture.
    #[error("engine {id} is for {architecture}, but this machine is {ARCH}")]
    Architecture {
        /// The engine.
        id: EngineId,
        /// The engine's architecture.
        architecture: &'static str,
    },
    /// This CPU cannot run the engine.
    #[error("engine {id} requires CPU features that this machine lacks: {}", missing.join(", "))]
    Cpu {
        /// The engine.
        id: EngineId,
        /// The missing CPU features.
        missing: Vec<&'static str>,
    },
    /// The base image could not be created.
    #[error("failed to create the base image")]
    Base(#[from] base::BaseError),
    /// The engine's in-memory files could not be created.
    #[error("failed to allocate memory for the engine: {0}")]
    Memory(#[from] io::Error),
}

impl Engine {
    /// Loads an engine from its executable and base image.
    ///
    /// # Errors
    /// The bytes are not a valid engine, this CPU cannot run it, or its in-memory files could not be created.
    pub fn load(
        facts: EngineMetadata,
        program: &[u8],
        base_image: Vec<u8>,
    ) -> Result<Arc<Self>, EngineError> {
        let id = base::engine_id(program, &base_image, &facts.v8_flags);
        Self::load_with_id(id, facts, program, base_image).map(Arc::new)
    }

    /// Loads an engine whose id the caller has computed from these bytes.
    fn load_with_id(
        id: EngineId,
        facts: EngineMetadata,
        program: &[u8],
        base_image: Vec<u8>,
    ) -> Result<Self, EngineError> {
        if let Some(architecture) =
            process_image::program::architecture(program).filter(|it| *it != ARCH)
        {
            return Err(EngineError::Architecture { id, architecture });
        }
        let missing = Self::missing_features();
        if !missing.is_empty() {
            return Err(EngineError::Cpu { id, missing });
        }
        let file = Program::load(&cpu_patch::toggle_patch(id, program.into()))?;
        Self::assemble(id, facts, program, file, base_image.into())
    }

    /// Like [`Engine::load`], but first verifies the engine id.
    ///
    /// # Errors
    /// The bytes belong to a different engine, are invalid, need missing CPU features, or do not fit in memory.
    pub fn load_as(
        expected: EngineId,
        facts: EngineMetadata,
        program: &[u8],
        base_image: Vec<u8>,
    ) -> Result<Arc<Self>, EngineError> {
        let found = base::engine_id(program, &base_image, &facts.v8_flags);
        if found != expected {
            return Err(EngineError::Different { found, expected });
        }
        Self::load_with_id(found, facts, program, base_image).map(Arc::new)
    }

    /// Creates an engine from a worker executable and additional V8 flags, by generating its base image.
    ///
    /// # Errors
    /// The worker does not start.
    pub fn of_program(program: &[u8], more_v8_flags: &str) -> Result<Arc<Self>, EngineError> {
        let file = Program::load(program)?;
        let image = io::Cursor::new(Vec::new());
        let (ready, image) = base::make(&file.path(), more_v8_flags, image)?;
        Self::load(ready.into(), program, image.into_inner())
    }

    fn assemble(
        id: EngineId,
        facts: EngineMetadata,
        program_bytes: &[u8],
        program: Program,
        base_bytes: Cow<'static, [u8]>,
    ) -> Result<Self, EngineError> {
        let variables = process_image::program::variables(program_bytes);
        let variables = variables.ok_or(EngineError::Malformed { part: "program" })?;
        let bounds = base::bounds(variables);
        let base = ImageHeader::read(&mut &*base_bytes, &bounds, BASE_PAGES_MAX);
        let base = base.map_err(|_| EngineError::Malformed { part: "base image" })?;
        if base.file_bytes() != base_bytes.len() as u64 {
            return Err(EngineError::Malformed { part: "base image" });
        }
        let steps = plan(&base, InitialMemory::Program);
        Ok(Self {
            id,
            facts,
            plan: steps.into_iter().flat_map(Step::encode).collect(),
            base,
            bounds,
            image: sealed_file("mcp-v8-base-image", MemfdFlags::empty(), &base_bytes)?,
            base_bytes,
            program,
            pages_touched: Vec::new(),
            captured_from: None,
            packed_program: None,
            packed_base_image: None,
        })
    }

    /// The engine id.
    pub fn id(&self) -> EngineId {
        self.id
    }

    /// The engine's metadata.
    pub fn facts(&self) -> &EngineMetadata {
        &self.facts
    }

    /// The worker executable, ready to spawn.
    pub(super) fn program(&self) -> &Program {
        &self.program
    }

    /// Returns the original bytes of the worker executable, without any CPU compatibility patch.
    ///
    /// # Errors
    /// The in-memory file could not be read.
    pub fn program_bytes(&self) -> io::Result<Vec<u8>> {
        let bytes = self.program.bytes()?;
        Ok(cpu_patch::toggle_patch(self.id, bytes.into()).into_owned())
    }

    /// The baseline features that this CPU lacks. The worker runs the same check before it starts V8.
    pub fn missing_features() -> Vec<&'static str> {
        process_image::machine::missing_cpu_features()
    }

    /// The header of the base image.
    pub fn base(&self) -> &ImageHeader {
        &self.base
    }

    /// The contents of the base image file.
    pub fn base_bytes(&self) -> &[u8] {
        &self.base_bytes
    }

    /// A descriptor from which a worker can read the base image.
    pub fn image(&self) -> BorrowedFd<'_> {
        self.image.as_fd()
    }

    /// Returns a new handle to the base image file.
    ///
    /// # Errors
    /// The process is out of file descriptors.
    pub fn image_file(&self) -> io::Result<File> {
        self.image.try_clone()
    }

    /// Whether the engine and this kernel support mapping heaps from a [file](Self::heap_file).
    pub fn maps_files(&self) -> bool {
        self.has_ability(MAPS_FILES) && maps_privately()
    }

    /// Whether a session can start from [an overlay](crate::session::Origin::Overlaid).
    pub fn supports_overlays(&self) -> bool {
        self.maps_files() && self.has_ability(RECEIVES_PAGES)
    }

    /// Whether a parked process can be reused as a spare, which takes the next run in place of a fork.
    pub fn supports_spares(&self) -> bool {
        self.has_ability(CONTINUES_IN_PLACE)
    }

    fn has_ability(&self, ability: u64) -> bool {
        let header = self.base.offset_of((TABLE_START / PAGE) as u64);
        let abilities = header
            .and_then(|at| self.base_bytes[at as usize + CAPABILITIES_OFFSET..].first_chunk());
        abilities.is_some_and(|it| u64::from_le_bytes(*it) & ability != 0)
    }

    /// Creates an empty in-memory file for a heap. It is sealed when a process loads it.
    ///
    /// # Errors
    /// The process is out of file descriptors.
    pub fn heap_file() -> io::Result<File> {
        sealable_file("mcp-v8-heap", MemfdFlags::empty())
    }

    /// Returns the base image as a sealed file, and the encoded entry plan that maps it into any worker. Blocks.
    pub(super) fn mapped_base(&self) -> io::Result<(File, Vec<u8>)> {
        let out = (
            sealable_file("mcp-v8-base-image", MemfdFlags::empty())?,
            Extents::BASE_IMAGE,
        );
        let FoldedState { header, file, .. } =
            FoldedState::of_image((&self.base, &self.base_bytes), out)?;
        seal(&file)?;
        if let Cow::Borrowed(embedded) = self.base_bytes {
            node_binary::release(embedded);
        }
        let steps = plan_with_own(&header, &self.pages_touched.iter().copied().collect());
        Ok((file, steps.into_iter().flat_map(Step::encode).collect()))
    }

    /// The address ranges that a worker's memory may occupy.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// The encoded entry plan that loads the base image into a newly started worker.
    pub fn plan(&self) -> &[u8] {
        &self.plan
    }
}
