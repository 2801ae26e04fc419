//! Pyodide, the glue and the wheels of one package list. Commits store this JSON and heaps of older engines read it, so
//! field names must not change.

use std::collections::{BTreeMap, HashMap};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use runs::packages::PackageFiles;
use runs::workspace::SpooledPack;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use storage::BlobId;

/// The packs that no template refers to yet.
pub type UnstoredPacks = HashMap<BlobId, SpooledPack>;

/// Everything that a heap needs to run Python.
#[derive(Clone, Serialize, Deserialize)]
pub struct Distribution {
    /// Pyodide's version.
    pub pyodide: String,
    pub runtime: Archive,
    pub glue: Archive,
    pub wheels: Vec<Wheel>,
}

/// One Python package.
#[derive(Clone, Serialize, Deserialize)]
pub struct Wheel {
    pub name: String,
    pub version: String,
    pub file_name: String,
    pub sha256: String,
    /// `site`, or `dynlib` for a shared library.
    pub install_dir: String,
    /// The names of its top-level modules.
    pub imports: Vec<String>,
    /// The names of the wheels that it needs.
    pub depends: Vec<String>,
    /// Its unevaluated requirements.
    pub requires: Vec<String>,
    /// Contains only the wheel file.
    pub archive: Archive,
}

/// A directory in the format of an npm package: see `Installed` in the worker's `modules/installed.js`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Archive {
    /// `name@version`. The name has a `+`, which no npm package can have.
    pub id: String,
    /// The hash of the concatenated files.
    pub integrity: String,
    /// Each pack and the size of its contents.
    pub packs: Vec<(BlobId, usize)>,
    pub index_end: usize,
    pub code_end: usize,
}

impl Distribution {
    pub fn archives(&self) -> impl Iterator<Item = &Archive> {
        let wheels = self.wheels.iter().map(|wheel| &wheel.archive);
        [&self.runtime, &self.glue].into_iter().chain(wheels)
    }
}

impl Archive {
    /// Packs files. This is CPU-intensive, so do not call it on a runtime thread.
    pub fn pack(id: String, files: BTreeMap<String, Vec<u8>>) -> (Self, Vec<SpooledPack>) {
        let mut hash = Sha256::new();
        for contents in files.values() {
            hash.update(contents);
        }
        let files = PackageFiles::pack(files);
        (Self::new(id, &hash.finalize(), &files), files.packs)
    }

    pub fn new(id: String, sha256: &[u8], files: &PackageFiles) -> Self {
        Self {
            id,
            integrity: format!("sha256-{}", BASE64_STANDARD.encode(sha256)),
            packs: files
                .packs
                .iter()
                .map(|pack| (pack.id, pack.contents_bytes))
                .collect(),
            index_end: files.index_end,
            code_end: files.code_end,
        }
    }
}
