//! Files that are slow to create, and that tests in several processes share.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// Returns the path of the file `name`. Calls `create` with a temporary path if the file is missing or older than
/// `source`.
pub fn shared_file(name: &str, source: &Path, create: impl FnOnce(&Path)) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let lock = File::create(path.with_added_extension("lock")).expect("create the lock file");
    lock.lock().expect("lock the file");
    let modified = |file: &Path| file.metadata()?.modified();
    let source_time = modified(source).expect("the source exists");
    if !modified(&path).is_ok_and(|time| time >= source_time) {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let partial = directory.path().join(name);
        create(&partial);
        fs::rename(&partial, &path).expect("move the file into place");
    }
    path
}
