//! Loads the engine that is embedded in the binary.

use std::sync::{Arc, Mutex, PoisonError};

use process_image::EngineId;
use process_image::base::BuiltEngine;

use super::program::Program;
use super::{Engine, EngineError, EngineMetadata, base_cache, node_binary};

/// The embedded engine, which is loaded once per process.
static EMBEDDED: Mutex<Option<Arc<Engine>>> = Mutex::new(None);

impl Engine {
    /// Returns the engine embedded in this binary. The first call blocks, for seconds if it has to capture the base
    /// image.
    ///
    /// # Errors
    /// The in-memory files could not be created, or the base image could not be captured.
    pub fn embedded(built: BuiltEngine) -> Result<Arc<Self>, EngineError> {
        let mut loaded = EMBEDDED.lock().unwrap_or_else(PoisonError::into_inner);
        match &*loaded {
            Some(engine) => Ok(Arc::clone(engine)),
            None => {
                let engine = Arc::new(load(built)?);
                node_binary::release(built.program);
                Ok(Arc::clone(loaded.insert(engine)))
            }
        }
    }

    /// The hash of the worker executable, if the base image was captured on this machine. Other machines with the same
    /// binary then have a different engine.
    pub fn captured_from(&self) -> Option<[u8; 32]> {
        self.captured_from
    }
}

fn load(built: BuiltEngine) -> Result<Engine, EngineError> {
    let packed_program = Some(built.packed_program.into());
    let Some(base) = built.base else {
        let program = Program::load(built.program)?;
        let base = base_cache::load_or_capture(&program, built.program_sha256)?;
        let id = EngineId(base.engine_id);
        return Ok(Engine {
            pages_touched: base.pages_touched,
            captured_from: Some(built.program_sha256),
            packed_program,
            ..Engine::assemble(id, base.facts, built.program, program, base.image.into())?
        });
    };
    let facts = EngineMetadata {
        v8_version: base.v8_version.to_owned(),
        v8_flags: base.v8_flags.to_owned(),
        cpu_baseline: base.cpu_baseline.to_owned(),
        constants_used: base.constants_used.to_vec(),
    };
    Ok(Engine {
        pages_touched: base.pages_touched.to_vec(),
        packed_program,
        packed_base_image: Some(base.packed_base_image.into()),
        ..Engine::assemble(
            base.id,
            facts,
            built.program,
            Program::load_embedded(built.program)?,
            base.base_image.into(),
        )?
    })
}
