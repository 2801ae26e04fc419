//! Reads the paths in a project's git index, because git tracks those files even if an ignore rule matches them.
//!
//! Running git instead would execute programs that the repository's configuration names. The format is described in
//! `gitformat-index(5)`.

use std::io::Read as _;

use super::directory::ProjectDirectory;

const INDEX_BYTES_MAX: u64 = 64 << 20;
const PATH_BYTES_MAX: usize = 4096;
/// The size of an entry's times, identifiers, mode and file size.
const STAT_BYTES: usize = 40;
/// The sizes of SHA-1 and SHA-256 object ids. The index does not say which it uses.
const ID_BYTES: [usize; 2] = [20, 32];
/// An entry's flags: the length of the path, and whether two more bytes of flags follow.
const LENGTH_MASK: u16 = 0x0fff;
const EXTENDED: u16 = 0x4000;

/// The paths in the index. Returns none if the project has no `.git` directory or its index cannot be read. Blocks.
pub(super) fn paths(project: &ProjectDirectory) -> Vec<String> {
    let mut index = Vec::new();
    let file = project.open_file(".git/index");
    let read = file.and_then(|file| file.take(INDEX_BYTES_MAX).read_to_end(&mut index));
    let parse_any = |_| ID_BYTES.into_iter().find_map(|bytes| parse(&index, bytes));
    read.ok().and_then(parse_any).unwrap_or_default()
}

fn parse(index: &[u8], id_bytes: usize) -> Option<Vec<String>> {
    let mut rest = index.strip_prefix(b"DIRC")?;
    let version = u32::from_be_bytes(take(&mut rest)?);
    let count = u32::from_be_bytes(take(&mut rest)?);
    let (mut paths, mut path) = (Vec::new(), Vec::new());
    // Prefix compression could otherwise turn a small index into gigabytes of paths.
    let mut bytes_left = INDEX_BYTES_MAX as usize;
    for _ in 0..count {
        let entry_start = rest.len();
        rest = rest.get(STAT_BYTES + id_bytes..)?;
        let flags = u16::from_be_bytes(take(&mut rest)?);
        if flags & EXTENDED != 0 {
            take::<2>(&mut rest)?;
        }
        match version {
            2 | 3 => path.clear(),
            // A path is the previous one, less some bytes at its end, plus a suffix.
            4 => path.truncate(path.len().checked_sub(take_varint(&mut rest)?)?),
            _ => return None,
        }
        let end = memchr::memchr(0, rest)?;
        path.extend_from_slice(&rest[..end]);
        rest = &rest[end + 1..];
        if version < 4 {
            let entry_bytes = entry_start - rest.len();
            rest = rest.get(entry_bytes.next_multiple_of(8) - entry_bytes..)?;
        }
        // This check also detects the wrong size of object id.
        let length = usize::from(flags & LENGTH_MASK);
        if path.len() > PATH_BYTES_MAX || length != path.len().min(LENGTH_MASK.into()) {
            return None;
        }
        bytes_left = bytes_left.checked_sub(path.len())?;
        paths.extend(String::from_utf8(path.clone()).ok());
    }
    Some(paths)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*taken)
}

/// Reads a number in git's offset encoding, in which each continuation also adds one.
fn take_varint(bytes: &mut &[u8]) -> Option<usize> {
    let mut value = 0_usize;
    loop {
        let [byte] = take(bytes)?;
        value |= usize::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            return Some(value);
        }
        value = value.checked_add(1)?.checked_mul(0x80)?;
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;
    use crate::projects::copy::tracked_paths;

    #[test]
    fn ignored_files_in_the_index_are_tracked() {
        let long = format!("dist/{}.js", "a".repeat(200));
        let expected = [".gitignore", &long, "dist/b.js", "later.txt"];
        for (format, version) in [("sha1", 2), ("sha1", 4), ("sha256", 2), ("sha256", 4)] {
            let root = tempfile::tempdir().unwrap();
            let shop = root.path().join("shop");
            fs::create_dir_all(shop.join("dist")).unwrap();
            for path in expected
                .iter()
                .chain(&["dist/deleted.js", "dist/untracked.js"])
            {
                fs::write(shop.join(path), "dist/\n").unwrap();
            }
            // An entry that is only intended to be added has extended flags.
            let script = format!(
                "git init -q --object-format={format} && git add -f {long} dist/b.js dist/deleted.js && \
                 git update-index --index-version {version} && git add -N .gitignore && rm dist/deleted.js"
            );
            let mut shell = Command::new("sh");
            let status = shell.args(["-c", &script]).current_dir(&shop).status();
            assert!(status.unwrap().success());
            let project = ProjectDirectory::open(root.path(), "shop").unwrap();
            assert_eq!(
                tracked_paths(&project, 1 << 20).unwrap(),
                expected,
                "{format} {version}"
            );

            let index = fs::read(shop.join(".git/index")).unwrap();
            for at in 0..index.len() {
                let mut damaged = index.clone();
                damaged[at] ^= 0xff;
                for bytes in [&damaged[..], &index[..at]] {
                    let found = ID_BYTES.map(|id_bytes| parse(bytes, id_bytes).unwrap_or_default());
                    assert!(found.iter().all(|paths| paths.len() < 8), "byte {at}");
                }
            }
        }
    }
}
