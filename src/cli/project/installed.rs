//! Collects imported packages from `node_modules`, with their dependencies.
//!
//! On disk, packages may be symbolic links or live above the project, so they are laid out afresh in the workspace: in
//! the top-level `node_modules` if the name is free there, otherwise in the importer's own `node_modules`.

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use common::config::is_package_name;

use super::collector::{Error, FileCollector, manifest, read, unreadable};
use super::walker::ImportWalker;

/// The package.json fields that list the packages that a package may import.
pub const DEPENDENCIES: [&str; 3] = ["dependencies", "optionalDependencies", "peerDependencies"];
const MODULES: &str = "node_modules";
/// Suffixes of files to skip. They make up most of the size of many packages and are never executed.
const SKIPPED_SUFFIXES: [&str; 5] = [".d.ts", ".d.mts", ".d.cts", ".map", ".md"];

/// An imported package that must be added to the workspace.
pub struct PackageImport {
    name: String,
    subpath: String,
    /// The package's canonical path on disk.
    real: PathBuf,
    /// The importer's workspace directory, from which the package must be resolvable.
    user: PathBuf,
}

impl PackageImport {
    /// Finds the package that Node would resolve from the local directory `from`.
    pub fn find(name: &str, subpath: String, from: &Path, user: PathBuf) -> Option<Self> {
        let name = is_package_name(name).then(|| name.to_owned())?;
        let mut candidates = from.ancestors().map(|it| it.join(MODULES).join(&name));
        let real = candidates.find(|it| it.is_dir())?.canonicalize().ok()?;
        let needed = Self {
            name,
            subpath,
            real,
            user,
        };
        (needed.is_installed() || needed.real.join("package.json").is_file()).then_some(needed)
    }

    /// Whether the package really is inside a `node_modules`. If not, it is a link to another project, which may
    /// contain unrelated files.
    fn is_installed(&self) -> bool {
        self.real.iter().any(|name| name == MODULES)
    }
}

pub fn gather(packages: Vec<PackageImport>, gathered: &mut FileCollector) -> Result<(), Error> {
    let mut placed = HashMap::<PathBuf, PathBuf>::new();
    let mut open = VecDeque::from(packages);
    while let Some(package) = open.pop_front() {
        let below = |directory: &Path| directory.join(MODULES).join(&package.name);
        let nearest = package
            .user
            .ancestors()
            .find_map(|it| placed.get_key_value(&below(it)));
        let place = match nearest {
            Some((place, real)) if *real == package.real => place.clone(),
            Some(_) => below(&package.user),
            None => below(Path::new("")),
        };
        let is_first = placed.insert(place.clone(), package.real.clone()).is_none();
        if !package.is_installed() {
            let mut own = ImportWalker::new(&package.real, &place, gathered);
            own.follow_export(&package.subpath)?;
            open.extend(own.packages);
        } else if is_first {
            copy(&package.real, &place, gathered)?;
            let manifest = manifest(&package.real);
            let names = DEPENDENCIES
                .iter()
                .filter_map(|table| manifest[table].as_object())
                .flatten();
            open.extend(names.filter_map(|(name, _)| {
                PackageImport::find(name, ".".to_owned(), &package.real, place.clone())
            }));
        }
    }
    Ok(())
}

/// Copies a whole package, because its code may read any of its files. Symbolic links are not followed.
fn copy(directory: &Path, place: &Path, gathered: &mut FileCollector) -> Result<(), Error> {
    for entry in fs::read_dir(directory).map_err(unreadable(directory))? {
        let entry = entry.map_err(unreadable(directory))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let (path, place) = (entry.path(), place.join(entry.file_name()));
        let kind = entry.file_type().map_err(unreadable(&path))?;
        if name.starts_with('.') || (name == MODULES && directory.join("package.json").exists()) {
            continue;
        }
        if kind.is_dir() {
            copy(&path, &place, gathered)?;
        } else if name.ends_with(".node") {
            // Native addons cannot be loaded. An empty file is enough to produce the right error.
            gathered.add(&place, Vec::new())?;
        } else if kind.is_file() && !SKIPPED_SUFFIXES.iter().any(|end| name.ends_with(end)) {
            gathered.add(&place, read(&path)?)?;
        }
    }
    Ok(())
}
