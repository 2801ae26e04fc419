//! Collects the files in which a project prescribes the packages that come from a registry.

use std::path::Path;

use url::Url;

use super::collector::{Error, FileCollector, manifest, read};
use super::is_shared_directory;

/// The files that the worker's `modules/project.js` reads, other than those that may hold tokens.
const FILES: [&str; 8] = [
    "npm-shrinkwrap.json",
    "package-lock.json",
    "pnpm-lock.yaml",
    "yarn.lock",
    "bun.lock",
    "bun.lockb",
    "deno.lock",
    PNPM_SETTINGS,
];
const PNPM_SETTINGS: &str = "pnpm-workspace.yaml";
const NPMRC: &str = ".npmrc";

/// Adds the files of the project in `root`. An installed package, whose `place` is not empty, prescribes nothing.
pub fn gather(root: &Path, place: &Path, gathered: &mut FileCollector) -> Result<(), Error> {
    if !place.as_os_str().is_empty() {
        return Ok(());
    }
    // A link could lead to a file outside the project.
    let is_file = |file: &Path| {
        root.join(file)
            .symlink_metadata()
            .is_ok_and(|found| found.is_file())
    };
    if !FILES.iter().any(|name| is_file(Path::new(name))) {
        refuse_uninstalled_workspace(root)?;
    }
    for file in FILES.map(Path::new) {
        if is_file(file) && !gathered.has(file) {
            gathered.add(file, read(&root.join(file))?)?;
        }
    }
    let patches = root.join("patches");
    let entries = patches.read_dir().ok().filter(|_| !patches.is_symlink());
    for entry in entries.into_iter().flatten().flatten() {
        let file = Path::new("patches").join(entry.file_name());
        if file
            .extension()
            .is_some_and(|extension| extension == "patch")
            && is_file(&file)
            && !gathered.has(&file)
        {
            gathered.add(&file, read(&entry.path())?)?;
        }
    }
    let npmrc = Path::new(NPMRC);
    if is_file(npmrc) && !gathered.has(npmrc) {
        let bytes = read(&root.join(npmrc))?;
        let lines: String = String::from_utf8_lossy(&bytes)
            .lines()
            .filter_map(registry_line)
            .collect();
        if !lines.is_empty() {
            gathered.add(npmrc, lines.into_bytes())?;
        }
    }
    Ok(())
}

fn refuse_uninstalled_workspace(member: &Path) -> Result<(), Error> {
    let is_workspace = |directory: &&Path| {
        !manifest(directory)["workspaces"].is_null() || directory.join(PNPM_SETTINGS).is_file()
    };
    let above = member.ancestors().skip(1);
    match above
        .take_while(|directory| !is_shared_directory(directory))
        .find(is_workspace)
    {
        Some(root) if !root.join("node_modules").is_dir() => Err(Error::UninstalledWorkspace {
            root: root.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Returns a line of `.npmrc` that names a registry, without the credentials in its URL.
fn registry_line(line: &str) -> Option<String> {
    let (key, value) = line.split_once('=')?;
    let key = key.trim();
    if key != "registry" && !(key.starts_with('@') && key.ends_with(":registry")) {
        return None;
    }
    let mut url = Url::parse(value.trim().trim_matches(['"', '\''])).ok()?;
    url.set_username("").and(url.set_password(None)).ok()?;
    Some(format!("{key}={url}\n"))
}
