//! A file given to `exec`, with what it imports: that is its workspace.
//!
//! Nothing is taken because it lies nearby. And since the file may be anybody's, its imports reach modules of its own
//! project and installed packages, and nothing else of the machine.

mod gathered;
mod installed;
mod own;
mod scan;

use std::collections::BTreeMap;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use self::gathered::{Error, Gathered, unreadable};
use self::own::Own;
use super::args::LanguageArg;
use super::source::{Source, language_of};
use crate::service::workspace::{FileContents, FilePath};

const IN_ADDRESS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'.')
    .remove(b'-')
    .remove(b'_');

/// Code, and the files that it needs.
pub struct Project {
    /// What is run.
    pub source: Source,
    /// That only imports the file, which is one of `files`.
    pub is_module: bool,
    /// By their paths in the workspace.
    pub files: BTreeMap<FilePath, FileContents>,
    /// What is imported and not taken, and why.
    pub warnings: Vec<String>,
}

impl Project {
    /// What goes with the source that an argument has given.
    pub fn around(argument: &str, mut source: Source) -> Result<Self, Error> {
        let path = Path::new(argument);
        let mut gathered = Gathered::default();
        let mut is_module = false;
        if path.is_file() {
            let file = path.canonicalize().map_err(unreadable(path))?;
            // A module's language is told by its name alone.
            let by_name =
                language_of(&file).or(file.extension().is_none().then_some(LanguageArg::Auto));
            is_module = by_name == Some(source.language) && scan::scan(&source.code).is_module;
            let root = root_of(&file);
            let main = file.strip_prefix(root).unwrap_or(&file);
            let mut own = Own::new(root, Path::new(""), &mut gathered);
            own.follow(main, &source.code)?;
            if is_module {
                own.add(main, source.code.clone().into_bytes())?;
            }
            let packages = own.packages;
            installed::gather(packages, &mut gathered)?;
            let main = utf8_percent_encode(&main.to_string_lossy(), IN_ADDRESS).to_string();
            // Imports are made first wherever they stand, so at the end this moves no line of a script.
            let marker = format!("import \"mcp-v8:main/{main}\";");
            if is_module {
                let file = format!("\"/workspace/{main}\"");
                source.code = format!("{marker} import {file}; (await import({file})).default");
                source.language = LanguageArg::JavaScript;
            } else if main.contains('/') && !gathered.files.is_empty() {
                source.code = format!("{}\n;{marker}", source.code);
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

/// The nearest directory with a package.json, else the file's own. A stray one makes no project of a whole home.
fn root_of(file: &Path) -> &Path {
    let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
    let temporary = std::env::temp_dir();
    let above = file.ancestors().skip(1);
    let mut above = above
        .take_while(|it| it.parent().is_some() && Some(*it) != home.as_deref() && *it != temporary);
    let root = above.find(|it| it.join("package.json").is_file());
    root.or(file.parent()).unwrap_or(file)
}
