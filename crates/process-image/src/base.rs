//! Builds an engine's base image: the state of a warmed-up worker that has not run any user code. The image is created
//! once, at build time or else at first start, and every process of the engine starts from it.

use std::fs;
use std::io::{self, Cursor, Seek, Write};
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};
use worker_protocol::layout::{ARENA_START, TABLE_ENTRIES_MAX};
use worker_protocol::{Start, ZygoteReady};

use crate::capture::{self, CaptureError, Child};
use crate::ids::{EngineId, StateId};
use crate::image::{ImageHeader, ImageWriter};
use crate::layout::{PAGE, REGION_END};
use crate::machine::{self, UnsupportedMachine};
use crate::mapping_table::Bounds;
use crate::page_set::PageSet;
use crate::process::ProcessMemory;
use crate::program;
use crate::worker_process::WorkerProcess;
use crate::worker_table::TableError;

/// The id of the base image's state.
pub const BASE_STATE: StateId = StateId([0; 32]);

/// An engine that was built together with the node and is embedded in its binary.
#[derive(Clone, Copy)]
pub struct BuiltEngine {
    /// The worker executable.
    pub program: &'static [u8],
    /// The executable after [`pack`], so that no node has to compress it.
    pub packed_program: &'static [u8],
    /// The SHA-256 hash of the executable.
    pub program_sha256: [u8; 32],
    /// The base image, or `None` if the build could not run the worker.
    pub base: Option<BuiltBase>,
}

/// A base image that the build captured.
#[derive(Clone, Copy)]
pub struct BuiltBase {
    /// The engine id.
    pub id: EngineId,
    /// The base image.
    pub base_image: &'static [u8],
    /// The base image after [`pack`].
    pub packed_base_image: &'static [u8],
    /// The version of V8.
    pub v8_version: &'static str,
    /// V8's flags.
    pub v8_flags: &'static str,
    /// The CPU features that the engine requires.
    pub cpu_baseline: &'static str,
    /// The huge pages of read-only data that runs use.
    pub constants_used: &'static [u64],
    /// The pages of the base image that every run needs.
    pub pages_touched: &'static [u64],
}

/// Number of mappings that a worker's own table does not list: the global variables, the stack and the table itself.
const UNLISTED_MAPPINGS: usize = 3;

/// Time limit for capturing the base image.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum number of pages in a base image (1 GiB), well above any real size.
const PAGES_MAX: u64 = 1 << 18;

