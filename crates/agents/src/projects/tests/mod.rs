pub mod faults;
mod git;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use runs::diff::{FileChange, FileKind, FileVersion};

use super::directory::Occupant;
use super::ignore::{PathFilter, WorkspaceRules};
use super::lock::{Contender, ProjectLock};
use super::transaction::Transaction;
use super::*;

type Tree = BTreeMap<String, FileVersion>;

fn file(text: &str) -> FileVersion {
    let (kind, bytes) = (FileKind::Regular, text.to_owned().into());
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

fn project(root: &Path, name: &str, files: &Tree) -> Arc<ProjectDirectory> {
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
    Arc::new(ProjectDirectory::open(root, name).unwrap())
}

/// Takes the lock as a node would that has waited long enough.
fn take_lock(project: &Arc<ProjectDirectory>) -> ProjectLock {
    let mut contender = Contender::new(Arc::clone(project));
    let mut times = (0..10).map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
    times
        .find_map(|now| contender.try_lock(now).unwrap())
        .unwrap()
}

/// Recovers the project, applies the changes, and returns the writes.
fn apply(
    project: &Arc<ProjectDirectory>,
    changes: &[FileChange],
) -> Result<Vec<FileChange>, Error> {
    let lock = take_lock(project);
    assert!(Transaction::recover(&lock)?.is_none());
    let result = merge::plan(project, changes.to_vec(), u64::MAX).and_then(|written| {
        let history = ApplyHistory {
            written: written.clone(),
            ..ApplyHistory::default()
        };
        assert_eq!(
            ApplyHistory::decode(history.encode()).as_ref(),
            Some(&history)
        );
        Transaction::commit(&lock, "agent".to_owned(), 1, history)?;
        // Continues from the manifest, as after a crash.
        Transaction::recover(&lock)?.unwrap().finish(&lock).unwrap();
        Ok(written)
    });
    if lock.is_held() {
        lock.release().unwrap();
    }
    result
}

/// Returns a generator of numbers below a bound. `PROJECTS_SEED` repeats a run.
fn random_numbers() -> impl FnMut(usize) -> usize {
    let seed = std::env::var("PROJECTS_SEED");
    let mut state = seed.map_or_else(|_| getrandom::u64().unwrap(), |seed| seed.parse().unwrap());
    println!("PROJECTS_SEED={state}");
    move |bound| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) as usize % bound
    }
}

fn assert_holds(project: &ProjectDirectory, files: &Tree, context: &str) {
    let paths = copy::tracked_paths(project, u64::MAX).unwrap();
    assert!(paths.iter().eq(files.keys()), "{context}: {paths:?}");
    for (path, version) in files {
        assert_eq!(
            project.read(path, u64::MAX).unwrap(),
            Occupant::File(version.clone()),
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
            FileKind::Link => format!("../target{}", next(2)).into(),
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
    let mut next = random_numbers();
    for round in 0..20 {
        let (root, context) = (tempfile::tempdir().unwrap(), format!("round {round}"));
        let (before, after) = (random_tree(&mut next), random_tree(&mut next));
        let changes = changes(&before, &after);
        let ours = project(root.path(), "ours", &before);
        assert_eq!(apply(&ours, &changes).unwrap().len(), changes.len());
        assert_holds(&ours, &after, &context);
        assert!(apply(&ours, &changes).unwrap().is_empty());

        let theirs = project(root.path(), "theirs", &before);
        fs::write(root.path().join("patch"), git_patch(&changes)).unwrap();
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
        let error = apply(&shop, &changes(&base, &head)).unwrap_err();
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
    let mut rules = WorkspaceRules::default();
    for change in changes(&Tree::new(), &files) {
        rules.ignore_files.insert(change.path.clone(), change);
    }
    let mut filter = PathFilter::new(None, rules).unwrap();
    for path in tracked.iter().chain(&ignored) {
        assert_eq!(
            filter.includes(Path::new(path), false).unwrap(),
            tracked.contains(path),
            "{path}"
        );
    }
}

#[test]
fn a_renamed_file_keeps_the_edits_and_permissions_of_the_project() {
    let root = tempfile::tempdir().unwrap();
    let shop = project(root.path(), "shop", &tree(&[("old", "edited")]));
    fs::set_permissions(shop.path.join("old"), fs::Permissions::from_mode(0o600)).unwrap();
    apply(
        &shop,
        &changes(&tree(&[("old", "1")]), &tree(&[("new", "1")])),
    )
    .unwrap();
    assert_holds(&shop, &tree(&[("new", "edited")]), "renamed");
    assert_eq!(shop.stat("new").unwrap().unwrap().st_mode & 0o777, 0o600);
}

#[test]
fn the_stored_history_is_stable() {
    let history = ApplyHistory {
        written: changes(&Tree::new(), &tree(&[("a", "x")])),
        previous: Some(ChangeSet::default()),
        ..ApplyHistory::default()
    };
    assert_eq!(
        common::util::hex::encode(&history.encode()),
        "0a017812001a0b0a090a01611a0408a483022200"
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
fn a_name_over_the_limit_of_the_file_system_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let before = tree(&[("a", "old")]);
    let project = project(root.path(), "p", &before);
    let longest = format!("new/{}", "n".repeat(project.name_bytes_max().unwrap()));
    let too_long = tree(&[("a", "new"), (&format!("{longest}n"), "")]);
    let error = apply(&project, &changes(&before, &too_long)).unwrap_err();
    assert!(error.to_string().contains("too long"), "{error}");
    assert_holds(&project, &before, "refused");
    let after = tree(&[("a", "new"), (&longest, "")]);
    apply(&project, &changes(&before, &after)).unwrap();
    assert_holds(&project, &after, "applied");
}
