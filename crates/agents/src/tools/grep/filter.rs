//! Decides which files below a directory are searched.

use globset::{GlobBuilder, GlobSet};
use runs::files::view::{FileView, Inode, below, join};

use super::GrepInput;
use crate::projects::IgnoreRules;
use crate::tools::context::{
    FILE_BYTES_MAX, ROOT, SKIPPED_DIRECTORIES, ToolError, fail, if_accessible,
};

const GLOB_BYTES_MAX: usize = 1024;
/// Maximum total size of the `.gitignore` files of one search.
const RULES_BYTES_MAX: usize = 1 << 20;
/// What the filter reads of the repository.
const GIT_PATHS: [&str; 4] = [
    "/workspace/.git",
    "/workspace/.git/index",
    "/workspace/.git/info",
    "/workspace/.git/info/exclude",
];

pub(super) struct FileFilter {
    /// The real path of the searched directory.
    root: String,
    /// The `glob` argument, and whether it excludes its matches.
    glob: Option<(GlobSet, bool)>,
    ignore_rules: Option<IgnoreRules>,
    rules_bytes: usize,
}

impl FileFilter {
    pub fn new(view: &mut FileView, root: &str, input: &GrepInput) -> Result<Self, ToolError> {
        let mut filter = Self {
            root: root.to_owned(),
            glob: input
                .glob
                .as_deref()
                .filter(|glob| !glob.is_empty())
                .map(parse_glob)
                .transpose()?,
            ignore_rules: None,
            rules_bytes: 0,
        };
        if input.skip_ignored != Some(false) && below(root, ROOT).is_some() {
            view.preload_paths(&GIT_PATHS);
            let index = read_optional(view, &join(ROOT, ".git"), "index")?;
            filter.ignore_rules = Some(IgnoreRules::new(index.as_deref()));
            for (end, _) in root.match_indices('/').skip(1) {
                filter.enter(view, &root[..end])?;
            }
            // A caller that names an ignored directory wants its files.
            if input.skip_ignored.is_none() && root != ROOT && filter.is_ignored(root, true) {
                filter.ignore_rules = None;
            }
        }
        Ok(filter)
    }

    /// Loads the rules of a directory, before its entries are filtered.
    pub fn enter(&mut self, view: &mut FileView, directory: &str) -> Result<(), ToolError> {
        if let Some(rules) = &mut self.ignore_rules
            && let Some(contents) = read_rules(view, directory)?
            && let Some(path) = below(&join(directory, ".gitignore"), ROOT)
        {
            self.rules_bytes += contents.len();
            if self.rules_bytes > RULES_BYTES_MAX {
                return fail(format!(
                    "The .gitignore files exceed {RULES_BYTES_MAX} bytes. Set skip_ignored to false."
                ));
            }
            rules.add_file(path, contents);
        }
        Ok(())
    }

    /// Whether a real path below the root is searched, unless it is ignored.
    pub fn includes(&self, path: &str, is_directory: bool) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        if is_directory && SKIPPED_DIRECTORIES.contains(&name) {
            return false;
        }
        if let Some((glob, is_negated)) = &self.glob
            && (*is_negated || !is_directory)
            && glob.is_match(below(path, &self.root).unwrap_or(path)) == *is_negated
        {
            return false;
        }
        true
    }

    pub fn is_ignored(&mut self, path: &str, is_directory: bool) -> bool {
        let rules = self.ignore_rules.as_mut().zip(below(path, ROOT));
        rules.is_some_and(|(rules, path)| !rules.includes(path, is_directory))
    }
}

/// As in ripgrep, a glob without a slash matches a name at any depth, and `!` negates it.
fn parse_glob(text: &str) -> Result<(GlobSet, bool), ToolError> {
    if text.len() > GLOB_BYTES_MAX {
        return fail(format!(
            "glob is longer than {GLOB_BYTES_MAX} bytes. Shorten it."
        ));
    }
    let glob = text.strip_prefix('!').unwrap_or(text).trim_end_matches('/');
    let prefix = if glob.contains('/') { "" } else { "**/" };
    let glob = format!(
        "{prefix}{}",
        glob.trim_start_matches("./").trim_start_matches('/')
    );
    let glob = GlobBuilder::new(&glob).literal_separator(true).build();
    match glob.and_then(|glob| GlobSet::builder().add(glob).build()) {
        Ok(set) => Ok((set, text.starts_with('!'))),
        Err(error) => fail(format!("Invalid glob: {}.", error.kind())),
    }
}

/// A directory's `.gitignore`. In the root, it follows the repository's own rules, which it overrides.
fn read_rules(view: &mut FileView, directory: &str) -> Result<Option<Vec<u8>>, ToolError> {
    let own = read_optional(view, directory, ".gitignore")?;
    if directory == ROOT
        && let Some(mut rules) = read_optional(view, "/workspace/.git/info", "exclude")?
    {
        let own = own.unwrap_or_default();
        rules.push(b'\n');
        rules.extend_from_slice(own.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(&own));
        return Ok(Some(rules));
    }
    Ok(own)
}

fn read_optional(
    view: &mut FileView,
    directory: &str,
    name: &str,
) -> Result<Option<Vec<u8>>, ToolError> {
    match if_accessible(view.child(directory, name))?.flatten() {
        Some(Inode::File { bytes }) => {
            if_accessible(view.read(&join(directory, name), bytes, FILE_BYTES_MAX))
        }
        _ => Ok(None),
    }
}
