//! The files of a project that its imports lead to.

use std::path::{Component, Path, PathBuf};

use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::gathered::{Error, Gathered, manifest, read, unreadable};
use super::installed::{DEPENDENCIES, Needed};
use super::scan::scan;
use crate::cli::source::language_of;
use crate::text;

/// What `require` tries behind a name, in the order of the worker's loader.
const ENDINGS: [&str; 7] = ["", ".js", ".json", ".ts", ".cts", ".mjs", ".mts"];

/// A walk along the imports within one directory. Paths are relative to that.
pub struct Own<'a> {
    root: &'a Path,
    /// Where the directory is in the workspace.
    place: &'a Path,
    manifest: Value,
    gathered: &'a mut Gathered,
    /// Specifiers that are still to be followed, each with the directory of who has it.
    open: Vec<(PathBuf, String)>,
    /// The installed packages that were met.
    pub packages: Vec<Needed>,
}

impl<'a> Own<'a> {
    pub fn new(root: &'a Path, place: &'a Path, gathered: &'a mut Gathered) -> Self {
        Self {
            root,
            place,
            manifest: manifest(root),
            gathered,
            open: Vec::new(),
            packages: Vec::new(),
        }
    }

    /// Takes all that the code of a file leads to.
    pub fn follow(&mut self, file: &Path, code: &str) -> Result<(), Error> {
        self.look_into(file, code);
        self.finish()
    }

    /// Takes what the directory gives as a package: `.`, or `./sub`.
    pub fn follow_export(&mut self, subpath: &str) -> Result<(), Error> {
        self.export(subpath)?;
        self.finish()
    }

    /// Takes one file, with each package.json above it.
    pub fn add(&mut self, file: &Path, bytes: Vec<u8>) -> Result<(), Error> {
        self.gathered.add(&self.place.join(file), bytes)?;
        file.ancestors()
            .skip(1)
            .try_for_each(|directory| self.take(&directory.join("package.json")))
    }

    fn look_into(&mut self, file: &Path, code: &str) {
        let directory = file.parent().unwrap_or(file);
        let specifiers = scan(code).specifiers.into_iter();
        self.open
            .extend(specifiers.map(|it| (directory.to_owned(), it.to_owned())));
    }

    fn finish(&mut self) -> Result<(), Error> {
        while let Some((directory, specifier)) = self.open.pop() {
            if specifier.starts_with('.') {
                self.relative(&directory, &specifier)?;
            } else if specifier.starts_with('#') {
                self.mapped("imports", &specifier)?;
            } else {
                self.package(&directory, &specifier)?;
            }
        }
        Ok(())
    }

    fn relative(&mut self, directory: &Path, specifier: &str) -> Result<(), Error> {
        let name = specifier.split(['?', '#']).next().unwrap_or_default();
        let Some(path) = joined(directory, &percent_decode_str(name).decode_utf8_lossy()) else {
            if self.as_module(&directory.join(name)).is_some() {
                self.leave_out(&directory.join(name));
            }
            return Ok(());
        };
        self.as_module(&path)
            .map_or(Ok(()), |file| self.take(&file))
    }

    fn as_module(&self, path: &Path) -> Option<PathBuf> {
        let as_file = |path: &Path| {
            let mut files = ENDINGS
                .iter()
                .map(|ending| PathBuf::from(format!("{}{ending}", path.display())));
            files.find(|file| self.root.join(file).is_file())
        };
        let main = || {
            let main = joined(path, manifest(&self.root.join(path))["main"].as_str()?)?;
            as_file(&main).or_else(|| as_file(&main.join("index")))
        };
        as_file(path)
            .or_else(main)
            .or_else(|| as_file(&path.join("index")))
    }

