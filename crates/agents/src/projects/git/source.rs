//! Reads what a workspace receives of a project's repository and its submodules. All functions block.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io;
use std::time::SystemTime;

use bytes::Bytes;
use runs::diff::FileKind;
use sha2::{Digest as _, Sha256};

use super::access::{GitDirectory, HistoryPolicy};
use super::conversion::ConversionRules;
use super::objects::{self, OBJECT_FILES_MAX, ObjectFile};
use super::refs::Refs;
use super::{BASE_CONFIGURATION, HistoryProblem, HistoryWarning};
use crate::projects::directory::{Occupant, ProjectDirectory, is_plain_path};
use crate::projects::repository::{self, RULES_BYTES_MAX, Repository};

/// The settings without which git would misread the copied files. None of them names a program, a path or a host.
const FORMAT_SETTINGS: [(&str, &str); 6] = [
    ("core", "fileMode"),
    ("core", "symlinks"),
    ("core", "sparseCheckout"),
    ("core", "sparseCheckoutCone"),
    ("index", "sparse"),
    ("extensions", "objectFormat"),
];
const SUBMODULES_MAX: usize = 500;
/// The copy of the user's global attributes, in the new git directory.
const USER_ATTRIBUTES: &str = "mcp-v8/attributes";

/// One repository of a project.
pub(super) struct SourceRepository {
    /// The path of its working tree with a trailing slash, or nothing for the project itself.
    pub prefix: String,
    pub refs: Refs,
    pub objects: Vec<ObjectFile>,
    /// The other files of the new git directory, by name.
    pub files: Vec<(String, Bytes)>,
    pub shallow: Bytes,
    pub excludes: Bytes,
    /// The directories of its submodules, relative to the project.
    pub submodules: Vec<String>,
    limitations: Vec<HistoryProblem>,
}

/// The repositories that can be copied. The first is the project's own.
#[derive(Default)]
pub(super) struct ProjectHistory {
    pub repositories: Vec<SourceRepository>,
    pub warnings: Vec<HistoryWarning>,
    /// The global ignore rules of the node's user. A repository's `core.excludesFile` could name any file on the host.
    pub user_excludes: Vec<u8>,
}

impl ProjectHistory {
    pub fn read(project: &ProjectDirectory, policy: &HistoryPolicy) -> Self {
        let mut history = Self {
            user_excludes: Repository::open(&project.path, None)
                .unwrap_or_default()
                .excludes
                .concat(),
            ..Self::default()
        };
        if policy.bytes_max == 0 {
            return history;
        }
        let mut prefixes = vec![String::new()];
        while let Some(prefix) = prefixes.pop() {
            let problems = match history.read_within_limits(project, policy, &prefix) {
                Ok(None) => continue,
                Ok(Some(mut repository)) => {
                    prefixes.extend(repository.submodules.iter().map(|path| format!("{path}/")));
                    let limitations = std::mem::take(&mut repository.limitations);
                    history.repositories.push(repository);
                    limitations
                }
                Err(problem) => vec![problem],
            };
            for problem in problems {
                history.warnings.push(HistoryWarning {
                    prefix: prefix.clone(),
                    problem,
                });
            }
        }
        history
    }

    fn read_within_limits(
        &self,
        project: &ProjectDirectory,
        policy: &HistoryPolicy,
        prefix: &str,
    ) -> Result<Option<SourceRepository>, HistoryProblem> {
        if self.repositories.len() > SUBMODULES_MAX {
            return Err(io::Error::other("there are too many submodules").into());
        }
        let Some(repository) = SourceRepository::read(project, policy, prefix)? else {
            return Ok(None);
        };
        let all = || self.repositories.iter().chain([&repository]);
        let bytes = all()
            .map(SourceRepository::bytes)
            .fold(0, u64::saturating_add);
        if bytes > policy.bytes_max {
            return Err(HistoryProblem::TooLarge {
                size_mb: bytes.div_ceil(1 << 20),
            });
        }
        if all()
            .map(|repository| repository.objects.len())
            .sum::<usize>()
            > OBJECT_FILES_MAX
        {
            return Err(HistoryProblem::TooManyFiles);
        }
        Ok(Some(repository))
    }

