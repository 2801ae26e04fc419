//! Parses just enough of an ELF file to find its architecture, its segments and its sections.

use std::ops::Range;

use worker_protocol::layout::LAUNCHER_TABLE_BYTES;

use crate::layout::PAGE;

const PAGE_BYTES: u64 = PAGE as u64;
const HEADER_BYTES: usize = 64;
const ENTRY_BYTES: usize = 56;
const SECTION_HEADER_BYTES: usize = 64;
const PT_LOAD: u32 = 1;
const PT_GNU_RELRO: u32 = 0x6474_e552;
const PF_X: u32 = 1;
const PF_W: u32 = 2;

/// An ELF program header entry.
struct Segment {
    kind: u32,
    flags: u32,
    start: u64,
    bytes: u64,
    file_offset: u64,
    file_bytes: u64,
}

/// A sparse copy of a worker executable, without its code and constants. Its entry point maps them from a file on
/// standard input that contains the complete executable (`worker/src/arch/x86_64/launcher.rs`).
pub struct Launcher {
    /// The ranges of the executable to copy. The rest of the launcher is holes.
    pub copied: Vec<Range<usize>>,
    /// The offset at which `table` overwrites the copy.
    pub table_offset: usize,
    /// The mappings that the entry point creates.
    pub table: Vec<u8>,
}

impl Launcher {
    /// Plans a launcher for a worker that starts at `offset` in another file. Returns `None` if the worker has no such
    /// entry point, or the offset cannot be mapped.
    pub fn plan(program: &[u8], offset: u64) -> Option<Self> {
        let entry = section(program, ".launcher")?;
        let entry_offset = entry.as_ptr().addr() - program.as_ptr().addr();
        let (writable, read_only): (Vec<_>, Vec<_>) = segments(program)?
            .into_iter()
            .filter(|segment| segment.kind == PT_LOAD)
            .partition(|segment| segment.flags & PF_W != 0);
        let [constants, code] = &read_only[..] else {
            return None;
        };
        if code.flags & PF_X == 0 || !offset.is_multiple_of(PAGE_BYTES) {
            return None;
        }
        let mapping = |segment: &Segment, protection: i32| {
            let pages = segment.file_pages();
            let address = segment.start & !(PAGE_BYTES - 1);
            [
                address,
                pages.len() as u64,
                protection as u64,
                offset + pages.start as u64,
            ]
        };
        let mappings = [
            mapping(constants, libc::PROT_READ),
            mapping(code, libc::PROT_READ | libc::PROT_EXEC),
        ];
        let copied = [0..PAGE, entry_offset..entry_offset + entry.len()]
            .into_iter()
            .chain(writable.iter().map(Segment::file_pages))
            .map(|range| range.start..range.end.min(program.len()));
        Some(Self {
            copied: copied.collect(),
            table_offset: entry_offset + entry.len().checked_sub(LAUNCHER_TABLE_BYTES)?,
            table: mappings
                .into_iter()
                .flatten()
                .flat_map(u64::to_le_bytes)
                .collect(),
        })
    }
}

impl Segment {
    /// The segment's bytes in the file, extended to whole pages.
    fn file_pages(&self) -> Range<usize> {
        let start = self.file_offset as usize;
        start & !(PAGE - 1)..(start + self.file_bytes as usize).next_multiple_of(PAGE)
    }
}

/// Returns the page-aligned address range of a worker executable's global variables. This is its writable segment,
/// excluding the RELRO segment, whose relocated constants vary by CPU and are never part of an image.
///
/// Returns `None` unless the file is a 64-bit little-endian ELF file with exactly one such segment.
pub fn variables(program: &[u8]) -> Option<Range<u64>> {
    let segments = segments(program)?;
    let relro = segments.iter().find(|it| it.kind == PT_GNU_RELRO);
    let mut writable = segments.iter().filter(|it| {
        let is_relro = relro.is_some_and(|relro| relro.start == it.start);
        it.kind == PT_LOAD && it.flags & PF_W != 0 && !is_relro
    });
    let (segment, None) = (writable.next()?, writable.next()) else {
        return None;
    };
    let start = segment.start & !(PAGE_BYTES - 1);
    let end = segment.start.checked_add(segment.bytes)?;
    Some(start..end.checked_next_multiple_of(PAGE_BYTES)?)
}

/// Returns an executable's architecture, named as in [`std::env::consts::ARCH`], if workers exist for it.
pub fn architecture(program: &[u8]) -> Option<&'static str> {
    match u16_at(program, 18)? {
        62 => Some("x86_64"),
        183 => Some("aarch64"),
        _ => None,
    }
}

