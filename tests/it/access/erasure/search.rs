//! Finds canaries in files, in every encoding that the node stores.
//!
//! A delta is XORed with its parent, so it shows only what a run wrote to new pages. Canaries in heaps are therefore
//! repeated until they fill some.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use memchr::memmem::find_iter;
use process_image::TokenDelta;
use sha2::{Digest as _, Sha256};

const PREFIX: &str = "canary7q_";
const CANARY_BYTES_MAX: usize = 48;
const NESTING_MAX: u32 = 3;
const ZSTD_MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";
const GZIP_MAGIC: &[u8] = b"\x1f\x8b\x08";

/// The groups and labels of canaries.
type Canaries = BTreeSet<(String, String)>;

/// A text that occurs nowhere else. Both parts consist of letters and digits.
pub fn canary(group: &str, label: &str) -> String {
    format!("{PREFIX}{group}_{label}_")
}

/// The canaries that each file contains.
#[derive(Default)]
pub struct Findings(BTreeMap<PathBuf, Canaries>);

impl Findings {
    /// Searches the names and contents of all files beneath a path.
    pub fn add_tree(&mut self, path: &Path) {
        if let Ok(entries) = fs::read_dir(path) {
            // The disk reserve is large, and nothing is ever written to it.
            for entry in entries
                .flatten()
                .filter(|entry| entry.file_name() != "reserve")
            {
                if !entry.path().is_symlink() {
                    self.add_tree(&entry.path());
                }
            }
        } else {
            self.add_file(path, path.to_owned());
        }
    }

    /// Searches a node's data directory, including the unnamed and deleted files that the node has open there.
    pub fn add_node(&mut self, directory: &Path, pid: u32) {
        self.add_tree(directory);
        let directory = directory.canonicalize().expect("the directory exists");
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).expect("the node is running");
        for descriptor in descriptors.flatten() {
            if let Ok(name) = fs::read_link(descriptor.path())
                && name.starts_with(&directory)
                && !name.exists()
            {
                self.add_file(&descriptor.path(), name);
            }
        }
    }

    /// Searches a text, such as a response, which failures report under `name`.
    pub fn add_text(&mut self, name: &str, text: &str) {
        search(text.as_bytes(), 0, self.0.entry(name.into()).or_default());
    }

    fn add_file(&mut self, path: &Path, name: PathBuf) {
        if !path.is_file() {
            return;
        }
        let mut found = match fs::read(path) {
            Ok(bytes) => search_cached(without_trailing_zeros(&bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => panic!("cannot read {}: {error}", path.display()),
        };
        search(name.as_os_str().as_encoded_bytes(), 0, &mut found);
        self.0.insert(name, found);
    }

    /// The labels of a group's canaries, by file.
    pub fn of(&self, group: &str) -> BTreeMap<&Path, Vec<&str>> {
        let mut files: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (path, canaries) in &self.0 {
            for (_, label) in canaries.iter().filter(|(found, _)| found == group) {
                files
                    .entry(path.as_path())
                    .or_default()
                    .push(label.as_str());
            }
        }
        files
    }

    #[track_caller]
    pub fn assert_has(&self, group: &str, labels: &[&str]) {
        let found: BTreeSet<_> = self.of(group).into_values().flatten().collect();
        let missing: Vec<_> = labels
            .iter()
            .filter(|label| !found.contains(**label))
            .collect();
        assert!(
            missing.is_empty(),
            "canaries of {group} were not found: {missing:?}"
        );
    }

    #[track_caller]
    pub fn assert_clean(&self, group: &str) {
        let files = self.of(group);
        assert!(files.is_empty(), "canaries of {group} remain: {files:?}");
    }
}

/// Cuts off the preallocated part of a log segment.
fn without_trailing_zeros(bytes: &[u8]) -> &[u8] {
    static ZEROS: [u8; 4096] = [0; 4096];
    let empty_pages = bytes
        .rchunks(ZEROS.len())
        .take_while(|page| **page == ZEROS)
        .count();
    &bytes[..bytes.len() - empty_pages.saturating_sub(1) * ZEROS.len()]
}

/// Every node has the engine's blobs, which take most of a search's time.
fn search_cached(bytes: &[u8]) -> Canaries {
    static BY_HASH: Mutex<BTreeMap<Vec<u8>, Canaries>> = Mutex::new(BTreeMap::new());
    let hash = Sha256::digest(bytes).to_vec();
    let mut cache = BY_HASH.lock().expect("no search has panicked");
    let found = cache.entry(hash).or_insert_with(|| {
        let mut found = Canaries::new();
        search(bytes, 0, &mut found);
        found
    });
    found.clone()
}

fn search(bytes: &[u8], nesting: u32, found: &mut Canaries) {
    for text in excerpts(bytes, PREFIX.as_bytes(), CANARY_BYTES_MAX) {
        found.extend(parse(text));
    }
    let wide: Vec<u8> = PREFIX.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for text in excerpts(bytes, &wide, 2 * CANARY_BYTES_MAX) {
        found.extend(parse(&text.iter().copied().step_by(2).collect::<Vec<_>>()));
    }
    // Base64 encodes three bytes at a time, and a canary may start at any of them.
    for skipped in 0..3 {
        let needle = BASE64_STANDARD.encode(&PREFIX[skipped..skipped + 6]);
        for text in excerpts(bytes, needle.as_bytes(), 2 * CANARY_BYTES_MAX) {
            found.extend(parse(&decode_base64(text)));
        }
    }
    if nesting == NESTING_MAX {
        return;
    }
    // Tokens can split a string.
    for commit in stored_data::history_packs::decode(bytes)
        .unwrap_or_default()
        .commits
    {
        if let Some(streams) = commit.delta_tokens.first_chunk() {
            let delta = TokenDelta(streams.each_ref().map(|stream| &stream[..])).encode();
            search(&delta.expect("valid tokens"), nesting, found);
        }
    }
    // A truncated or damaged stream still yields its beginning, so errors are ignored.
    for start in find_iter(bytes, ZSTD_MAGIC) {
        let decoder = zstd::Decoder::with_buffer(&bytes[start..]).expect("a decoder");
        let mut plain = Vec::new();
        let _ = decoder.single_frame().read_to_end(&mut plain);
        search(&plain, nesting + 1, found);
    }
    for start in find_iter(bytes, GZIP_MAGIC) {
        let mut plain = Vec::new();
        let _ = flate2::bufread::GzDecoder::new(&bytes[start..]).read_to_end(&mut plain);
        search(&plain, nesting + 1, found);
    }
    // A call journal is a zstd frame in base64.
    for start in find_iter(bytes, &BASE64_STANDARD.encode(&ZSTD_MAGIC[..3])) {
        search(&decode_base64(&bytes[start..]), nesting + 1, found);
    }
}

/// The texts that start with `needle`, without consecutive repetitions.
fn excerpts<'b>(bytes: &'b [u8], needle: &[u8], length: usize) -> Vec<&'b [u8]> {
    let starts = find_iter(bytes, needle);
    let mut texts: Vec<_> = starts
        .map(|start| &bytes[start..bytes.len().min(start + length)])
        .collect();
    texts.dedup();
    texts
}

