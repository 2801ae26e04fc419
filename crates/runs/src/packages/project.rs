//! What the importer's project says about packages: its lock file, its overrides and its package manager's settings.
//! Each of them is obeyed, or fails the imports that it affects.

use std::collections::BTreeMap;

use common::config::PackagesConfig;
use common::util::bounded::Extent;
use serde::Deserialize;
use serde_json::Value;
use url::{Position, Url};

use super::catalog::Release;
use super::error::Error;
use super::lock_formats;
use super::lockfile::{Lockfile, NPM_LOCK_FILE};
use super::overrides::{Dialect, Overrides, Scope};
use super::requirement::{Id, Requirement, split_specifier};
use super::yaml::{self, fields};

const MANIFEST: &str = "package.json";
const LOCK_FILES: [&str; 5] = [
    NPM_LOCK_FILE,
    "npm-shrinkwrap.json",
    "yarn.lock",
    "pnpm-lock.yaml",
    "bun.lock",
];
const PNPM_SETTINGS: &str = "pnpm-workspace.yaml";
const YARN_SETTINGS: &str = ".yarnrc.yml";
const BUN_SETTINGS: &str = "bunfig.toml";
/// The files whose lines are `key=value` or `key "value"`.
const LINE_SETTINGS: [&str; 2] = [".npmrc", ".yarnrc"];
/// Maximum size of each file other than the lock file.
const SETTINGS_BYTES_MAX: usize = 1 << 20;
/// Maximum number of values in such a file, each of which takes hundreds of bytes once it is parsed.
const SETTINGS_VALUES_MAX: usize = 50_000;
const CHANGES_MAX: usize = 1000;
/// The settings that make a package manager choose other versions than the newest.
const CHOICE_KEYS: [&str; 7] = [
    "before",
    "min-release-age",
    "minimum-release-age",
    "minimumReleaseAge",
    "npmMinimalAgeGate",
    "resolution-mode",
    "resolutionMode",
];
/// The public registry, for which the node's own registry stands in.
const PUBLIC_HOSTS: [&str; 2] = ["registry.npmjs.org", "registry.yarnpkg.com"];

/// The files of a project, as `modules/project.js` in the worker reports them.
#[derive(Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct ProjectFiles {
    /// The name of the lock file, or empty.
    lock_file: String,
    /// The texts of `package.json`, of the settings and of a lock file other than npm's.
    texts: BTreeMap<String, String>,
    /// The names of the files that patch-package would apply.
    patches: Vec<String>,
}

/// A project's parsed files.
#[derive(Default)]
pub struct Project {
    pub lockfile: Lockfile,
    pub overrides: Overrides,
    name: Option<String>,
    /// The `packageExtensions`: further dependencies of the matching packages.
    extensions: Vec<(Requirement, Value)>,
    patched: Vec<(Requirement, Setting)>,
    /// By scope, which is empty for all other packages.
    registries: BTreeMap<String, (String, Setting)>,
    /// A setting of `CHOICE_KEYS`.
    choice: Option<Setting>,
}

/// Where a project says something.
struct Setting {
    file: &'static str,
    key: &'static str,
}

