//! Compares the files of a copy with git's own list.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{file, project, random_numbers, tree};
use crate::projects::copy::tracked_paths;
use crate::projects::directory::ProjectDirectory;
use crate::projects::repository::workspace_index;

fn shell(directory: &Path, script: &str) -> String {
    let git = "git() { command git -c user.name=t -c user.email=t@localhost -c commit.gpgSign=false \"$@\"; }";
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{git}\n{script}")]);
    let output = shell.current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn listed_by_git(directory: &Path) -> Vec<String> {
    let mut paths = Vec::new();
    for path in shell(directory, "git ls-files -zco --exclude-standard").split_terminator('\0') {
        let path = path.trim_end_matches('/');
        if directory.join(path).is_dir() {
            let nested = listed_by_git(&directory.join(path));
            paths.extend(nested.iter().map(|file| format!("{path}/{file}")));
        } else if directory.join(path).exists() {
            paths.push(path.to_owned());
        }
    }
    paths.sort();
    paths
}

#[test]
fn every_layout_of_a_repository_agrees_with_git() {
    let files = "mkdir -p dist lib/dist; echo dist/ >.gitignore; touch a.js B.JS dist/k dist/u dist/gone lib/dist/x lib/y";
    let tracked = "git add -f .gitignore dist/k dist/gone; rm dist/gone";
    for script in [
        "git init; TRACK; git add -N a.js",
        "git init; TRACK; git update-index --index-version 4",
        "git init --object-format=sha256; TRACK",
        "git init --object-format=sha256; TRACK; git update-index --index-version 4",
        "git init; TRACK; git update-index --split-index; git add -f dist/u",
        "git init --separate-git-dir ../elsewhere; TRACK",
        "git init; TRACK; git commit -m 1; cd ..; mv shop main; cd main; git worktree add ../shop; \
         echo a.js >.git/info/exclude; touch ../shop/a.js ../shop/dist/u",
        "git init; git init lib; echo y >lib/.git/info/exclude",
        "git init ..; TRACK; echo /shop/a.js >../.gitignore",
        "git init; echo '*.js' >../rules; git config core.excludesFile ../rules; git config core.ignoreCase true",
        "git init; echo '*.js' >rules; git config -f .git/more core.excludesFile rules; git config include.path more",
        "git init; echo y >rules; ln -s ../rules lib/.gitignore",
    ] {
        let root = tempfile::tempdir().unwrap();
        let script = script.replace("TRACK", tracked);
        shell(
            root.path(),
            &format!("mkdir shop; cd shop; {files}; {script}"),
        );
        let shop = ProjectDirectory::open(root.path(), "shop").unwrap();
        assert_eq!(
            tracked_paths(&shop, 1 << 20).unwrap(),
            listed_by_git(&shop.path),
            "{script}"
        );
    }
}

#[test]
fn random_patterns_agree_with_git() {
    let mut next = random_numbers();
    let mut files = tree(&[]);
    for directory in ["", "d/", "d/e/", "e/"] {
        for name in [
            "a", "a.js", "A", "1", "a ", "#a", "!a", "{a,b}", "[a", "é", "$a",
        ] {
            files.insert(format!("{directory}{name}"), file(""));
        }
    }
    let root = tempfile::tempdir().unwrap();
    let shop = project(root.path(), "shop", &files);
    shell(&shop.path, "git init; mkdir -p .git/info");
    let names = [
        "a",
        "d",
        "e",
        "*",
        "**",
        "?",
        "??",
        "*.js",
        "*.{js,map}",
        "{a,b}",
        "[a",
        "[!a]",
        "[^d]",
        "[a-d]",
        "[z-a]",
        "[[:digit:]]",
        "[[:upper:]]",
        "a\\ ",
        "a ",
        "a\t",
        " a",
        "\\#a",
        "#a",
        "\\!a",
        "a\\",
        "é",
        "$a",
        ".",
    ];
    for _ in 0..150 {
        let rules = [".gitignore", "d/.gitignore", ".git/info/exclude"].map(|path| {
            let mut text = ["", "", "\u{feff}"][next(3)].to_owned();
            for _ in 0..next(4) {
                let parts: Vec<_> = (0..=next(2) * next(3))
                    .map(|_| names[next(names.len())])
                    .collect();
                text += ["", "", "!", "/", "!/"][next(5)];
                text += &parts.join("/");
                text += ["\n", "\n", "/\n", "\r\n"][next(4)];
            }
            if next(4) == 0 {
                text.pop();
            }
            fs::write(shop.path.join(path), &text).unwrap();
            text
        });
        assert_eq!(
            tracked_paths(&shop, 1 << 20).unwrap(),
            listed_by_git(&shop.path),
            "{rules:?}"
        );
    }
}

#[test]
fn a_damaged_index_in_a_workspace_is_harmless() {
    let root = tempfile::tempdir().unwrap();
    for version in [2, 4] {
        let script =
            format!("git init; touch a b; git add a b; git update-index --index-version {version}");
        shell(root.path(), &script);
        let index = fs::read(root.path().join(".git/index")).unwrap();
        assert_eq!(workspace_index(&index).len(), 2);
        for position in 0..index.len() {
            let mut damaged = index.clone();
            damaged[position] ^= 0xff;
            assert!(workspace_index(&damaged).len() <= 2);
            assert!(workspace_index(&index[..position]).len() <= 2);
        }
    }
}
