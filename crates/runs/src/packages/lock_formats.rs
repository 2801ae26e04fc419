//! Reads the lock files of Yarn, pnpm and Bun. The worker reads npm's.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use common::util::hex;
use serde_json::Value;

use super::lockfile::{Lockfile, PATH_BYTES_MAX};
use super::requirement::{Id, Requirement, split_specifier};
use super::yaml::fields;

const PNPM_TABLES: [&str; 3] = ["dependencies", "devDependencies", "optionalDependencies"];

/// Whether a `yarn.lock` is of Yarn 2 or later, which writes YAML.
pub fn is_berry(text: &str) -> bool {
    text.lines().any(|line| line.starts_with("__metadata:"))
}

/// Reads the format of Yarn 1, and returns the address of each package that has no hash. The error is the number of an
/// invalid line.
pub fn read_yarn_classic<'text>(
    text: &'text str,
    lockfile: &mut Lockfile,
) -> Result<Vec<(Id, &'text str)>, usize> {
    let mut unhashed = Vec::new();
    let mut lines = (1_usize..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
        .peekable();
    while let Some((number, header)) = lines.next() {
        let descriptors = header.trim_end().strip_suffix(':').ok_or(number)?;
        let (mut version, mut address) = (None, None);
        let mut integrity = String::new();
        while let Some((_, line)) = lines.next_if(|(_, line)| line.starts_with(' ')) {
            let field = line.strip_prefix("  ").and_then(|own| own.split_once(' '));
            match field.map(|(key, value)| (unquoted(key), unquoted(value))) {
                Some(("version", value)) => version = Some(value),
                Some(("integrity", value)) => value.clone_into(&mut integrity),
                Some(("resolved", url)) if integrity.is_empty() => {
                    address = Some(url);
                    integrity = sha1_in_fragment(url).unwrap_or_default();
                }
                _ => {}
            }
        }
        let version = version.ok_or(number)?;
        for descriptor in descriptors.split(',') {
            let (name, range) = split_specifier(unquoted(descriptor));
            // Git, URL and path dependencies are refused when they are needed.
            if let Ok(wanted) = Requirement::parse(name, range) {
                let id = Id::parse(&format!("{}@{version}", wanted.name)).ok_or(number)?;
                lockfile.add_version(&id, &integrity);
                if let Some(address) = address.filter(|_| integrity.is_empty()) {
                    unhashed.push((id.clone(), address));
                }
                lockfile.add_descriptor(name, range, id);
            }
        }
    }
    Ok(unhashed)
}

/// Reads the format of Yarn 2 and later. Its checksums are of Yarn's own ZIP files, so they say nothing about an archive.
pub fn read_yarn_berry(document: &Value, lockfile: &mut Lockfile) {
    for (descriptors, entry) in fields(document) {
        let (name, reference) = split_specifier(entry["resolution"].as_str().unwrap_or_default());
        let version = reference.strip_prefix("npm:");
        let version = version.and_then(|rest| rest.split("::").next());
        let Some(id) = version.and_then(|version| Id::parse(&format!("{name}@{version}"))) else {
            continue;
        };
        lockfile.add_version(&id, "");
        for descriptor in descriptors.split(',') {
            let (name, range) = split_specifier(descriptor.trim());
            lockfile.add_descriptor(name, range, id.clone());
        }
    }
}

/// Reads the formats 6 and 9 of pnpm. A package's place is its key, such as `a@1.0.0(peer@2.0.0)`.
pub fn read_pnpm(document: &Value, lockfile: &mut Lockfile) {
    for (key, entry) in fields(&document["packages"]) {
        if let Some(id) = pnpm_id(key.trim_start_matches('/')) {
            let integrity = entry["resolution"]["integrity"].as_str();
            lockfile.add_version(&id, integrity.unwrap_or_default());
        }
    }
    // Format 6 has no snapshots, and lists the dependencies of a single project at the top.
    let dependents = ["importers", "packages", "snapshots"]
        .into_iter()
        .flat_map(|table| fields(&document[table]))
        .filter(|(key, _)| key.len() <= PATH_BYTES_MAX)
        .map(|(key, entry)| (key.trim_start_matches('/'), entry));
    for (place, entry) in dependents.chain([(".", document)]) {
        for (name, locked) in PNPM_TABLES.iter().flat_map(|table| fields(&entry[*table])) {
            let reference = locked.as_str().or_else(|| locked["version"].as_str());
            let reference = reference.unwrap_or_default().trim_start_matches('/');
            let key = match pnpm_id(reference) {
                Some(_) => reference.to_owned(),
                None => format!("{name}@{reference}"),
            };
            if let Some(id) = pnpm_id(&key) {
                let path = format!("{place}/node_modules/{name}");
                lockfile.add_path(path.trim_start_matches("./").to_owned(), id, key);
            }
        }
    }
}

/// Reads Bun's text format, in which the key `a/b` stands for `node_modules/a/node_modules/b`.
pub fn read_bun(document: &Value, lockfile: &mut Lockfile) {
    let packages = &document["packages"];
    for (key, entry) in fields(packages).filter(|(key, _)| key.len() <= PATH_BYTES_MAX) {
        let Some(id) = entry[0].as_str().and_then(Id::parse) else {
            continue;
        };
        let mut path = String::new();
        let mut parts = key.split('/');
        while let Some(first) = parts.next() {
            let name = match first.starts_with('@') {
                true => format!("{first}/{}", parts.next().unwrap_or_default()),
                false => first.to_owned(),
            };
            let source = packages[&name][0].as_str().unwrap_or_default();
            match source.split_once("@workspace:") {
                Some((_, directory)) if path.is_empty() && name != *key => {
                    path.push_str(&format!("/{directory:.255}"));
                }
                _ => path.push_str(&format!("/node_modules/{name}")),
            }
        }
        let path = path.trim_start_matches('/').to_owned();
        lockfile.add_version(&id, entry[3].as_str().unwrap_or_default());
        lockfile.add_path(path.clone(), id, path);
    }
}

fn pnpm_id(key: &str) -> Option<Id> {
    Id::parse(key.split('(').next()?)
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches('"')
}

/// Before Yarn 1.10, the only hash was the fragment of the archive's URL.
fn sha1_in_fragment(url: &str) -> Option<String> {
    let digest = hex::decode::<20>(url.rsplit_once('#')?.1)?;
    Some(format!("sha1-{}", BASE64_STANDARD.encode(digest)))
}