impl Project {
    /// Parses the files, which blocks. `npm_lock` has the entries of npm's lock file.
    pub fn parse(files: &ProjectFiles, npm_lock: Lockfile) -> Result<Self, Error> {
        let manifest: Value = match files.settings(MANIFEST)? {
            "" => Value::Null,
            text => serde_json::from_str(text).map_err(|cause| invalid(MANIFEST, cause))?,
        };
        let pnpm = read_yaml(PNPM_SETTINGS, files.settings(PNPM_SETTINGS)?)?;
        let yarn = read_yaml(YARN_SETTINGS, files.settings(YARN_SETTINGS)?)?;
        let mut project = Self {
            lockfile: npm_lock,
            name: manifest["name"].as_str().map(str::to_owned),
            ..Self::default()
        };
        let lock_text = files.text(&files.lock_file);
        let lock = project.read_lock_file(&files.lock_file, lock_text)?;
        if project.lockfile.is_truncated() {
            return Err(invalid(project.lockfile.file, "it has too many entries"));
        }
        let manager = manifest["packageManager"].as_str().unwrap_or_default();
        let is_classic = manager.starts_with("yarn@1.")
            || (files.lock_file == "yarn.lock" && lock.is_null() && !lock_text.is_empty());
        let yarn_dialect = match is_classic {
            true => Dialect::YarnClassic,
            false => Dialect::YarnBerry,
        };
        let of_npm = (MANIFEST, &manifest["overrides"], Dialect::Npm);
        let of_yarn = (MANIFEST, &manifest["resolutions"], yarn_dialect);
        let of_pnpm = (MANIFEST, &manifest["pnpm"]["overrides"], Dialect::Pnpm);
        let of_workspace = (PNPM_SETTINGS, &pnpm["overrides"], Dialect::Pnpm);
        // The project was tested with what its own package manager chose. npm also reads `yarn.lock`, and only some
        // versions of pnpm read `resolutions`, which they then copy to the lock file.
        let tables = match project.lockfile.file {
            NPM_LOCK_FILE | "npm-shrinkwrap.json" if !files.lock_file.is_empty() => vec![of_npm],
            file @ "pnpm-lock.yaml" => vec![
                of_workspace,
                of_pnpm,
                (file, &lock["overrides"], Dialect::Pnpm),
            ],
            "yarn.lock" => vec![of_yarn, of_npm],
            _ => vec![of_npm, of_workspace, of_pnpm, of_yarn],
        };
        for (file, table, dialect) in tables {
            let added = project.overrides.add(table, dialect, &manifest);
            added.map_err(|cause| invalid(file, cause))?;
        }
        for (file, settings) in [
            (MANIFEST, &manifest),
            (MANIFEST, &manifest["pnpm"]),
            (PNPM_SETTINGS, &pnpm),
            (YARN_SETTINGS, &yarn),
        ] {
            project.read_changes(file, settings)?;
        }
        if project.extensions.len() + project.patched.len() + files.patches.len() > CHANGES_MAX {
            let cause = format!("it has more than {CHANGES_MAX} patches and extensions");
            return Err(invalid(MANIFEST, cause));
        }
        project.read_patch_names(&files.patches);
        project.read_sources(files, &pnpm, &yarn)?;
        Ok(project)
    }

    /// Reads which registries the package managers use, and how they choose versions.
    fn read_sources(
        &mut self,
        files: &ProjectFiles,
        pnpm: &Value,
        yarn: &Value,
    ) -> Result<(), Error> {
        for file in LINE_SETTINGS {
            for line in files.settings(file)?.lines() {
                let (key, value) = line.trim().split_once(['=', ' ']).unwrap_or_default();
                let value = value.trim_start_matches(['=', ' ', '"', '\'']);
                let value = value.split(['"', '\'', ' ', ';', '#']).next();
                self.read_setting(file, key.trim_matches('"'), value.unwrap_or_default());
            }
        }
        // The parser's full message would quote the line, which may have a token.
        let bun: Value = toml::from_str(files.settings(BUN_SETTINGS)?)
            .map_err(|cause| invalid(BUN_SETTINGS, cause.message()))?;
        for (file, settings, scopes) in [
            (PNPM_SETTINGS, pnpm, "registries"),
            (YARN_SETTINGS, yarn, "npmScopes"),
            (BUN_SETTINGS, &bun["install"], "scopes"),
        ] {
            for (key, value) in fields(settings) {
                self.read_setting(file, key, &setting_text(value));
            }
            for (scope, value) in fields(&settings[scopes]) {
                let key = format!("@{}:registry", scope.trim_start_matches('@'));
                self.read_setting(
                    file,
                    key.trim_start_matches("@default:"),
                    &setting_text(value),
                );
            }
        }
        Ok(())
    }

