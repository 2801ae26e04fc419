//! Chooses the working directory of a server whose entry has no `cwd`.
//!
//! Editors start a server in the workspace, while the default here is the node's directory. Servers may keep data
//! there, so the workspace is chosen only for a command line that needs one of its files.

use std::path::Path;

/// Options whose value is a directory, even if it has no slash.
const DIRECTORY_OPTIONS: [&str; 4] = ["--directory", "--project", "--prefix", "--cwd"];

/// Whether the command line refers to a file that exists in `workspace` and not in `node_directory`.
pub(super) fn needs_workspace(
    command: &str,
    args: &[&str],
    workspace: &Path,
    node_directory: &Path,
) -> bool {
    if command.contains('/') && Path::new(command).is_relative() {
        return workspace.join(command).exists() && !node_directory.join(command).exists();
    }
    // The first path that exists decides, because it is usually the server's script.
    let mut previous = "";
    for &argument in args {
        for path in candidate_paths(previous, argument) {
            if node_directory.join(&path).exists() {
                return false;
            }
            if workspace.join(&path).exists() {
                return true;
            }
        }
        previous = argument;
    }
    let manifest = match (command, args) {
        ("npm" | "pnpm" | "yarn" | "bun", ["run" | "start", ..]) | ("node", [".", ..]) => {
            "package.json"
        }
        ("poetry", ["run", ..]) | ("uv", ["run", _] | ["--directory", ".", ..]) => "pyproject.toml",
        ("cargo", ["run", ..]) => "Cargo.toml",
        ("go", ["run", ".", ..]) => "go.mod",
        ("php", ["artisan", ..]) => "artisan",
        _ => return false,
    };
    let has_manifest = |directory: &Path| directory.join(manifest).exists();
    has_manifest(workspace) && !node_directory.ancestors().any(has_manifest)
}

fn candidate_paths(previous: &str, argument: &str) -> Vec<String> {
    if previous == "-m" {
        let module = argument.replace('.', "/");
        return vec![format!("{module}.py"), format!("{module}/__main__.py")];
    }
    let (option, value) = argument.split_once('=').unwrap_or((previous, argument));
    let is_path = value.contains(['/', '.']) || DIRECTORY_OPTIONS.contains(&option);
    // `.` and `..` exist everywhere.
    if is_path && Path::new(value).file_name().is_some() {
        vec![value.to_owned()]
    } else {
        Vec::new()
    }
}
