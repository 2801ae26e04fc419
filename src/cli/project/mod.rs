//! Builds the workspace for a file passed to `exec`, from the file and its imports.
//!
//! A file is never included just because it is nearby. The entry file may be untrusted, so its imports can reach only
//! modules of its own project and installed packages, and no other local files.

mod collector;
mod installed;
mod notebook;
mod package_settings;
mod python;
pub mod python_syntax;
mod scan;
mod test_files;
mod tsconfig;
mod walker;

use std::collections::BTreeMap;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use runs::workspace::{FileContents, FilePath};

use self::collector::{Error, FileCollector, unreadable};
pub use self::scan::is_unfinished;
use self::walker::ImportWalker;
use super::args::LanguageArg;
use super::source::{Source, has_jsx, is_notebook, language_of};

const URL_PATH_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'.')
    .remove(b'-')
    .remove(b'_');

/// The code to run and the files that it needs.
pub struct Project {
    /// The code to run.
    pub source: Source,
    /// Whether the entry file is a module. If so, it is one of `files`, and `source` only imports it.
    pub is_module: bool,
    /// The files, by workspace path.
    pub files: BTreeMap<FilePath, FileContents>,
    /// One warning for each import that was left out, with the reason.
    pub warnings: Vec<String>,
}

impl Project {
    /// Builds the project for `source`, which was read from `argument`. Imports are collected only if that is a file.
    pub fn collect(argument: &str, source: Source) -> Result<Self, Error> {
        Self::collect_entry(argument, source, None)
    }

    /// Like [`Self::collect`] for a template's setup, which always runs as a script so that its names become globals.
    /// `given_files` are the paths of `--file`, relative to the current directory.
    pub fn collect_setup(
        argument: &str,
        source: Source,
        given_files: &[String],
    ) -> Result<Self, Error> {
        let current = Path::new(".");
        let directory = current.canonicalize().map_err(unreadable(current))?;
        let file = directory.join(argument);
        // A setup in another directory may import a given file by its path in the workspace.
        let is_workspace_path = |specifier: &str| {
            let imported = directory.join(specifier);
            specifier.starts_with("./")
                && given_files
                    .iter()
                    .map(|given| directory.join(given))
                    .any(|given| {
                        given.starts_with(&imported)
                            || given.with_extension("") == imported.with_extension("")
                    })
        };
        if source.language != LanguageArg::Python
            && file.parent() != Some(&directory)
            && scan::scan(&source.code)
                .specifiers
                .into_iter()
                .any(is_workspace_path)
        {
            return Ok(Self {
                source,
                is_module: false,
                files: BTreeMap::new(),
                warnings: Vec::new(),
            });
        }
        Self::collect_entry(argument, source, Some(&directory))
    }

    fn collect_entry(
        argument: &str,
        mut source: Source,
        setup_directory: Option<&Path>,
    ) -> Result<Self, Error> {
        let path = Path::new(argument);
        let mut gathered = FileCollector::default();
        let mut is_module = false;
        if path.is_file() && source.language == LanguageArg::Python && is_notebook(path) {
            source.code = notebook::gather(path, &source.code, &mut gathered)?;
        } else if path.is_file() && source.language == LanguageArg::Python {
            python::gather(path, &source.code, &mut gathered)?;
        } else if path.is_file() && source.language != LanguageArg::Bash {
            let file = path.canonicalize().map_err(unreadable(path))?;
            // A module's language is determined only by its file name, so the name must agree with `source.language`.
            let by_name =
                language_of(&file).or(file.extension().is_none().then_some(LanguageArg::Auto));
            // Only the module loader compiles JSX.
            is_module = setup_directory.is_none()
                && by_name == Some(source.language)
                && (has_jsx(&file) || scan::scan(&source.code).is_module);
            let mut root = root_of(&file);
            // Outside a marked project, a setup's imports get the paths that `--file` would give them.
            if let Some(directory) = setup_directory
                && root.starts_with(directory)
                && marked_root(root).is_none()
                && !is_shared_directory(directory)
            {
                root = directory;
            }
            let main = file.strip_prefix(root).unwrap_or(&file);
            let mut own = ImportWalker::new(root, Path::new(""), &mut gathered);
            own.follow(main, &source.code)?;
            if is_module {
                own.add(main, source.code.clone().into_bytes())?;
            }
            let packages = own.packages;
            installed::gather(packages, &mut gathered)?;
            let main = utf8_percent_encode(&main.to_string_lossy(), URL_PATH_ESCAPES).to_string();
            // Imports are hoisted, so the marker can go at the end of a script, where it shifts no line numbers.
            let marker = format!("import \"mcp-v8:main/{main}\";");
            if is_module {
                let file = format!("\"/workspace/{main}\"");
                source.code = format!("{marker} import {file}; (await import({file})).default");
                source.language = LanguageArg::JavaScript;
            } else if main.contains('/') && !gathered.files.is_empty() {
                source.code = match source.code.strip_prefix("#!") {
                    _ if !scan::scan(&source.code).is_module => {
                        format!("{}\n;{marker}", source.code)
                    }
                    // The marker must precede the script's own imports.
                    Some(rest) => format!("{marker}//{rest}"),
                    None => format!("{marker}{}", source.code),
                };
            }
        }
        Ok(Self {
            source,
            is_module,
            files: gathered.files,
            warnings: gathered.warnings,
        })
    }
}

/// The project root of a file: its [`marked_root`], or else its directory.
pub fn root_of(file: &Path) -> &Path {
    let directory = file.parent().unwrap_or(file);
    marked_root(directory).unwrap_or(directory)
}

/// The nearest directory, from `directory` upwards, with a package.json, or else with a tsconfig.json.
fn marked_root(directory: &Path) -> Option<&Path> {
    ["package.json", tsconfig::FILE_NAME]
        .iter()
        .find_map(|marker| {
            let mut above = directory
                .ancestors()
                .take_while(|it| !is_shared_directory(it));
            above.find(|it| it.join(marker).is_file())
        })
}

/// Whether this is `/`, the home directory or the temporary directory, which a stray file must not turn into a project.
fn is_shared_directory(directory: &Path) -> bool {
    let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
    directory.parent().is_none()
        || Some(directory) == home.as_deref()
        || directory == std::env::temp_dir()
}