fn parse(text: &[u8]) -> Option<(String, String)> {
    let text = String::from_utf8_lossy(text);
    let mut parts = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    Some((parts.nth(1)?.to_owned(), parts.next()?.to_owned()))
}

/// Decodes the base64 at the start of `bytes`.
fn decode_base64(bytes: &[u8]) -> Vec<u8> {
    let is_digit = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
    let mut digits: Vec<u8> = bytes.iter().take_while(is_digit).copied().collect();
    digits.resize(digits.len().next_multiple_of(4), b'A');
    BASE64_STANDARD.decode(digits).expect("only digits remain")
}

#[test]
fn finds_canaries_in_each_encoding() {
    let text = canary("group", "label");
    // Frequent letters make the compressors encode the canary instead of copying it.
    let long: String = (0..500)
        .map(|number| format!("a{number}"))
        .chain([text.clone()])
        .collect();
    let zstd = zstd::encode_all(long.as_bytes(), 1).unwrap();
    let mut gzip = Vec::new();
    flate2::bufread::GzEncoder::new(long.as_bytes(), flate2::Compression::default())
        .read_to_end(&mut gzip)
        .unwrap();
    let wide = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut encodings = vec![BASE64_STANDARD.encode(&zstd).into_bytes(), zstd, gzip, wide];
    for lead in ["", "1", "12"] {
        encodings.push(BASE64_STANDARD.encode(format!("{lead}{text}")).into_bytes());
    }
    for (number, encoded) in encodings.iter().enumerate() {
        assert_eq!(find_iter(encoded, PREFIX).count(), 0, "encoding {number}");
        let found = search_cached(&[&b"head "[..], encoded, b" tail"].concat());
        assert_eq!(
            found,
            Canaries::from([("group".to_owned(), "label".to_owned())]),
            "encoding {number}"
        );
    }
}
