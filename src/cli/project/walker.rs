//! Collects a project's own files by following its imports.

use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use common::util::text;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::collector::{Error, FileCollector, manifest, read, unreadable};
use super::installed::{DEPENDENCIES, PackageImport};
use super::package_settings;
use super::scan::scan;
use super::tsconfig::{self, TsConfig};
use crate::cli::source::{has_jsx, language_of};

/// The suffixes that `require` tries, in the same order as the worker's loader.
const EXTENSIONS: [&str; 9] = [
    "", ".js", ".json", ".ts", ".cts", ".mjs", ".mts", ".tsx", ".jsx",
];
/// Pairs of an extension that tsc emits and one that it compiles to it, in the same order as the worker's loader.
const SOURCE_EXTENSIONS: [(&str, &str); 6] = [
    ("js", "ts"),
    ("js", "tsx"),
    ("js", "jsx"),
    ("jsx", "tsx"),
    ("mjs", "mts"),
    ("cjs", "cts"),
];

/// Walks the import graph within one root directory. Paths are relative to that root.
pub struct ImportWalker<'a> {
    root: &'a Path,
    /// The root's path in the workspace.
    place: &'a Path,
    manifest: Value,
    gathered: &'a mut FileCollector,
    /// Specifiers that remain to be followed, each with the directory of the importing file.
    open: Vec<(PathBuf, String)>,
    /// The TypeScript configurations that have been added, by directory.
    tsconfigs: HashMap<PathBuf, Rc<TsConfig>>,
    /// The installed packages found so far.
    pub packages: Vec<PackageImport>,
}

impl<'a> ImportWalker<'a> {
    pub fn new(root: &'a Path, place: &'a Path, gathered: &'a mut FileCollector) -> Self {
        Self {
            root,
            place,
            manifest: manifest(root),
            gathered,
            open: Vec::new(),
            tsconfigs: HashMap::new(),
            packages: Vec::new(),
        }
    }

    /// Collects everything that `code`, the contents of `file`, imports directly or indirectly.
    pub fn follow(&mut self, file: &Path, code: &str) -> Result<(), Error> {
        self.queue_imports(file, code)?;
        self.finish()
    }

    /// Collects what the root exports as a package under `subpath`, such as `.` or `./sub`.
    pub fn follow_export(&mut self, subpath: &str) -> Result<(), Error> {
        self.export(subpath)?;
        self.finish()
    }

    /// Adds one file, and the package.json of each directory above it.
    pub fn add(&mut self, file: &Path, bytes: Vec<u8>) -> Result<(), Error> {
        self.gathered.add(&self.place.join(file), bytes)?;
        file.ancestors()
            .skip(1)
            .try_for_each(|directory| self.include(&directory.join("package.json")))
    }

    fn queue_imports(&mut self, file: &Path, code: &str) -> Result<(), Error> {
        let directory = file.parent().unwrap_or(file);
        let specifiers = scan(code).specifiers.into_iter();
        self.open
            .extend(specifiers.map(|it| (directory.to_owned(), it.to_owned())));
        if has_jsx(file) {
            let config = self.tsconfig_for(directory)?.unwrap_or_default();
            let pragma = code.split_once("@jsxImportSource");
            let pragma = pragma.and_then(|(_, rest)| {
                rest.split(['*', ' ', '\t', '\r', '\n'])
                    .find(|it| !it.is_empty())
            });
            if let Some(source) = pragma.or(config.jsx_import_source()) {
                self.open
                    .push((directory.to_owned(), format!("{source}/jsx-runtime")));
            }
        }
        Ok(())
    }

    /// Adds and returns the nearest tsconfig.json. As in the worker, those of packages do not apply.
    fn tsconfig_for(&mut self, directory: &Path) -> Result<Option<Rc<TsConfig>>, Error> {
        let has_config = |it: &&Path| self.root.join(it).join(tsconfig::FILE_NAME).is_file();
        let nearest = directory.ancestors().find(has_config);
        let Some(directory) = nearest.filter(|_| self.place.as_os_str().is_empty()) else {
            return Ok(None);
        };
        if !self.tsconfigs.contains_key(directory) {
            let config = TsConfig::read(&self.root.join(directory));
            let file = directory.join(tsconfig::FILE_NAME);
            match config.flattened(self.root) {
                Some(bytes) => self.gathered.add(&file, bytes)?,
                None => self.include(&file)?,
            }
            self.tsconfigs.insert(directory.to_owned(), Rc::new(config));
        }
        Ok(self.tsconfigs.get(directory).cloned())
    }

