use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// Longer than the files that are read so.
const BYTES_MAX: usize = 1 << 20;

/// The kernel writes so much at once,
const PIECE_BYTES: usize = 4096;
/// or less by a record that does not fit. Those that are read here have one record, or numbers.
const RECORD_BYTES_MAX: usize = 64;

/// Reads a small file of `/proc`.
pub fn read(path: &str) -> io::Result<String> {
    read_again(&File::open(path)?)
}

/// The same for one that stays open: the kernel writes it anew each time.
///
/// Nobody knows their length before, and the standard library would begin with 32 bytes: that is ten calls instead
/// of one.
pub fn read_again(file: &File) -> io::Result<String> {
    let (mut text, mut length) = (Vec::new(), 0);
    while length < BYTES_MAX {
        text.resize(length + PIECE_BYTES, 0);
        let more = file.read_at(&mut text[length..], length as u64)?;
        length += more;
        // To be told that the list of children has ended, the kernel would go through it once more.
        if more + RECORD_BYTES_MAX < PIECE_BYTES {
            break;
        }
    }
    text.truncate(length);
    String::from_utf8(text).map_err(|_| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_read_whatever_its_length() {
        for bytes in [0, 100, PIECE_BYTES - 1, PIECE_BYTES, 3 * PIECE_BYTES + 5] {
            let (file, text) = (tempfile::tempfile().expect("a file"), "7".repeat(bytes));
            file.write_all_at(text.as_bytes(), 0).expect("room");
            assert_eq!(read_again(&file).expect("readable"), text);
        }
    }
}