    /// Identifies everything that is copied. The name of an object's file stands for its contents.
    pub fn fingerprint(&self) -> [u8; 32] {
        let mut hash = Sha256::new();
        let mut add = |bytes: &[u8]| {
            hash.update(bytes.len().to_be_bytes());
            hash.update(bytes);
        };
        add(&self.user_excludes);
        for repository in &self.repositories {
            add(format!(
                "{:?}",
                (
                    &repository.prefix,
                    repository.refs.files(),
                    &repository.submodules
                )
            )
            .as_bytes());
            add(&repository.shallow);
            add(&repository.excludes);
            for (name, bytes) in &repository.files {
                add(name.as_bytes());
                add(bytes);
            }
            for file in &repository.objects {
                add(file.name.as_bytes());
            }
        }
        hash.finalize().into()
    }

    /// Whether a file was missing, as happens while git repacks.
    pub fn may_have_raced(&self) -> bool {
        self.warnings.iter().any(|warning| {
            matches!(&warning.problem, HistoryProblem::Unreadable(error) if error.kind() == io::ErrorKind::NotFound)
        })
    }
}

impl SourceRepository {
    fn bytes(&self) -> u64 {
        let files = self.files.iter().map(|(_, bytes)| bytes.len() as u64);
        files
            .chain(self.objects.iter().map(|file| file.bytes))
            .fold(0, u64::saturating_add)
    }

    fn read(
        project: &ProjectDirectory,
        policy: &HistoryPolicy,
        prefix: &str,
    ) -> Result<Option<Self>, HistoryProblem> {
        let tree = project.path.join(prefix);
        let private = match project.read(&format!("{prefix}.git"), RULES_BYTES_MAX)? {
            Occupant::Nothing => return Ok(None),
            Occupant::File(file) if file.kind != FileKind::Link => {
                let target = file.bytes.strip_prefix(b"gitdir:");
                policy.open(
                    &tree,
                    target.ok_or_else(|| io::Error::other(".git does not name a directory"))?,
                )?
            }
            _ => policy.open(&tree, b".git")?,
        };
        let common = policy.open(&private.path, &private.read("commondir")?)?;
        let settings = read_settings(&private, &common)?;
        if settings
            .string("extensions.refStorage")
            .is_some_and(|format| format != "files")
        {
            return Err(HistoryProblem::Reftable);
        }
        if private.path == common.path && matches!(settings.boolean("core.bare"), Ok(Some(true))) {
            return Err(HistoryProblem::Bare);
        }
        let mut files = Vec::new();
        let mut attribute_files = BTreeSet::from([".gitattributes".to_owned()]);
        let mut submodules = BTreeSet::new();
        for name in private.names(".")? {
            if name == "index" || name.starts_with("sharedindex.") {
                let mut index = private.read(&name)?;
                let state = parse_index(&index, &settings)?;
                submodules.extend(gitlinks(&state));
                attribute_files.extend(nested_attribute_files(&state));
                // The diff does not read a large index in version 4 from a workspace.
                if name == "index"
                    && state.version() == gix_index::Version::V4
                    && state.link().is_none()
                    && !state.is_sparse()
                {
                    index = uncompressed_index(state)?;
                }
                files.push((name, index));
            }
        }
        for name in ["MERGE_HEAD", "info/sparse-checkout"] {
            files.push((name.to_owned(), private.read(name)?));
        }
        files.retain(|(_, bytes)| !bytes.is_empty());
        let refs = Refs::read(&private, &common, hash_kind(&settings).len_in_hex())?;
        // Git writes objects before the refs and the index that name them, so these include all that are needed.
        let objects = objects::list(policy, &common)?;

        let mut configuration = configuration(&settings);
        let mut limitations = Vec::new();
        if objects.iter().any(|file| file.name.ends_with(".promisor")) {
            configuration.push_str("[remote \"origin\"]\n\tpromisor = true\n");
            limitations.push(HistoryProblem::PartialClone);
        }
        let conversion = ConversionRules::read(project, &tree, &private, &common)?;
        configuration.push_str(&conversion.settings);
        let _ = writeln!(
            configuration,
            "[core]\n\tattributesFile = .git/{USER_ATTRIBUTES}"
        );
        let mut has_filters = attribute_files.iter().any(|path| {
            let found = project.read(&format!("{prefix}{path}"), RULES_BYTES_MAX);
            matches!(found, Ok(Occupant::File(file)) if names_filter(&file.bytes))
        });
        for (name, rules) in [
            (USER_ATTRIBUTES, conversion.attributes),
            (
                "info/attributes",
                common.read("info/attributes").unwrap_or_default(),
            ),
        ] {
            has_filters |= names_filter(&rules);
            if !rules.is_empty() {
                files.push((name.to_owned(), rules));
            }
        }
        if has_filters {
            // Git then trusts the copied sizes and times. Without the filter, a comparison would find every file changed.
            configuration.push_str("[core]\n\tcheckStat = minimal\n\ttrustctime = false\n");
            limitations.push(HistoryProblem::Filters);
        }
        if refs.has_omissions {
            limitations.push(HistoryProblem::RefNames);
        }
        files.push(("config".to_owned(), configuration.into()));
        let submodules = submodules.into_iter().map(|path| format!("{prefix}{path}"));
        Ok(Some(Self {
            prefix: prefix.to_owned(),
            refs,
            objects,
            files,
            shallow: common.read("shallow")?,
            excludes: common.read("info/exclude").unwrap_or_default(),
            submodules: submodules
                .filter(|path| project.open_directory(path).is_ok())
                .collect(),
            limitations,
        }))
    }
}

