use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use super::changes::{FileChange, FileKind, FileVersion, IgnoreRules};
use super::*;

type Tree = BTreeMap<String, FileVersion>;

fn file(text: &str) -> FileVersion {
    let (kind, bytes) = (FileKind::Regular, text.into());
    FileVersion { kind, bytes }
}

fn tree(files: &[(&str, &str)]) -> Tree {
    let entries = files.iter();
    entries
        .map(|(path, text)| ((*path).to_owned(), file(text)))
        .collect()
}

fn changes(before: &Tree, after: &Tree) -> Vec<FileChange> {
    let paths: std::collections::BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let all = paths.into_iter().map(|path| FileChange {
        path: path.clone(),
        before: before.get(path).cloned(),
        after: after.get(path).cloned(),
    });
    all.filter(|it| it.before != it.after).collect()
}

fn project(root: &Path, name: &str, files: &Tree) -> ProjectDirectory {
    fs::create_dir(root.join(name)).unwrap();
    for (path, FileVersion { kind, bytes }) in files {
        let path = root.join(name).join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if *kind == FileKind::Link {
            symlink(str::from_utf8(bytes).unwrap(), path).unwrap();
            continue;
        }
        fs::write(&path, bytes).unwrap();
        if *kind == FileKind::Executable {
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
    ProjectDirectory::open(root, name).unwrap()
}

fn assert_holds(project: &ProjectDirectory, files: &Tree, context: &str) {
    let paths = copy::tracked_paths(project, u64::MAX).unwrap();
    assert!(paths.iter().eq(files.keys()), "{context}: {paths:?}");
    for (path, version) in files {
        assert!(
            project.holds(path, Some(version)).unwrap(),
            "{context}: {path:?}"
        );
    }
}

fn random_tree(next: &mut impl FnMut(usize) -> usize) -> Tree {
    let pieces: [&[u8]; 8] = [
        b"a\n", b"b\n", b"c\r\n", b"d", b"\r", b"\0", b"\xff", b"-- x\n",
    ];
    let mut files = Tree::new();
    for names in [
        ["a", "a/b/c"],
        ["d e", "é/\"f\n"],
        ["g/h", "g/i"],
        ["j", "j"],
    ] {
        let kinds = [FileKind::Regular, FileKind::Executable, FileKind::Link];
        let (kind, variety) = (kinds[next(5) % 3], [4, 8][next(2)]);
        let bytes = match kind {
            FileKind::Link => format!("../target{}", next(2)).into_bytes(),
            _ => (0..next(3) * next(60))
                .flat_map(|_| pieces[next(variety)].to_vec())
                .collect(),
        };
        files.extend(
            names
                .get(next(3))
                .map(|it| ((*it).to_owned(), FileVersion { kind, bytes })),
        );
    }
    files
}

#[test]
fn git_and_apply_both_reproduce_any_change() {
    let seed = getrandom::u64().unwrap();
    let mut state = seed;
    let mut next = |bound: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) as usize % bound
    };
    for round in 0..20 {
        let (root, context) = (
            tempfile::tempdir().unwrap(),
            format!("seed {seed}, round {round}"),
        );
        let (before, after) = (random_tree(&mut next), random_tree(&mut next));
        let changes = changes(&before, &after);
        let ours = project(root.path(), "ours", &before);
        assert_eq!(apply::write(&ours, &changes).unwrap().len(), changes.len());
        assert_holds(&ours, &after, &context);
        assert!(apply::write(&ours, &changes).unwrap().is_empty());

        let theirs = project(root.path(), "theirs", &before);
        fs::write(root.path().join("patch"), patch::write(&changes)).unwrap();
        let mut git = Command::new("git");
        git.args(["apply", "--allow-empty", "../patch"])
            .current_dir(&theirs.path);
        let output = git
            .env("GIT_CEILING_DIRECTORIES", root.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{context}: {output:?}");
        assert_holds(&theirs, &after, &context);
    }
}

#[test]
fn a_refused_change_leaves_everything_as_it_was() {
    let root = tempfile::tempdir().unwrap();
    let outside = project(root.path(), "outside", &Tree::new());
    let mut files = tree(&[("a", "1"), ("d/gone", "2"), ("edited", "by a person")]);
    let link = FileVersion {
        kind: FileKind::Link,
        ..file("../outside")
    };
    files.insert("link".to_owned(), link);
    let shop = project(root.path(), "shop", &files);
    let base = tree(&[("a", "1"), ("d/gone", "2")]);
    for path in ["edited", "link/x", "edited/x", "../x", "z/.GIT/config"] {
        let head = tree(&[("a", "new"), ("b/added", "new"), (path, "new")]);
        let error = apply::write(&shop, &changes(&base, &head)).unwrap_err();
        assert!(error.to_string().contains(path), "{error}");
        assert_holds(&shop, &files, path);
        assert_holds(&outside, &Tree::new(), path);
        assert_eq!(fs::read_dir(&shop.path).unwrap().count(), 4, "{path}");
    }
}

#[test]
fn copying_and_diffing_ignore_the_same_files() {
    let (root, nested) = ("*.log\n!keep.log\nbuild/\n/top\n", "!sub.log\nlocal\n");
    let tracked = [
        ".gitignore",
        ".hidden",
        "keep.log",
        "local",
        "s/.gitignore",
        "s/sub.log",
        "s/top",
    ];
    let ignored = ["a.log", "build/keep.log", "s/build/x", "s/t/local", "top"];
    let mut files = tree(&[
        (".gitignore", root),
        ("s/.gitignore", nested),
        (".git/HEAD", ""),
    ]);
    for path in tracked.iter().chain(&ignored) {
        files.entry((*path).to_owned()).or_insert(file("text"));
    }
    let directory = tempfile::tempdir().unwrap();
    let shop = project(directory.path(), "shop", &files);
    assert_eq!(copy::tracked_paths(&shop, 1 << 20).unwrap(), tracked);
    assert!(matches!(
        copy::tracked_paths(&shop, 10),
        Err(Error::TooLarge { .. })
    ));
    let mut rules = IgnoreRules::default();
    rules.add("", root);
    rules.add("s", nested);
    assert!(
        ignored.iter().all(|it| rules.ignores(it)) && !tracked.iter().any(|it| rules.ignores(it))
    );
}

#[test]
fn only_plain_directories_are_projects() {
    let root = tempfile::tempdir().unwrap();
    project(root.path(), "shop", &tree(&[("src/a", "")]));
    symlink("shop", root.path().join("link")).unwrap();
    fs::create_dir(root.path().join(".hidden")).unwrap();
    assert_eq!(directory::names(root.path()).unwrap(), ["shop"]);
    for name in ["link", ".hidden", "..", "", "shop/src", "/"] {
        let opened = ProjectDirectory::open(root.path(), name);
        assert!(matches!(opened, Err(Error::NotFound { .. })), "{name}");
    }
}

#[test]
fn ignored_dependencies_are_linked_at_any_depth() {
    let files = tree(&[
        (".gitignore", "node_modules/\n/build\n"),
        ("node_modules/a/node_modules/b/index.js", ""),
        ("packages/web/package.json", ""),
        ("packages/web/node_modules/c/index.js", ""),
        ("api/.venv/.gitignore", "*"),
        ("api/main.py", ""),
        ("build/node_modules/d/index.js", ""),
        (".venv/committed.py", ""),
    ]);
    let directory = tempfile::tempdir().unwrap();
    let shop = project(directory.path(), "shop", &files);
    let paths = copy::tracked_paths(&shop, 1 << 20).unwrap();
    assert_eq!(
        copy::linked_dependencies(&shop, &paths).unwrap(),
        ["node_modules", "api/.venv", "packages/web/node_modules"]
    );
}
