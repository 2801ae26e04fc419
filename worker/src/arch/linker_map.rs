//! Finds the libraries of the test binary that contain certain instructions.

use std::collections::BTreeMap;
use std::fs;

/// The linker map that `build.rs` requests. It describes the most recently linked binary, which is this one.
const MAP: &str = concat!(env!("OUT_DIR"), "/worker.map");

/// Returns the executable mappings that overlap `first..=last`. They are found by address because the text may have
/// been moved into anonymous memory.
fn text(first: usize, last: usize) -> impl Iterator<Item = &'static [u8]> {
    let mappings = fs::read_to_string("/proc/self/maps").expect("the mappings");
    let ranges: Vec<(usize, usize)> = mappings
        .lines()
        .filter(|line| line.contains(" r-xp "))
        .map(|line| {
            let (range, _) = line.split_once(' ').expect("a range");
            let (start, end) = range.split_once('-').expect("two addresses");
            let address = |digits| usize::from_str_radix(digits, 16).expect("an address");
            (address(start), address(end))
        })
        .filter(|(start, end)| *start <= last && *end > first)
        .collect();
    assert!(!ranges.is_empty());
    // SAFETY: these ranges are read-only and stay mapped for the lifetime of the process.
    ranges
        .into_iter()
        .map(|(start, end)| unsafe { core::slice::from_raw_parts(start as *const u8, end - start) })
}

/// A text section in the linker map, which holds one or more functions.
struct TextSection {
    library: String,
    name: String,
}

/// Returns the text sections of this binary, keyed by start address.
fn parts() -> BTreeMap<usize, TextSection> {
    let map = fs::read_to_string(MAP).expect("the linker's map");
    // Each line has: address, load address, size, alignment, `/path/libNAME-HASH.rlib(object):(.text.function)`.
    let parts = map.lines().filter_map(|line| {
        let (path, name) = line.split_once(":(.text")?;
        let address = usize::from_str_radix(line.split_whitespace().next()?, 16).ok()?;
        let file = path.split_once(".rlib(").map_or(path, |(file, _)| file);
        let file = file.rsplit('/').next()?;
        let library = file.strip_prefix("lib").unwrap_or(file).split('-').next()?;
        let (library, name) = (library.to_owned(), name.trim_end_matches(')').to_owned());
        Some((address, TextSection { library, name }))
    });
    parts.collect()
}

/// Returns each library whose code has a matching sequence of `bytes`, with the names of those functions on separate lines.
pub fn libraries_with(
    bytes: usize,
    alignment: usize,
    is_match: fn(&[u8]) -> bool,
) -> BTreeMap<String, String> {
    let parts = parts();
    let part_at = |address: usize| parts.range(..=address).next_back().map(|(_, part)| part);
    let here = libraries_with as *const () as usize;
    assert!(
        part_at(here).is_some_and(|part| part.library == env!("CARGO_PKG_NAME")),
        "the linker map belongs to another binary or is not in lld's format"
    );
    let mut found = BTreeMap::new();
    let first = parts
        .keys()
        .next()
        .expect("the linker map has text sections");
    let last = parts
        .keys()
        .next_back()
        .expect("the linker map has text sections");
    for text in text(*first, *last) {
        for (at, _) in text
            .windows(bytes)
            .enumerate()
            .step_by(alignment)
            .filter(|(_, code)| is_match(code))
        {
            let part =
                part_at(text.as_ptr() as usize + at).expect("the address is in a text section");
            let names: &mut String = found.entry(part.library.clone()).or_default();
            names.extend([&part.name, "\n"]);
        }
    }
    found
}