/// An error while building a base image.
#[derive(Debug, thiserror::Error)]
pub enum BaseError {
    /// Reading, starting or communicating with the worker executable failed.
    #[error("cannot run the worker")]
    Worker(#[from] io::Error),
    /// This machine cannot run workers.
    #[error(transparent)]
    Machine(#[from] UnsupportedMachine),
    /// The file is not an ELF executable with exactly one segment of global variables.
    #[error("the file is not a worker executable")]
    Program,
    /// The worker's mapping table is unreadable or invalid.
    #[error(transparent)]
    Table(#[from] TableError),
    /// Capturing the worker's memory failed.
    #[error(transparent)]
    Capture(#[from] CaptureError),
}

/// Starts a worker, forks it, and writes the fork's image to `out`. A fork is captured because it no longer has libc's
/// state for the program's initial thread. Also returns the worker's `ZygoteReady` message. A non-empty `more_v8_flags`
/// produces the image of a different engine.
///
/// # Errors
/// Fails if the worker cannot be started or read, or the image cannot be written.
pub fn make<W: Write + Seek>(
    program: &Path,
    more_v8_flags: &str,
    out: W,
) -> Result<(ZygoteReady, W), BaseError> {
    machine::check()?;
    let bytes = fs::read(program)?;
    let variables = program::variables(&bytes).ok_or(BaseError::Program)?;
    let start = || {
        let start = Start {
            node_pid: std::process::id(),
            more_v8_flags: more_v8_flags.to_owned(),
            ..Start::default()
        };
        let (first, ready) = WorkerProcess::start(program, start)?;
        let mut process = first.fork_line(&PageSet::new())?;
        process.rest()?;
        io::Result::Ok((first, process, ready))
    };
    let (_first, process, ready) = start()?;
    let (_second, twin, _) = start()?;
    let memory = ProcessMemory::open(process.pid())?;
    let table = memory.table(&bounds(variables))?;
    let deadline = Instant::now() + CAPTURE_TIMEOUT;
    let scan = memory
        .scan(&table, PAGES_MAX, deadline)
        .map_err(CaptureError::from)?;
    let child = Child {
        memory: &memory,
        table: &table,
        scan: &scan,
    };
    let program_id = EngineId(program_sha256(&bytes));
    let whole = Cursor::new(Vec::new());
    let (header, whole) = capture::image(program_id, BASE_STATE, child, deadline, whole)?;
    let foreign = ProcessSpecificRanges {
        here: process_specific_ranges(process.pid())?,
        in_twin: process_specific_ranges(twin.pid())?,
    };
    let twin = ProcessMemory::open(twin.pid())?;
    let out = without_pointers_to(&foreign, &twin, &header, &whole.into_inner(), out)?;
    Ok((ready, out))
}

/// Upper bound on how far a stack can grow below its current end.
const STACK_GROWTH: u64 = 256 << 20;

/// Returns the address ranges that the kernel chose for this process alone: its stack, the vDSO and the `brk` heap.
fn process_specific_ranges(pid: u32) -> io::Result<Vec<Range<u64>>> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps"))?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    let ranges = maps.lines().filter_map(|line| {
        let (range, rest) = line.split_once(' ')?;
        let (start, end) = range.split_once('-')?;
        let mut range = number(start)?..number(end)?;
        if rest.ends_with("[stack]") {
            // libc records the stack's growth limit, so include the range that the stack can grow into.
            range.start -= STACK_GROWTH;
        }
        let above = range.start >= REGION_END;
        (above || rest.ends_with("[heap]")).then_some(range)
    });
    Ok(ranges.collect())
}

/// The [`process_specific_ranges`] ranges of two separately started workers: the one being captured and its twin.
struct ProcessSpecificRanges {
    here: Vec<Range<u64>>,
    in_twin: Vec<Range<u64>>,
}

impl ProcessSpecificRanges {
    /// Returns whether a word is a pointer into these ranges. The value alone is not enough, because the randomly
    /// placed `brk` heap can overlap integers stored in V8 objects. In the twin, a pointer moves with its target, while
    /// an integer keeps its value.
    fn is_pointer_into(&self, value: u64, of_twin: impl FnOnce() -> Option<u64>) -> bool {
        let around =
            |ranges: &[Range<u64>], value| ranges.iter().find(|it| it.contains(&value)).cloned();
        around(&self.here, value).is_some_and(|here| {
            of_twin().is_some_and(|other| {
                around(&self.in_twin, other).is_some_and(|there| other != value || there == here)
            })
        })
    }
}

/// Rewrites the image with all pointers into `foreign` set to zero. libc stores such pointers in lists, and a process
/// that loads the image must not follow them.
fn without_pointers_to<W: Write + Seek>(
    foreign: &ProcessSpecificRanges,
    twin: &ProcessMemory,
    header: &ImageHeader,
    whole: &[u8],
    out: W,
) -> Result<W, CaptureError> {
    let mut present = PageSet::new();
    let mut kept = Vec::new();
    for page in header.present().pages() {
        let at = header.offset_of(page).expect("the page is in the image") as usize;
        let mut bytes = [0; PAGE];
        bytes.copy_from_slice(&whole[at..at + PAGE]);
        let addresses = (page * PAGE as u64..).step_by(8);
        for (address, word) in addresses.zip(bytes.as_chunks_mut::<8>().0) {
            let of_twin = || {
                let mut word = [0; 8];
                twin.read_at(&mut word, address).ok()?;
                Some(u64::from_le_bytes(word))
            };
            if foreign.is_pointer_into(u64::from_le_bytes(*word), of_twin) {
                *word = [0; 8];
            }
        }
        if bytes != [0; PAGE] {
            present.push(page);
            kept.extend_from_slice(&bytes);
        }
    }
    let table = header.table().clone();
    let mut writer = ImageWriter::new(out, header.engine(), header.state(), table, present)?;
    for page in kept.chunks_exact(PAGE) {
        writer.write(page)?;
    }
    Ok(writer.finish()?.1)
}

/// Compresses an executable or a base image for storage.
///
/// # Errors
/// The compressor is out of memory.
pub fn pack(bytes: &[u8]) -> io::Result<Vec<u8>> {
    const COMPRESSION_LEVEL: i32 = 3;
    zstd::encode_all(bytes, COMPRESSION_LEVEL)
}

/// Computes an engine's id: a SHA-256 over the worker executable, its base image and its V8 flags.
pub fn engine_id(program: &[u8], image: &[u8], v8_flags: &str) -> EngineId {
    engine_id_from_hash(program_sha256(program), image, v8_flags)
}

/// Hashes a worker executable.
pub fn program_sha256(program: &[u8]) -> [u8; 32] {
    Sha256::digest(program).into()
}

/// Like [`engine_id`], for an executable whose hash is known.
pub fn engine_id_from_hash(program_sha256: [u8; 32], image: &[u8], v8_flags: &str) -> EngineId {
    let mut digest = Sha256::new();
    digest.update(b"mcp-v8 engine 1\0");
    digest.update(program_sha256);
    digest.update(Sha256::digest(image));
    digest.update(v8_flags);
    EngineId(digest.finalize().into())
}

/// Returns the mapping bounds of an engine whose global variables occupy `variables`.
///
/// Writable code is allowed anywhere in the worker's arena, and only there. V8 maps a single code range for JavaScript
/// at startup, but maps another for each WebAssembly module that it compiles.
pub fn bounds(variables: Range<u64>) -> Bounds {
    Bounds {
        segments: vec![variables],
        code: ARENA_START as u64..REGION_END,
        mappings_max: TABLE_ENTRIES_MAX + UNLISTED_MAPPINGS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_integers_from_pointers() {
        let foreign = ProcessSpecificRanges {
            here: vec![0x0840_0000..0x0842_2000, 0x7ffe_f800_0000..0x7fff_0800_0000],
            in_twin: vec![0x2000_0000..0x2002_2000, 0x7ffe_f900_0000..0x7fff_0900_0000],
        };
        assert!(foreign.is_pointer_into(0x0840_0380, || Some(0x2000_0380)));
        // Bit fields of a hidden class, and the small integer 32767.
        for number in [0x0840_0bff, 0x7fff_0000_0000] {
            assert!(!foreign.is_pointer_into(number, || Some(number)));
            assert!(!foreign.is_pointer_into(number, || Some(7)));
        }
        let not_random = ProcessSpecificRanges {
            in_twin: foreign.here.clone(),
            ..foreign
        };
        assert!(not_random.is_pointer_into(0x0840_0380, || Some(0x0840_0380)));
    }
}
