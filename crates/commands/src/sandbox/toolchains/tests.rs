//! Surveys of small imitations of each version manager's layout.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};

use super::*;

/// Creates files in a new home directory. `a -> b` is a link, `a: text` has contents, and `~` is the directory.
fn home_with(entries: &[&str]) -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    for entry in entries {
        let entry = entry.replace('~', home.path().to_str().unwrap());
        let link = entry.split_once(" -> ");
        let (name, text) = link.or(entry.split_once(": ")).unwrap_or((&entry, ""));
        let path = home.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if link.is_some() {
            symlink(text, &path).unwrap();
        } else {
            fs::write(&path, text).unwrap();
        }
        for part in path
            .ancestors()
            .filter(|part| part.starts_with(home.path()) && !part.is_symlink())
        {
            fs::set_permissions(part, Permissions::from_mode(0o755)).unwrap();
        }
    }
    home
}

fn survey(config: &CommandsConfig, home: &Path, variable: &str) -> ToolchainSurvey {
    let variables = ["HOME=~", variable]
        .into_iter()
        .filter_map(|text| text.split_once('='));
    let variables = variables
        .map(|(name, value)| (name.to_owned(), value.replace('~', home.to_str().unwrap())));
    ToolchainSurvey::new(
        config,
        &HostEnvironment(variables.collect()),
        Some(&home.join("p")),
    )
}

#[test]
fn proposes_the_smallest_settings_that_leave_nothing_hidden() {
    let cases: [(&[&str], &str, &str); 9] = [
        (
            &["p/setup.py", ".pyenv/shims/python3", ".pyenv/versions/3"],
            "",
            ".pyenv PATH",
        ),
        (
            &[
                "p/environment.yml",
                "conda/envs/a/bin/python3",
                "conda/envs/a/lib/x",
            ],
            "PATH=~/conda/envs/a/bin",
            "conda/envs/a PATH",
        ),
        (
            &[
                "p/uv.lock",
                ".local/bin/uv",
                ".local/share/uv/python/3.1/bin/python3",
                ".local/share/uv/python/3 -> 3.1",
                "p/.venv/pyvenv.cfg",
                "p/.venv/bin/python -> ~/.local/share/uv/python/3/bin/python3",
            ],
            "",
            ".local/bin .local/share/uv/python PATH UV_PYTHON_INSTALL_DIR",
        ),
        (
            &[
                "p/a/b/env/pyvenv.cfg: home = ~/py/bin",
                "p/a/b/env/bin/python",
                "py/bin/python3",
                "py/lib/x",
            ],
            "",
            "py",
        ),
        (
            &[
                "p/.nvmrc: v22",
                ".nvm/versions/node/v22.9.0/bin/node",
                ".nvm/versions/node/v22.10.0/bin/node",
                ".nvm/versions/node/v22.10.0/lib/x",
                ".nvm/versions/node/v24.0.0/bin/node",
            ],
            "",
            ".nvm/versions/node/v22.10.0 PATH",
        ),
        (
            &[
                "p/a/Cargo.toml",
                ".cargo/bin/rustup",
                ".cargo/bin/cargo -> rustup",
                ".cargo/registry/x",
                ".rustup/x",
            ],
            "",
            ".cargo/bin .cargo/registry .rustup CARGO_HOME CARGO_NET_OFFLINE PATH RUSTUP_HOME",
        ),
        (
            &[
                "p/build.gradle",
                "java/21/bin/javac",
                "java/21/lib/x",
                "java/current -> 21",
            ],
            "JAVA_HOME=~/java/current",
            "java/current JAVA_HOME PATH",
        ),
        (
            &[
                "p/poetry.lock",
                ".local/bin/poetry -> ../../tool/bin/poetry",
                "tool/bin/poetry: #!~/py/bin/python3",
                "tool/lib/x",
                "py/bin/python3",
                "py/lib/x",
            ],
            "",
            ".local/bin py tool PATH",
        ),
        (&["p/go.mod", "bin/go", "lib/x"], "PATH=~/bin", "bin PATH"),
    ];
    for (entries, variable, expected) in cases {
        let home = home_with(entries);
        let mut config = CommandsConfig::default();
        let before = survey(&config, home.path(), variable);
        let paths = before
            .read_only_paths
            .iter()
            .map(|path| path.strip_prefix(home.path()).unwrap().to_str().unwrap());
        let proposed: Vec<_> = paths.chain(before.variables.keys().copied()).collect();
        assert_eq!(proposed.join(" "), expected, "{before:?}");

        config.read_only_paths = before.read_only_paths;
        config.env.extend(
            before
                .variables
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value)),
        );
        let after = survey(&config, home.path(), variable);
        assert!(
            after
                .toolchains
                .iter()
                .all(|toolchain| toolchain.status == ToolchainStatus::Usable),
            "{after:?}"
        );
    }
}

#[test]
fn a_project_cannot_get_a_private_directory_proposed() {
    for target in [
        "~/keys/key",
        "~/python3",
        "~/data/bin/python3",
        "~/gone",
        "python",
    ] {
        let link = format!("p/.venv/bin/python -> {target}");
        let home = home_with(&[
            "keys/key",
            "python3",
            "data/bin/python3",
            "p/.venv/pyvenv.cfg",
            &link,
        ]);
        let config = CommandsConfig {
            private_paths: vec![home.path().join("data")],
            ..CommandsConfig::default()
        };
        let found = survey(&config, home.path(), "");
        assert!(
            matches!(found.toolchains[0].status, ToolchainStatus::Unusable(_)),
            "{target}"
        );
        assert!(
            found.read_only_paths.is_empty() && found.configuration().is_none(),
            "{target}"
        );
    }
}
