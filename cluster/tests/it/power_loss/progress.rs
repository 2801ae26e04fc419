//! Reads the files in which a victim records its calls and their acknowledgements, one per line.

use std::fs;
use std::path::Path;

/// Returns the file's complete lines, and removes a partial last line so that the next victim can append.
///
/// A kill can interrupt even a single `write` at a page boundary. The victim then did nothing that follows that line.
pub fn recover(path: &Path) -> String {
    let mut text = fs::read_to_string(path).unwrap_or_default();
    let complete_bytes = text.rfind('\n').map_or(0, |index| index + 1);
    if complete_bytes < text.len() {
        text.truncate(complete_bytes);
        fs::write(path, &text).expect("remove the partial line");
    }
    text
}

#[test]
fn only_a_partial_last_line_is_removed() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    for (written, complete) in [
        ("", ""),
        ("0 app", ""),
        ("done 9\n", "done 9\n"),
        ("done 8\ndone 9\ndone 1", "done 8\ndone 9\n"),
    ] {
        fs::write(&file, written).expect("write the file");
        assert_eq!(recover(file.path()), complete);
        assert_eq!(fs::read_to_string(&file).expect("read the file"), complete);
    }
}
