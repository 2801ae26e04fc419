//! Writes changes in the format of `git diff --binary`.

use std::fmt::Write as _;
use std::io::Write as _;

use common::util::hex;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use sha1::{Digest as _, Sha1};

use super::{FileChange, FileKind, FileVersion, UnifiedDiffer};

/// The bytes in one line of a binary patch, and the digits of its base 85.
const BINARY_LINE_BYTES: usize = 52;
const DIGITS: &[u8; 85] =
    b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz!#$%&()*+-;<=>?@^_`{|}~";

type Side<'a> = Option<&'a FileVersion>;

/// The patch that `git apply` turns into these changes.
pub fn git_patch(changes: &[FileChange]) -> Vec<u8> {
    let differ = UnifiedDiffer::start();
    let patches = changes.iter().map(|change| file_patch(change, differ));
    patches.collect::<String>().into_bytes()
}

/// The part of a patch for one change.
pub(crate) fn file_patch(change: &FileChange, differ: UnifiedDiffer) -> String {
    let mut patch = String::new();
    let (before, after) = (change.before.as_ref(), change.after.as_ref());
    let is_link = |it: &FileVersion| it.kind == FileKind::Link;
    // Git writes a change between a file and a link as a deletion and an addition.
    if (before.zip(after)).is_some_and(|(old, new)| is_link(old) != is_link(new)) {
        write_file(&mut patch, &change.path, before, None, differ);
        write_file(&mut patch, &change.path, None, after, differ);
    } else {
        write_file(&mut patch, &change.path, before, after, differ);
    }
    patch
}

/// Whether a patch shows these contents as lines.
pub(crate) fn is_text(bytes: &[u8]) -> bool {
    text(bytes).is_some()
}

fn write_file(patch: &mut String, path: &str, old: Side<'_>, new: Side<'_>, differ: UnifiedDiffer) {
    let (a, b) = (quoted("a", path), quoted("b", path));
    let _ = writeln!(patch, "diff --git {a} {b}");
    let mut same_mode = String::new();
    let _ = match (old.map(mode), new.map(mode)) {
        (Some(old), Some(new)) if old == new => write!(same_mode, " {old}"),
        (Some(old), Some(new)) => writeln!(patch, "old mode {old}\nnew mode {new}"),
        (Some(old), None) => writeln!(patch, "deleted file mode {old}"),
        (None, new) => writeln!(patch, "new file mode {}", new.unwrap_or_default()),
    };
    if old
        .zip(new)
        .is_some_and(|(old, new)| old.bytes == new.bytes)
    {
        return;
    }
    let [old_id, new_id] = [old, new].map(object_id);
    let [old_bytes, new_bytes] = [old, new].map(|it| it.map_or(&[][..], |it| &it.bytes[..]));
    let Some((old_text, new_text)) = text(old_bytes).zip(text(new_bytes)) else {
        let _ = writeln!(
            patch,
            "index {old_id}..{new_id}{same_mode}\nGIT binary patch"
        );
        write_literal(patch, new_bytes);
        return write_literal(patch, old_bytes);
    };
    let _ = writeln!(
        patch,
        "index {}..{}{same_mode}",
        &old_id[..12],
        &new_id[..12]
    );
    *patch += &differ.named(&a, old.map(|_| old_text), &b, new.map(|_| new_text));
}

fn mode(version: &FileVersion) -> String {
    format!("{:o}", version.kind.git_mode())
}

/// The contents as text. A final carriage return is excluded, because the diff writer takes it for a line's end.
fn text(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok();
    text.filter(|it| !it.contains('\0') && !it.ends_with('\r'))
}

/// The id that git gives these contents.
fn object_id(side: Side<'_>) -> String {
    let Some(FileVersion { bytes, .. }) = side else {
        return "0".repeat(40);
    };
    let hash = Sha1::new().chain_update(format!("blob {}\0", bytes.len()));
    hex::encode(&hash.chain_update(bytes).finalize())
}

/// Prefixes a path, and quotes it as a C string if it has a character that could be misread.
fn quoted(prefix: &str, path: &str) -> String {
    let is_special = |it: char| it.is_control() || matches!(it, '"' | '\\');
    if !path.contains(|it| is_special(it) || it == ' ') {
        return format!("{prefix}/{path}");
    }
    let mut text = format!("\"{prefix}/");
    for character in path.chars() {
        match is_special(character) {
            true => (character.to_string().bytes()).for_each(|it| text += &format!("\\{it:03o}")),
            false => text.push(character),
        }
    }
    text + "\""
}

/// Writes contents compressed and in base 85. A line starts with a letter for its number of bytes.
fn write_literal(patch: &mut String, bytes: &[u8]) {
    let _ = writeln!(patch, "literal {}", bytes.len());
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    let compressed = encoder.write_all(bytes).and_then(|()| encoder.finish());
    for line in compressed
        .expect("writing to memory succeeds")
        .chunks(BINARY_LINE_BYTES)
    {
        // The letters start at the digit 10.
        patch.push(DIGITS[9 + line.len()].into());
        for group in line.chunks(4) {
            let mut word = [0; 4];
            word[..group.len()].copy_from_slice(group);
            let word = u32::from_be_bytes(word);
            let digits = (0..5).rev().map(|place| word / 85_u32.pow(place) % 85);
            patch.extend(digits.map(|digit| char::from(DIGITS[digit as usize])));
        }
        patch.push('\n');
    }
    patch.push('\n');
}
