//! Collects the local modules that a Python file imports. As in Python, they are found in the file's directory.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::collector::{Error, FileCollector, read, unreadable};
use super::python_syntax::imports;

/// Adds the modules that `code`, the text of `file`, imports directly or indirectly.
pub fn gather(file: &Path, code: &str, gathered: &mut FileCollector) -> Result<(), Error> {
    let file = file.canonicalize().map_err(unreadable(file))?;
    let root = file.parent().unwrap_or(&file);
    let mut pending = candidates(Path::new("main.py"), code);
    while let Some(module) = pending.pop() {
        let path = root.join(&module);
        if gathered.has(&module) || !path.is_file() {
            continue;
        }
        let target = path.canonicalize().map_err(unreadable(&path))?;
        if !target.strip_prefix(root).is_ok_and(is_visible_module) {
            let warning = format!(
                "{} is left out: a link must lead to a non-hidden Python file under {}",
                module.display(),
                root.display()
            );
            if !gathered.warnings.contains(&warning) {
                gathered.warnings.push(warning);
            }
            continue;
        }
        let bytes = read(&target)?;
        pending.extend(candidates(&module, &String::from_utf8_lossy(&bytes)));
        gathered.add(&module, bytes)?;
    }
    Ok(())
}

fn is_visible_module(path: &Path) -> bool {
    let is_hidden = |name: &OsStr| name.as_encoded_bytes().starts_with(b".");
    path.extension().is_some_and(|extension| extension == "py") && !path.iter().any(is_hidden)
}

/// The files that the imports of a module could load, relative to the root.
fn candidates(importer: &Path, code: &str) -> Vec<PathBuf> {
    let is_identifier = |part: &&str| {
        !part.is_empty()
            && part
                .chars()
                .all(|letter| letter.is_alphanumeric() || letter == '_')
    };
    let mut files = Vec::new();
    for import in imports(code.trim_start_matches('\u{feff}')) {
        let name = import.trim_start_matches('.');
        let package = match import.len() - name.len() {
            0 => Some(Path::new("")),
            dots => importer.ancestors().nth(dots),
        };
        let Some(mut path) = package.map(Path::to_owned) else {
            continue;
        };
        for part in name.split('.').take_while(is_identifier) {
            path.push(part);
            files.extend([path.with_extension("py"), path.join("__init__.py")]);
        }
    }
    files
}