/// Returns the contents of the section called `name`.
pub fn section<'a>(program: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let table = program.get(u64_at(program, 40)? as usize..)?;
    let mut headers = table
        .chunks_exact(SECTION_HEADER_BYTES)
        .take(u16_at(program, 60)?.into());
    let contents = |header: &[u8]| {
        let rest = program.get(u64_at(header, 24)? as usize..)?;
        rest.get(..u64_at(header, 32)? as usize)
    };
    let names = contents(headers.clone().nth(u16_at(program, 62)?.into())?)?;
    let name_of = |header: &[u8]| {
        let rest = names.get(u32_at(header, 0)? as usize..)?;
        rest.split(|byte| *byte == 0).next()
    };
    contents(headers.find(|header| name_of(header) == Some(name.as_bytes()))?)
}

fn segments(program: &[u8]) -> Option<Vec<Segment>> {
    const MAGIC: &[u8] = b"\x7fELF\x02\x01";
    let header = program.first_chunk::<HEADER_BYTES>()?;
    if !header.starts_with(MAGIC) {
        return None;
    }
    let table = usize::try_from(u64_at(header, 32)?).ok()?;
    let count = usize::from(u16::from_le_bytes([header[56], header[57]]));
    let entries = program.get(table..)?.get(..count * ENTRY_BYTES)?;
    entries
        .chunks_exact(ENTRY_BYTES)
        .map(|entry| {
            Some(Segment {
                kind: u32_at(entry, 0)?,
                flags: u32_at(entry, 4)?,
                start: u64_at(entry, 16)?,
                bytes: u64_at(entry, 40)?,
                file_offset: u64_at(entry, 8)?,
                file_bytes: u64_at(entry, 32)?,
            })
        })
        .collect()
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes
        .get(at..)?
        .first_chunk()
        .map(|it| u32::from_le_bytes(*it))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    bytes
        .get(at..)?
        .first_chunk()
        .map(|it| u64::from_le_bytes(*it))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an ELF file from segments given as (kind, flags, start, length).
    fn program(segments: &[(u32, u32, u64, u64)]) -> Vec<u8> {
        let mut bytes = vec![0; HEADER_BYTES];
        bytes[..6].copy_from_slice(b"\x7fELF\x02\x01");
        bytes[32] = HEADER_BYTES as u8;
        bytes[56] = segments.len() as u8;
        for (kind, flags, start, length) in segments {
            let mut entry = [0; ENTRY_BYTES];
            entry[..4].copy_from_slice(&kind.to_le_bytes());
            entry[4..8].copy_from_slice(&flags.to_le_bytes());
            entry[16..24].copy_from_slice(&start.to_le_bytes());
            entry[40..48].copy_from_slice(&length.to_le_bytes());
            bytes.extend_from_slice(&entry);
        }
        bytes
    }

    #[test]
    fn reads_architecture_and_sections_and_survives_damage() {
        let mut own = std::fs::read("/proc/self/exe").unwrap();
        assert_eq!(architecture(&own), Some(std::env::consts::ARCH));
        assert!(section(&own, ".text").is_some_and(|it| !it.is_empty()));
        let table = u64_at(&own, 40).unwrap() as usize;
        for at in (0..HEADER_BYTES).chain(table..table + 8 * SECTION_HEADER_BYTES) {
            own[at] ^= 0xff;
            assert_eq!(section(&own, ".tex"), None, "byte {at}");
            own[at] ^= 0xff;
        }
        assert_eq!(section(&own[..table], ".text"), None);
    }

    #[test]
    fn variables_are_the_writable_segment_that_is_not_relocated_constants() {
        let text = (PT_LOAD, 5, 0x20_0000, 0x1000);
        let constants = (PT_LOAD, 6, 0x37_0010, 0x8000);
        let relro = (PT_GNU_RELRO, 4, 0x37_0010, 0x8000);
        let data = (PT_LOAD, 6, 0x39_0010, 0x4a5f0);
        let whole = program(&[text, constants, data, relro]);
        assert_eq!(variables(&whole), Some(0x39_0000..0x3d_b000));
        assert_eq!(variables(&program(&[text])), None);
        assert_eq!(variables(&program(&[constants, data])), None);
        for length in 0..whole.len() {
            assert_eq!(
                variables(&whole[..length]),
                None,
                "truncated to {length} bytes"
            );
        }
        assert_eq!(variables(&[0; 200]), None);
    }
}
