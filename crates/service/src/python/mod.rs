//! Obtains Pyodide and its packages, serves them to runs, and builds the Python template. See `DESIGN.md`.
//!
//! * `setup`: the background task; `template`: the stored templates.
//! * `resolver`: chooses the wheels; `sources`: downloads and verifies them; `lock_file`, `index`: their formats.
//! * `distribution`: the result; `provider`: answers a worker's requests for it.
//! * `glue_files`: embeds `glue/`, which runs in the worker.

mod distribution;
mod error;
mod glue_files;
mod index;
mod lock_file;
mod provider;
mod resolver;
mod setup;
mod sources;
mod template;

pub use self::setup::PythonSetup;
