//! Infers the programs that a project needs from the names of its files.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::super::etc::subdirectories;

/// Each program, with the files that show that a project uses it.
const PROGRAMS: &[(&str, &[&str])] = &[
    ("git", &[".git"]),
    (
        "python3",
        &[
            "pyproject.toml",
            "setup.py",
            "requirements.txt",
            ".python-version",
            "environment.yml",
        ],
    ),
    ("uv", &["uv.lock"]),
    ("poetry", &["poetry.lock"]),
    ("node", &["package.json", ".nvmrc"]),
    ("npm", &["package-lock.json"]),
    ("pnpm", &["pnpm-lock.yaml", "pnpm-workspace.yaml"]),
    ("yarn", &["yarn.lock"]),
    ("bun", &["bun.lock", "bun.lockb"]),
    ("cargo", &["Cargo.toml"]),
    ("javac", &["pom.xml", "build.gradle", "build.gradle.kts"]),
    ("mvn", &["pom.xml"]),
    ("go", &["go.mod"]),
    ("ruby", &["Gemfile"]),
    ("make", &["Makefile"]),
    ("cmake", &["CMakeLists.txt"]),
    ("cc", &["CMakeLists.txt", "configure.ac", "Cargo.toml"]),
];
/// Deep enough for `packages/NAME/.venv`.
const DEPTH_MAX: usize = 3;
const DIRECTORIES_PER_LEVEL_MAX: usize = 256;
const HEAD_BYTES_MAX: u64 = 4096;

/// What a project needs from the host.
#[derive(Default)]
pub(super) struct Needs {
    /// Program names, and whether it is a problem if the host lacks them.
    pub programs: Vec<(&'static str, bool)>,
    /// Python's virtual environments.
    pub environments: Vec<PathBuf>,
    /// The content of `.nvmrc`.
    pub node_version: String,
}

impl Needs {
    /// Every known program that the host has.
    pub fn of_any_project() -> Self {
        Self {
            programs: PROGRAMS.iter().map(|(name, _)| (*name, false)).collect(),
            ..Self::default()
        }
    }

    pub fn of(project: &Path) -> Self {
        let mut needs = Self {
            node_version: read_head(&project.join(".nvmrc")),
            ..Self::default()
        };
        let mut level = vec![project.to_owned()];
        let mut parts = Vec::new();
        for depth in 0..DEPTH_MAX {
            let children = level.iter().flat_map(|path| subdirectories(path));
            level = children
                .filter(|path| !path.ends_with("node_modules") && !path.ends_with(".git"))
                .take(DIRECTORIES_PER_LEVEL_MAX)
                .collect();
            needs
                .environments
                .extend(level.extract_if(.., |path| path.join("pyvenv.cfg").is_file()));
            level.retain(|path| {
                !path
                    .file_name()
                    .unwrap_or_default()
                    .to_string_lossy()
                    .starts_with('.')
            });
            if depth == 0 {
                parts.clone_from(&level);
            }
        }
        for (name, markers) in PROGRAMS {
            let is_used_in =
                |directory: &Path| markers.iter().any(|marker| directory.join(marker).exists());
            let is_required = is_used_in(project);
            let has_own = *name == "python3" && !needs.environments.is_empty();
            if !has_own && (is_required || parts.iter().any(|part| is_used_in(part))) {
                needs.programs.push((*name, is_required));
            }
        }
        needs
    }
}

/// The start of a regular file, or an empty string. A project may have a link or a pipe in its place.
pub(super) fn read_head(path: &Path) -> String {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut bytes = Vec::new();
    if path.is_file()
        && let Ok(file) = rustix::fs::open(path, flags, Mode::empty())
    {
        // An unreadable file is treated as empty.
        let _ = File::from(file)
            .take(HEAD_BYTES_MAX)
            .read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