    /// Returns the document of a lock file in YAML, which includes Bun's JSON with trailing commas.
    fn read_lock_file(&mut self, name: &str, text: &str) -> Result<Value, Error> {
        if name.is_empty() {
            return Ok(Value::Null);
        }
        let unsupported = || Error::LockFormat {
            file: format!("{name:.100}"),
        };
        let known = LOCK_FILES.into_iter().find(|file| *file == name);
        let file = known.ok_or_else(unsupported)?;
        self.lockfile.file = file;
        if file == "yarn.lock" && !lock_formats::is_berry(text) {
            let unhashed =
                lock_formats::read_yarn_classic(text, &mut self.lockfile).map_err(|line| {
                    invalid(file, format!("line {line} does not begin a valid entry"))
                })?;
            // Without a hash, nothing shows that the registry has the same archive as another address.
            for (id, address) in unhashed {
                let is_public = Url::parse(address)
                    .is_ok_and(|url| PUBLIC_HOSTS.contains(&url.host_str().unwrap_or_default()));
                if !is_public
                    && let Ok(wanted) = Requirement::parse(&id.name, &id.version.to_string())
                {
                    self.patched.push((
                        wanted,
                        Setting {
                            file,
                            key: "resolved",
                        },
                    ));
                }
            }
            return Ok(Value::Null);
        }
        let document = read_yaml(file, text)?;
        let format = document["lockfileVersion"].as_str().unwrap_or_default();
        match file {
            _ if text.trim().is_empty() => {}
            "yarn.lock" => lock_formats::read_yarn_berry(&document, &mut self.lockfile),
            "pnpm-lock.yaml" if matches!(format.split('.').next(), Some("6" | "9")) => {
                lock_formats::read_pnpm(&document, &mut self.lockfile);
            }
            "bun.lock" if document["packages"].is_object() => {
                lock_formats::read_bun(&document, &mut self.lockfile);
            }
            _ => return Err(unsupported()),
        }
        Ok(document)
    }

    fn read_changes(&mut self, file: &'static str, settings: &Value) -> Result<(), Error> {
        let matching = |specifier: &str| {
            let (name, range) = split_specifier(specifier);
            Requirement::parse(name, range).map_err(|cause| invalid(file, cause))
        };
        for (specifier, extension) in fields(&settings["packageExtensions"]) {
            self.extensions
                .push((matching(specifier)?, extension.clone()));
        }
        let key = "patchedDependencies";
        for (specifier, _) in fields(&settings[key]) {
            self.patched
                .push((matching(specifier)?, Setting { file, key }));
        }
        Ok(())
    }

    /// Reads names such as `@scope+name+1.0.0.patch` and `parent++name+1.0.0.patch`.
    fn read_patch_names(&mut self, patches: &[String]) {
        for patch in patches {
            let own = patch.rsplit("++").next().unwrap_or_default();
            let own = own.replacen('+', "/", usize::from(own.starts_with('@')));
            if let Ok(wanted) = Requirement::parse(own.split('+').next().unwrap_or_default(), "") {
                let setting = Setting {
                    file: "patches/",
                    key: "patch",
                };
                self.patched.push((wanted, setting));
            }
        }
    }

    fn read_setting(&mut self, file: &'static str, key: &str, value: &str) {
        let scope = match key {
            "registry" | "npmRegistryServer" => Some(""),
            _ => key.strip_suffix(":registry"),
        };
        if let Some(scope) = scope.filter(|_| !value.is_empty()) {
            let key = "registry";
            self.registries
                .insert(scope.to_owned(), (value.to_owned(), Setting { file, key }));
        } else if let Some(key) = CHOICE_KEYS.into_iter().find(|known| *known == key)
            && !matches!(value, "" | "0" | "null" | "highest")
        {
            self.choice = Some(Setting { file, key });
        }
    }

    /// The scope of the imports in the package with this name, which is the project or a member of its workspace.
    pub fn scope_of(&self, importer: Option<&str>) -> Scope {
        let top = Scope::default();
        let Some(name) = importer else {
            return top;
        };
        let mut scope = self.overrides.enter(&top, name, "", None);
        scope.is_nested = importer != self.name.as_deref();
        scope
    }

