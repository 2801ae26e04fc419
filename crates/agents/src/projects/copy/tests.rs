use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::walk::{FileStatus, Kind, ProjectEntry};
use super::*;

fn project(root: &Path, files: &[(&str, &str)]) -> ProjectDirectory {
    for (path, text) in files {
        let path = root.join("shop").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    ProjectDirectory::open(root, "shop").unwrap()
}

fn settings(patterns: &[&str]) -> CopySettings {
    CopySettings {
        project_bytes_max: 1 << 20,
        dependency_bytes_max: 1 << 20,
        total_bytes_max: 2 << 20,
        entries_max: 1000,
        patterns: patterns
            .iter()
            .map(|pattern| (*pattern).to_owned())
            .collect(),
    }
}

/// The ignored files and links of a plan.
fn environment(plan: &CopyPlan) -> Vec<String> {
    let describe = |entry: &ProjectEntry| match &entry.kind {
        Kind::Directory => None,
        Kind::Link { target } => Some(format!("{} -> {target}", entry.path)),
        _ => Some(entry.path.clone()),
    };
    plan.environment.iter().filter_map(describe).collect()
}

#[test]
fn finds_dependencies_at_any_depth_and_under_any_name() {
    let root = tempfile::tempdir().unwrap();
    let files = [
        (".gitignore", "node_modules/\n/build\n"),
        ("node_modules/a/node_modules/b/index.js", ""),
        ("packages/web/node_modules/c/index.js", ""),
        ("api/.venv/.gitignore", "*"),
        (".pytest_cache/.gitignore", "*"),
        ("mixed/pyvenv.cfg", ""),
        ("mixed/main.py", ""),
        ("env3/pyvenv.cfg", ""),
        ("build/node_modules/d/index.js", ""),
        (".venv/committed.py", ""),
    ];
    let shop = project(root.path(), &files);
    let plan = CopyPlan::new(&shop, &settings(&[])).unwrap();
    let expected = [
        "env3",
        "node_modules",
        "api/.venv",
        "packages/web/node_modules",
    ];
    assert_eq!(plan.copied, expected);
    assert_eq!(plan.left_out, [".pytest_cache", "build"]);
    assert!(
        plan.tracked
            .iter()
            .all(|entry| entry.path != ".pytest_cache")
    );
    assert!(
        plan.excluded.contains("api/.venv/new.py") && !plan.excluded.contains(".venv/committed.py")
    );

    let no_entries = CopySettings {
        entries_max: 0,
        ..settings(&[])
    };
    let plan = CopyPlan::new(&shop, &no_entries).unwrap();
    assert_eq!(plan.linked, expected[1..]);
    assert_eq!(
        environment(&plan)[0],
        "api/.venv -> /mnt/projects/shop/api/.venv"
    );
    assert!(plan.tracked.iter().all(|entry| entry.path != "api/.venv"));
    assert!(plan.warnings(&no_entries)[0].contains("or 0 files"));
}

#[test]
fn patterns_select_only_ignored_files_and_follow_no_link() {
    let root = tempfile::tempdir().unwrap();
    let files = [
        (
            ".gitignore",
            ".env\nbuild\nout\n*.db\n_version.py\nnode_modules\n",
        ),
        (".env", ""),
        (".env.example", ""),
        ("build/gen/a.h", ""),
        ("build/gen/a.o", ""),
        ("data/a.db", ""),
        ("data/large.db", ""),
        ("src/_version.py", ""),
        ("node_modules/a.js", ""),
        ("../other/secret", ""),
    ];
    let shop = project(root.path(), &files);
    symlink("../other", shop.path.join("out")).unwrap();
    let patterns = [
        ".env*",
        "build/**/*.h",
        "data/",
        "!large.db",
        "!node_modules",
        "out/secret",
    ];
    let plan = CopyPlan::new(&shop, &settings(&patterns)).unwrap();
    assert_eq!(
        environment(&plan),
        [".env", "build/gen/a.h", "data/a.db", "src/_version.py"]
    );
    assert!(!plan.excluded.contains(".env.example"));
}

#[test]
fn oversized_dependencies_are_linked_by_package() {
    let root = tempfile::tempdir().unwrap();
    let files = [
        (".gitignore", "node_modules\n"),
        ("node_modules/.bin/tool", ""),
        ("node_modules/.cache/old", ""),
        ("node_modules/@w/big/index.js", ""),
    ];
    let shop = project(root.path(), &files);
    symlink(
        shop.path.join("core"),
        shop.path.join("node_modules/@w/core"),
    )
    .unwrap();
    let small = CopySettings {
        dependency_bytes_max: 1000,
        ..settings(&[])
    };
    let plan = CopyPlan::new(&shop, &small).unwrap();
    let expected = [
        "node_modules/.bin/tool",
        "node_modules/.mcp-v8-original -> /mnt/projects/shop/node_modules",
        "node_modules/@w/big -> /mnt/projects/shop/node_modules/@w/big",
        "node_modules/@w/core -> /workspace/core",
    ];
    assert_eq!(environment(&plan), expected);
    assert!(plan.warnings(&small)[0].contains("dependencies-mb"));
}

#[test]
fn a_long_list_of_exclusions_is_shortened_or_refused() {
    let repeated = (0..2000).map(|number| format!("packages/{number}/node_modules"));
    let excluded = ExcludedPaths::new(repeated.chain(["a [1]".to_owned()]).collect(), &[]).unwrap();
    assert!(excluded.contains("packages/7/node_modules/a") && !excluded.contains("packages/7/a"));
    assert_eq!(excluded.patterns(), [r"/a\ \[1]", "node_modules"]);
    let distinct = (0..2000).map(|number| format!("objects/{number}.o"));
    let refused = ExcludedPaths::new(distinct.collect(), &[]);
    assert!(matches!(
        refused,
        Err(Error::TooManyIgnored { count: 2000 })
    ));
}

#[test]
fn an_edit_leaves_earlier_batches_and_other_groups_reusable() {
    let file = |number: u64, changed_ns: i128| ProjectEntry {
        path: number.to_string(),
        kind: Kind::File(FileStatus {
            bytes: 100_000,
            inode: number,
            modified_ns: 1,
            changed_ns,
        }),
    };
    let mut plan = CopyPlan {
        environment: vec![file(0, 1)],
        tracked: (1..1000).map(|number| file(number, 1)).collect(),
        ..CopyPlan::default()
    };
    let first = batch::batches(&plan, "ann", 1000);
    assert_ne!(
        first[0].fingerprint,
        batch::batches(&plan, "bob", 1000)[0].fingerprint
    );

    plan.tracked[0] = file(1, 2);
    let edited = batch::batches(&plan, "ann", 1000);
    assert_eq!(first[0].fingerprint, edited[0].fingerprint);
    assert_ne!(first[1].fingerprint, edited[1].fingerprint);

    plan.tracked.insert(5, file(5000, 999_000_000));
    let recent = batch::batches(&plan, "ann", 1000);
    assert_eq!(recent[1].fingerprint, None);
    let groups = |batch: &Batch| -> BTreeSet<String> {
        batch
            .groups
            .iter()
            .map(|group| format!("{group:?}"))
            .collect()
    };
    assert!(edited[1].groups.len() > 20);
    assert!(groups(&recent[1]).difference(&groups(&edited[1])).count() <= 2);
}