/// Follows no include, which could name any file.
fn read_settings(private: &GitDirectory, common: &GitDirectory) -> io::Result<gix_config::File> {
    let bytes = [
        &common.read("config")?[..],
        &b"\n"[..],
        &private.read("config.worktree")?[..],
    ]
    .concat();
    // The parser's message could quote a credential.
    String::from_utf8_lossy(&bytes)
        .parse()
        .map_err(|_| io::Error::other("git's configuration is invalid"))
}

fn configuration(settings: &gix_config::File) -> String {
    let mut text = BASE_CONFIGURATION.to_owned();
    for (section, key) in FORMAT_SETTINGS {
        if let Some(value) = settings.string(format!("{section}.{key}").as_str())
            && value.iter().all(u8::is_ascii_alphanumeric)
        {
            let _ = writeln!(text, "[{section}]\n\t{key} = {value}");
            if section == "extensions" {
                text.push_str("[core]\n\trepositoryformatversion = 1\n");
            }
        }
    }
    text
}

/// The paths of the submodules in an index.
fn gitlinks(index: &gix_index::State) -> Vec<String> {
    let entries = index
        .entries()
        .iter()
        .filter(|entry| entry.mode.is_submodule());
    let paths = entries.map(|entry| entry.path(index).to_string());
    paths.filter(|path| is_plain_path(path)).collect()
}

/// The paths of the `.gitattributes` files in the subdirectories of an index.
fn nested_attribute_files(index: &gix_index::State) -> Vec<String> {
    let paths = index.entries().iter().map(|entry| entry.path(index));
    paths
        .filter(|path| path.ends_with(b"/.gitattributes"))
        .map(|path| path.to_string())
        .filter(|path| is_plain_path(path))
        .collect()
}

fn names_filter(attributes: &[u8]) -> bool {
    memchr::memmem::find(attributes, b"filter=").is_some()
}

fn uncompressed_index(index: gix_index::State) -> io::Result<Bytes> {
    let options = gix_index::write::Options {
        extensions: gix_index::write::Extensions::None,
        skip_hash: false,
    };
    let mut bytes = Vec::new();
    gix_index::File::from_state(index, "index")
        .write_to(&mut bytes, options)
        .map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes.into())
}

fn hash_kind(settings: &gix_config::File) -> gix_hash::Kind {
    match settings.string("extensions.objectFormat") {
        Some(format) if format == "sha256" => gix_hash::Kind::Sha256,
        _ => gix_hash::Kind::Sha1,
    }
}

fn parse_index(index: &[u8], settings: &gix_config::File) -> io::Result<gix_index::State> {
    let hash = hash_kind(settings);
    let parse = || {
        let time = SystemTime::UNIX_EPOCH.into();
        let (state, _) =
            gix_index::State::from_bytes(index, time, hash, repository::index_options()).ok()?;
        Some(state)
    };
    std::panic::catch_unwind(parse)
        .ok()
        .flatten()
        .ok_or_else(|| io::Error::other("git's index is invalid"))
}