    fn package(&mut self, directory: &Path, specifier: &str) -> Result<(), Error> {
        let bare = specifier.strip_prefix("npm:").unwrap_or(specifier);
        let slash = bare
            .match_indices('/')
            .nth(usize::from(bare.starts_with('@')));
        let (name, rest) = bare.split_at(slash.map_or(bare.len(), |(at, _)| at));
        let mut tables = DEPENDENCIES.iter().chain(&["devDependencies"]);
        let is_declared = tables.any(|table| self.manifest[table].get(name).is_some());
        if is_declared {
            self.take(Path::new("package.json"))?;
        }
        if bare != specifier {
            return Ok(());
        }
        let subpath = format!(".{rest}");
        if self.manifest["name"] == name && !self.manifest["exports"].is_null() {
            return self.export(&subpath);
        }
        let (from, place) = (self.root.join(directory), self.place.join(directory));
        match Needed::find(name, subpath, &from, place) {
            Some(installed) => self.packages.push(installed),
            // It comes from a registry, in the versions that this names.
            None if is_declared => self.take(Path::new("package-lock.json"))?,
            None => {}
        }
        Ok(())
    }

    fn export(&mut self, subpath: &str) -> Result<(), Error> {
        match self.manifest["exports"].is_null() {
            true => self.relative(Path::new(""), subpath),
            false => self.mapped("exports", subpath),
        }
    }

    /// Follows what a table of the package.json has for a key, under all conditions.
    fn mapped(&mut self, table: &str, key: &str) -> Result<(), Error> {
        let is_imports = table == "imports";
        let table = &self.manifest[table];
        let entries = table
            .as_object()
            .filter(|it| it.keys().any(|key| key.starts_with(['.', '#'])));
        let mut values: Vec<(&Value, &str)> = match entries {
            Some(entries) => entries
                .iter()
                .filter_map(|(pattern, value)| Some((value, matched(pattern, key)?)))
                .collect(),
            None => vec![(table, "")],
        };
        while let Some((value, star)) = values.pop() {
            match value {
                Value::String(target) => {
                    let target = target.replace('*', star);
                    // No other target is valid, and one could lead here again.
                    if target.starts_with("./") || (is_imports && !target.starts_with('#')) {
                        self.open.push((PathBuf::new(), target));
                    }
                }
                Value::Array(list) => values.extend(list.iter().map(|it| (it, star))),
                Value::Object(conditions) => {
                    values.extend(conditions.values().map(|it| (it, star)))
                }
                _ => {}
            }
        }
        self.take(Path::new("package.json"))
    }

    fn take(&mut self, file: &Path) -> Result<(), Error> {
        let path = self.root.join(file);
        if self.gathered.has(&self.place.join(file)) || !path.is_file() {
            return Ok(());
        }
        // What a link leads to is what counts.
        let real = path.canonicalize().map_err(unreadable(&path))?;
        let is_code = language_of(&real).is_some();
        let is_data = real
            .extension()
            .is_some_and(|it| it == "json" || it == "wasm");
        let inside = real.strip_prefix(self.root);
        let is_open = inside.is_ok_and(|it| {
            !it.iter()
                .any(|name| name.as_encoded_bytes().starts_with(b"."))
        });
        if !is_open || !(is_code || is_data) {
            self.leave_out(file);
            return Ok(());
        }
        let mut bytes = read(&real)?;
        if is_code && let Ok(code) = text::decode_owned(bytes.clone()) {
            self.look_into(file, &code);
            bytes = code.into_bytes();
        }
        self.add(file, bytes)
    }

    fn leave_out(&mut self, file: &Path) {
        self.gathered.warnings.push(format!(
            "{} is left out: only modules below {} go along, and no hidden ones; a package.json marks where a \
             project begins",
            file.display(),
            self.root.display()
        ));
    }
}

/// What stands for the `*` of a pattern that a key fits.
fn matched<'k>(pattern: &str, key: &'k str) -> Option<&'k str> {
    match pattern.split_once('*') {
        Some((before, after)) => key.strip_prefix(before)?.strip_suffix(after),
        None => (pattern == key).then_some(""),
    }
}

/// Without `.` and `..`; none where it leads out.
fn joined(directory: &Path, relative: &str) -> Option<PathBuf> {
    let mut path = directory.to_owned();
    for part in Path::new(relative).components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::CurDir => {}
            Component::ParentDir if path.pop() => {}
            _ => return None,
        }
    }
    Some(path)
}