    /// Follows the `paths` and `baseUrl` of tsconfig.json.
    fn alias(&mut self, directory: &Path, specifier: &str) -> Result<(), Error> {
        if specifier.contains(':') {
            return Ok(());
        }
        let config = self.tsconfig_for(directory)?.unwrap_or_default();
        let candidates = config.candidates(specifier);
        let mut paths = candidates
            .iter()
            .map(|it| it.strip_prefix(self.root).unwrap_or(it));
        match paths.find_map(|path| self.as_module(path)) {
            Some(file) if file.is_relative() => return self.include(&file),
            Some(file) => self.leave_out(&file),
            None => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Error> {
        while let Some((directory, specifier)) = self.open.pop() {
            if specifier.starts_with('.') {
                self.relative(&directory, &specifier)?;
                continue;
            }
            self.alias(&directory, &specifier)?;
            if specifier.starts_with('#') {
                self.follow_mapping("imports", &specifier)?;
            } else {
                self.package(&directory, &specifier)?;
            }
        }
        Ok(())
    }

    fn relative(&mut self, directory: &Path, specifier: &str) -> Result<(), Error> {
        let name = specifier.split(['?', '#']).next().unwrap_or_default();
        let Some(path) = join_within_root(directory, &percent_decode_str(name).decode_utf8_lossy())
        else {
            if self.as_module(&directory.join(name)).is_some() {
                self.leave_out(&directory.join(name));
            }
            return Ok(());
        };
        self.as_module(&path)
            .map_or(Ok(()), |file| self.include(&file))
    }

    fn as_module(&self, path: &Path) -> Option<PathBuf> {
        let as_file = |path: &Path| {
            let files = EXTENSIONS
                .iter()
                .map(|ending| PathBuf::from(format!("{}{ending}", path.display())));
            let sources = SOURCE_EXTENSIONS
                .iter()
                .filter(|(emitted, _)| path.extension().is_some_and(|it| it == *emitted))
                .map(|(_, source)| path.with_extension(source));
            files
                .chain(sources)
                .find(|file| self.root.join(file).is_file())
        };
        let main = || {
            let main = join_within_root(path, manifest(&self.root.join(path))["main"].as_str()?)?;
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
            self.include(Path::new("package.json"))?;
        }
        if bare != specifier {
            return Ok(());
        }
        let subpath = format!(".{rest}");
        if self.manifest["name"] == name && !self.manifest["exports"].is_null() {
            return self.export(&subpath);
        }
        let (from, place) = (self.root.join(directory), self.place.join(directory));
        match PackageImport::find(name, subpath, &from, place) {
            Some(installed) => self.packages.push(installed),
            // Declared but not installed: the package comes from a registry, at the versions in the lockfile.
            None if is_declared => package_settings::gather(self.root, self.place, self.gathered)?,
            None => {}
        }
        Ok(())
    }

    fn export(&mut self, subpath: &str) -> Result<(), Error> {
        match self.manifest["exports"].is_null() {
            true => self.relative(Path::new(""), subpath),
            false => self.follow_mapping("exports", subpath),
        }
    }

    /// Follows the targets that the package.json's `exports` or `imports` table has for `key`, under every condition.
    fn follow_mapping(&mut self, table: &str, key: &str) -> Result<(), Error> {
        let is_imports = table == "imports";
        let table = &self.manifest[table];
        let entries = table
            .as_object()
            .filter(|it| it.keys().any(|key| key.starts_with(['.', '#'])));
        let mut values: Vec<(&Value, &str)> = match entries {
            Some(entries) => entries
                .iter()
                .filter_map(|(pattern, value)| Some((value, match_pattern(pattern, key)?)))
                .collect(),
            None => vec![(table, "")],
        };
        while let Some((value, star)) = values.pop() {
            match value {
                Value::String(target) => {
                    let target = target.replace('*', star);
                    // Other targets are invalid, and a `#` target could cause an infinite loop.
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
        self.include(Path::new("package.json"))
    }

    fn include(&mut self, file: &Path) -> Result<(), Error> {
        let path = self.root.join(file);
        if self.gathered.has(&self.place.join(file)) || !path.is_file() {
            return Ok(());
        }
        // Apply the checks to the target of a symbolic link, not to the link.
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
        if !is_open {
            self.leave_out(file);
            return Ok(());
        }
        if !is_code && !is_data {
            self.gathered.warnings.push(format!(
                "{} is left out: only JavaScript, TypeScript, JSON and WebAssembly files can be imported",
                file.display()
            ));
            return Ok(());
        }
        let mut bytes = read(&real)?;
        if is_code && let Ok(code) = text::decode_owned(bytes.clone()) {
            self.queue_imports(file, &code)?;
            bytes = code.into_bytes();
        }
        self.add(file, bytes)
    }

    fn leave_out(&mut self, file: &Path) {
        self.gathered.warnings.push(format!(
            "{} is left out: only non-hidden modules under {} are included; add a package.json to mark the project \
             root",
            file.display(),
            self.root.display()
        ));
    }
}

/// If `key` matches `pattern`, returns the text that `*` matched, which is empty for a pattern without `*`.
pub fn match_pattern<'k>(pattern: &str, key: &'k str) -> Option<&'k str> {
    match pattern.split_once('*') {
        Some((before, after)) => key.strip_prefix(before)?.strip_suffix(after),
        None => (pattern == key).then_some(""),
    }
}

/// Joins two paths and resolves `.` and `..`. Returns `None` if the result escapes the root.
fn join_within_root(directory: &Path, relative: &str) -> Option<PathBuf> {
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
