//! Reads the dependencies and the top-level modules of a wheel, which is a ZIP file. Only the worker unpacks wheels.

use std::collections::BTreeSet;
use std::io::Read as _;

use flate2::read::DeflateDecoder;

const END_SIGNATURE: &[u8] = b"PK\x05\x06";
const ENTRY_SIGNATURE: &[u8] = b"PK\x01\x02";
const ENTRY_HEADER_BYTES: usize = 46;
const LOCAL_HEADER_BYTES: usize = 30;
const STORED: usize = 0;
const DEFLATED: usize = 8;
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
        let end = &wheel[memchr::memmem::rfind(wheel, END_SIGNATURE)?..];
        let mut entry = wheel.get(field(end, 16, 4)?..)?;
        let mut imports = BTreeSet::new();
        let mut metadata_entry = None;
        while entry.starts_with(ENTRY_SIGNATURE) && imports.len() <= IMPORTS_MAX {
            let path_end = ENTRY_HEADER_BYTES + field(entry, 28, 2)?;
            let path = String::from_utf8_lossy(entry.get(ENTRY_HEADER_BYTES..path_end)?);
            if path
                .strip_suffix(".dist-info/METADATA")
                .is_some_and(|name| !name.contains('/'))
            {
                metadata_entry = Some(entry);
            }
            imports.extend(top_level_module(&path).map(str::to_owned));
            let extra_bytes = field(entry, 30, 2)?;
            let comment_bytes = field(entry, 32, 2)?;
            entry = entry.get(path_end + extra_bytes + comment_bytes..)?;
        }
        let metadata = contents(wheel, metadata_entry?)?;
        (imports.len() <= IMPORTS_MAX).then(|| Self {
            imports: imports.into_iter().collect(),
            requires: requires(&String::from_utf8_lossy(&metadata)),
        })
    }
}

/// Reads a little-endian number.
fn field(record: &[u8], offset: usize, length: usize) -> Option<usize> {
    let bytes = record.get(offset..offset + length)?;
    Some(
        bytes
            .iter()
            .rfold(0, |number, byte| (number << 8) | usize::from(*byte)),
    )
}

/// Decompresses the file that an entry of the central directory describes.
fn contents(wheel: &[u8], entry: &[u8]) -> Option<Vec<u8>> {
    let method = field(entry, 10, 2)?;
    let compressed_bytes = field(entry, 20, 4)?;
    let local_header = wheel.get(field(entry, 42, 4)?..)?;
    let start = LOCAL_HEADER_BYTES + field(local_header, 26, 2)? + field(local_header, 28, 2)?;
    let data = local_header.get(start..start + compressed_bytes)?;
    let mut bytes = Vec::new();
    let read = match method {
        STORED => data.take(METADATA_BYTES_MAX).read_to_end(&mut bytes),
        DEFLATED => DeflateDecoder::new(data)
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
