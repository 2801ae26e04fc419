//! Finds the instructions that a project has for agents.

use std::collections::HashSet;

use runs::files::view::{FileView, Inode, below, join};

use super::context::{
    FILE_BYTES_MAX, ROOT, SKIPPED_DIRECTORIES, ToolError, decode, display, if_accessible,
};

/// In each directory, the first of these files applies.
pub const INSTRUCTION_FILES: [&str; 3] = ["AGENTS.md", "CLAUDE.md", "GEMINI.md"];
/// Maximum size of the instructions in one tool result.
const BYTES_MAX: usize = 16 << 10;

/// The instructions of a directory below the workspace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instructions {
    /// The directory's absolute path.
    pub directory: String,
    /// The file's text, with a heading.
    pub text: String,
}

/// Returns the instructions of the directories between the workspace and `path`, outermost first, except those of
/// dependencies and of the `known` directories.
pub(super) fn above(
    view: &mut FileView,
    path: &str,
    known: &HashSet<String>,
) -> Result<Vec<Instructions>, ToolError> {
    let mut found = Vec::new();
    let Some(file) = if_accessible(view.resolve(path))? else {
        return Ok(found);
    };
    let Some((parents, _)) = below(&file.real, ROOT).and_then(|path| path.rsplit_once('/')) else {
        return Ok(found);
    };
    let is_dependency = |name: &str| SKIPPED_DIRECTORIES.contains(&name) || name == "site-packages";
    let mut directory = ROOT.to_owned();
    let mut bytes_left = BYTES_MAX;
    for name in parents.split('/').take_while(|name| !is_dependency(name)) {
        directory = join(&directory, name);
        if bytes_left > 0
            && !known.contains(&directory)
            && let Some((source, mut text)) = first_file(view, &directory)?
            && source != path
        {
            if text.len() > bytes_left {
                text.truncate(text.floor_char_boundary(bytes_left));
                text += "\n[The file continues. Read it for the rest.]";
            }
            let text = format!(
                "[Instructions for {}/, from {}]\n{}",
                display(&directory),
                display(&source),
                text.trim_end()
            );
            bytes_left = bytes_left.saturating_sub(text.len());
            found.push(Instructions {
                directory: directory.clone(),
                text,
            });
        }
    }
    Ok(found)
}

/// The path and text of a directory's instructions.
fn first_file(view: &mut FileView, directory: &str) -> Result<Option<(String, String)>, ToolError> {
    for name in INSTRUCTION_FILES {
        let path = join(directory, name);
        if let Some(file) = if_accessible(view.resolve(&path))?
            && below(&file.real, ROOT).is_some()
            && let Some(Inode::File { bytes }) = file.inode
            && let Some(contents) = if_accessible(view.read(&file.real, bytes, FILE_BYTES_MAX))?
        {
            return Ok(Some((path, decode(&contents).text)));
        }
    }
    Ok(None)
}
