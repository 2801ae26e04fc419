//! Reads the dependencies and the top-level modules of a wheel, which is a ZIP file. Only the worker unpacks wheels.

use std::collections::BTreeSet;
use std::io::Read as _;

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, ZipArchive};

/// The headers come first. The rest of the file is the project's description.
const METADATA_BYTES_MAX: u64 = 1 << 20;
const IMPORTS_MAX: usize = 1000;

/// What a wheel provides and needs.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WheelMetadata {
    /// The names of the top-level modules.
    pub imports: Vec<String>,
    /// The values of `Requires-Dist`.
    pub requires: Vec<String>,
}

impl WheelMetadata {
    /// Returns `None` unless `wheel` is a ZIP file with a `METADATA` file.
    pub fn read(wheel: &[u8]) -> Option<Self> {
        let archive = ZipArchive::from_slice(wheel).ok()?;
        let mut imports = BTreeSet::new();
        let mut metadata_entry = None;
        for entry in archive.entries() {
            let entry = entry.ok()?;
            let path = String::from_utf8_lossy(entry.file_path().as_bytes());
            if path
                .strip_suffix(".dist-info/METADATA")
                .is_some_and(|name| !name.contains('/'))
            {
                metadata_entry = Some((entry.wayfinder(), entry.compression_method()));
            }
            imports.extend(top_level_module(&path).map(str::to_owned));
            if imports.len() > IMPORTS_MAX {
                return None;
            }
        }
        let (location, method) = metadata_entry?;
        let metadata = decompress(archive.get_entry(location).ok()?.data(), method)?;
        Some(Self {
            imports: imports.into_iter().collect(),
            requires: requires(&String::from_utf8_lossy(&metadata)),
        })
    }
}

fn decompress(data: &[u8], method: CompressionMethod) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = match method {
        CompressionMethod::STORE => data.take(METADATA_BYTES_MAX).read_to_end(&mut bytes),
        CompressionMethod::DEFLATE => DeflateDecoder::new(data)
            .take(METADATA_BYTES_MAX)
            .read_to_end(&mut bytes),
        _ => return None,
    };
    read.is_ok().then_some(bytes)
}

fn top_level_module(path: &str) -> Option<&str> {
    let relocated = [".data/purelib/", ".data/platlib/"]
        .into_iter()
        .find_map(|scheme| path.split_once(scheme));
    let path = relocated.map_or(path, |(_, inner)| inner);
    let (name, _) = path.split_once('/').or_else(|| path.split_once('.'))?;
    let is_module = [".py", ".so"].iter().any(|suffix| path.ends_with(suffix));
    let is_identifier = (1..=255).contains(&name.len())
        && name
            .chars()
            .all(|next| next.is_alphanumeric() || next == '_');
    (is_module && is_identifier).then_some(name)
}

fn requires(metadata: &str) -> Vec<String> {
    let metadata = metadata.replace("\r\n", "\n");
    let headers = metadata.split("\n\n").next().unwrap_or_default();
    let unfolded = headers.replace("\n ", " ").replace("\n\t", " ");
    unfolded
        .lines()
        .filter_map(|line| line.split_once(':'))
        .filter(|(name, _)| name.eq_ignore_ascii_case("requires-dist"))
        .map(|(_, value)| value.trim().to_owned())
        .collect()
}
