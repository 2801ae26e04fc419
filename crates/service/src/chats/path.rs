//! Parses the paths that the file pane and models send.

use runs::workspace::{FilePath, MalformedPath};

/// The other names that Python code has for the workspace.
const HOME_DIRECTORIES: [&str; 3] = ["~", "/home/user", "/mnt/data"];

/// Parses a relative path, or an absolute one in the session's directories. `/` is the workspace, where the pane starts.
///
/// # Errors
/// The path is in another directory, contains `..`, or is too long.
pub fn parse_path(text: &str) -> Result<FilePath, MalformedPath> {
    let in_home = HOME_DIRECTORIES.iter().find_map(|home| {
        let rest = text.strip_prefix(home)?;
        (rest.is_empty() || rest.starts_with('/')).then(|| rest.trim_start_matches('/'))
    });
    match in_home {
        Some(rest) => FilePath::workspace().join(rest),
        None if text == "/" => Ok(FilePath::workspace()),
        None if text.starts_with('/') => FilePath::of_request(text),
        None => FilePath::workspace().join(text),
    }
}

/// The path as Open WebUI shows it: absolute, and without a trailing slash.
pub fn shown_path(path: &FilePath) -> String {
    path.absolute().trim_end_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_names_of_the_workspace() {
        for root in ["", ".", "/", "~", "/workspace/", "/mnt/data", "/home/user"] {
            assert_eq!(
                shown_path(&parse_path(root).unwrap()),
                "/workspace",
                "{root}"
            );
        }
        for file in ["a/b", "./a//b", "~/a/b", "/workspace/a/b/", "/mnt/data/a/b"] {
            assert_eq!(shown_path(&parse_path(file).unwrap()), "/workspace/a/b");
        }
        assert_eq!(shown_path(&parse_path("~a").unwrap()), "/workspace/~a");
    }

    #[test]
    fn accepted_paths_stay_in_the_session() {
        const NAMES: [&str; 10] = [
            "",
            ".",
            "..",
            "~",
            "tmp",
            "workspace",
            "mnt",
            "data",
            "etc",
            "\0",
        ];
        let mut accepted = 0;
        for seed in 0..20_000_u64 {
            let bytes = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
            let names = bytes.map(|byte| NAMES[usize::from(byte) % NAMES.len()]);
            let text = names[..=usize::from(bytes[7] % 6)].join("/");
            let Ok(path) = parse_path(&text) else {
                continue;
            };
            accepted += 1;
            let absolute = shown_path(&path);
            let mut components = absolute.split('/').skip(1);
            let root = components.next();
            assert!(matches!(root, Some("workspace" | "tmp")), "seed {seed}");
            assert!(
                components.all(|name| !["", ".", "..", "\0"].contains(&name)),
                "seed {seed}"
            );
            assert_eq!(parse_path(&absolute), Ok(path), "seed {seed}");
        }
        assert!(accepted > 1000);
    }
}
