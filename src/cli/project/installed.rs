//! Packages in `node_modules`, with those that they depend on.
//!
//! On the disk they may be links, or lie above the project. So they get places anew: at the top where the name is free,
//! else beside who needs them.

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use super::gathered::{Error, Gathered, manifest, read, unreadable};
use super::own::Own;
use crate::config::is_package_name;

/// The tables of a package.json that name what its code may import.
pub const DEPENDENCIES: [&str; 3] = ["dependencies", "optionalDependencies", "peerDependencies"];
const MODULES: &str = "node_modules";
/// Most of the bytes of many packages, and nothing that runs.
const UNUSED: [&str; 5] = [".d.ts", ".d.mts", ".d.cts", ".map", ".md"];

/// A package that somebody imports.
pub struct Needed {
    name: String,
    subpath: String,
    /// Where it is on the disk.
    real: PathBuf,
    /// The directory of the workspace from which it has to be found.
    user: PathBuf,
}

impl Needed {
    /// The one that Node would find from a directory of the disk.
    pub fn find(name: &str, subpath: String, from: &Path, user: PathBuf) -> Option<Self> {
        let name = is_package_name(name).then(|| name.to_owned())?;
        let mut places = from.ancestors().map(|it| it.join(MODULES).join(&name));
        let real = places.find(|it| it.is_dir())?.canonicalize().ok()?;
        let needed = Self {
            name,
            subpath,
            real,
            user,
        };
        (needed.is_installed() || needed.real.join("package.json").is_file()).then_some(needed)
    }

    /// Else it is a link to another project, in which there may be anything.
    fn is_installed(&self) -> bool {
        self.real.iter().any(|name| name == MODULES)
    }
}

pub fn gather(packages: Vec<Needed>, gathered: &mut Gathered) -> Result<(), Error> {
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
            let mut own = Own::new(&package.real, &place, gathered);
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
                Needed::find(name, ".".to_owned(), &package.real, place.clone())
            }));
        }
    }
    Ok(())
}

/// A package goes whole, since it may read its files by any names. Links in it are not followed.
fn copy(directory: &Path, place: &Path, gathered: &mut Gathered) -> Result<(), Error> {
    for entry in fs::read_dir(directory).map_err(unreadable(directory))? {
        let entry = entry.map_err(unreadable(directory))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let (path, place) = (entry.path(), place.join(&name));
        let kind = entry.file_type().map_err(unreadable(&path))?;
        if name.starts_with('.') || (name == MODULES && directory.join("package.json").exists()) {
            continue;
        }
        if kind.is_dir() {
            copy(&path, &place, gathered)?;
        } else if name.ends_with(".node") {
            // Its name is enough for the error.
            gathered.add(&place, Vec::new())?;
        } else if kind.is_file() && !UNUSED.iter().any(|end| name.ends_with(end)) {
            gathered.add(&place, read(&path)?)?;
        }
    }
    Ok(())
}