    /// Returns what a declared dependency requires under the overrides, or `None` if they remove it.
    pub fn requirement(
        &self,
        scope: &Scope,
        (name, range): (&str, &str),
        is_peer: bool,
    ) -> Result<Option<Requirement>, Error> {
        match self.overrides.find(scope, name, range, is_peer) {
            None => Requirement::parse(name, range).map(Some),
            Some(rule) if rule.is_removal() => Ok(None),
            Some(rule) => match Requirement::parse(name, &rule.range) {
                Ok(wanted) => Ok(Some(Requirement {
                    is_override: true,
                    ..wanted
                })),
                Err(_) => Err(Error::Override {
                    name: name.to_owned(),
                    range: format!("{:.100}", rule.range),
                }),
            },
        }
    }

    /// Fails if the project would get a package from another registry than the node, or would choose its version in
    /// another way. The lock file settles the version, and its hash settles the contents.
    pub fn check_source(&self, wanted: &Requirement, config: &PackagesConfig) -> Result<(), Error> {
        let exact = Id::parse(&format!("{}@{}", wanted.name, wanted.text));
        if let Some(setting) = self.choice.as_ref().filter(|_| exact.is_none()) {
            return Err(setting.refusal(&wanted.name));
        }
        let scope = wanted.name.split_once('/').map_or("", |(scope, _)| scope);
        let named = self.registries.get(scope);
        let Some((url, setting)) = named.or_else(|| self.registries.get("")) else {
            return Ok(());
        };
        let is_same = Url::parse(url).is_ok_and(|url| {
            let address = |url: &Url| url[Position::BeforeHost..].trim_end_matches('/').to_owned();
            PUBLIC_HOSTS.contains(&url.host_str().unwrap_or_default())
                || config.registry_of(&wanted.name).map(address) == Some(address(&url))
        });
        if is_same || exact.is_some_and(|id| self.lockfile.integrity(&id).is_some()) {
            return Ok(());
        }
        Err(Error::OtherRegistry {
            file: setting.file,
            name: wanted.name.clone(),
        })
    }

    /// Fails if the project changes the files of a package.
    pub fn check_unpatched(&self, id: &Id) -> Result<(), Error> {
        let mut patched = self.patched.iter();
        match patched.find(|(wanted, _)| wanted.admits(id)) {
            Some((_, setting)) => Err(setting.refusal(&id.name)),
            None => Ok(()),
        }
    }

    /// Adds the dependencies that the project gives a package.
    pub fn extend(&self, id: &Id, release: &mut Release) {
        for (wanted, extension) in &self.extensions {
            if wanted.admits(id) {
                release.extend(extension);
            }
        }
    }
}

impl ProjectFiles {
    fn text(&self, file: &str) -> &str {
        self.texts.get(file).map_or("", String::as_str)
    }

    fn settings(&self, file: &'static str) -> Result<&str, Error> {
        let text = self.text(file);
        if text.len() > SETTINGS_BYTES_MAX {
            return Err(invalid(file, "it is larger than 1 MiB"));
        }
        match Extent::of(text.as_bytes()).values <= SETTINGS_VALUES_MAX {
            true => Ok(text),
            false => Err(invalid(
                file,
                format!("it has more than {SETTINGS_VALUES_MAX} values"),
            )),
        }
    }
}

impl Setting {
    fn refusal(&self, name: &str) -> Error {
        Error::Setting {
            file: self.file,
            key: self.key,
            name: name.to_owned(),
        }
    }
}

/// The value of a setting. A registry may be a table that has its URL.
fn setting_text(value: &Value) -> String {
    let texts = [value, &value["url"], &value["npmRegistryServer"]];
    match texts.into_iter().find_map(Value::as_str) {
        Some(text) => text.to_owned(),
        None => value
            .as_number()
            .map(ToString::to_string)
            .unwrap_or_default(),
    }
}

fn read_yaml(file: &'static str, text: &str) -> Result<Value, Error> {
    yaml::parse(text).map_err(|cause| invalid(file, cause))
}

fn invalid(file: &'static str, cause: impl ToString) -> Error {
    Error::ProjectFile {
        file,
        cause: cause.to_string(),
    }
}
