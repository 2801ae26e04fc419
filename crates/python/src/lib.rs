//! Obtains Pyodide and its packages, serves them to runs, and builds the Python template. See `DESIGN.md`.
//!
//! Code belongs here if it provides the interpreter or runs inside it. A Python run itself takes the same path through
//! `runs` as any other.
//!
//! * `setup`: the background task; `local`: its form without sessions; `template`: the stored templates.
//! * `second_template`: when the template with SciPy is built or loaded.
//! * `builder`: obtains a template's layers; `cache`: keeps them in the user's cache directory.
//! * `resolver`, `demands`: choose the wheels; `sources`, `runtime`: download and verify; `lock_file`, `index`: formats.
//! * `distribution`: the stored result; `supply`: assembles and extends it; `provider`: answers a worker's requests.
//! * `bytecode`: compiles each wheel's modules once, for all sessions.
//! * `glue_files`: embeds `glue/`, which runs in the worker; `time_zones`: the database that comes with it.

mod builder;
mod bytecode;
mod cache;
mod demands;
mod distribution;
mod error;
mod glue_files;
mod index;
mod local;
mod lock_file;
mod provider;
mod resolver;
mod runtime;
mod second_template;
mod setup;
mod sources;
mod supply;
mod template;
mod time_zones;

pub use self::setup::PythonSetup;
