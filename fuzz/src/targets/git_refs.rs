//! A project's `HEAD`, loose refs and `packed-refs`, and the files that a workspace gets from them.

use std::collections::{BTreeMap, BTreeSet};

use agents::projects::Refs;
use prost::Message;

use super::assert_confined;
use crate::Target;

/// Accepts an input if its `HEAD` is valid.
pub const TARGET: Target = Target {
    name: "git_refs",
    seeds,
    check: |input| Box::pin(std::future::ready(check(input))),
};

#[derive(Message)]
struct GitDirectory {
    #[prost(btree_map = "string, bytes", tag = "1")]
    files: BTreeMap<String, Vec<u8>>,
    #[prost(bool, tag = "2")]
    is_sha256: bool,
}

fn id_digits(is_sha256: bool) -> usize {
    if is_sha256 { 64 } else { 40 }
}

impl GitDirectory {
    fn of(refs: &Refs, is_sha256: bool) -> Self {
        let files = refs
            .files()
            .into_iter()
            .map(|(name, text)| (name, text.into_bytes()));
        Self {
            files: files.collect(),
            is_sha256,
        }
    }

    fn read(&self) -> Option<Refs> {
        let mut refs = Refs::of_head(self.files.get("HEAD")?, id_digits(self.is_sha256))?;
        for (name, contents) in &self.files {
            refs.add_loose(name, contents);
        }
        if let Some(packed) = self.files.get("packed-refs") {
            refs.add_packed(packed);
        }
        Some(refs)
    }
}

fn check(input: &[u8]) -> bool {
    let Ok(directory) = GitDirectory::decode(input) else {
        return false;
    };
    let Some(refs) = directory.read() else {
        return false;
    };
    let mut names = BTreeSet::new();
    let mut check_name = |name: &str| {
        assert_confined(name);
        assert!(name == "HEAD" || name.starts_with("refs/"), "{name:?}");
        assert!(names.insert(name.to_owned()), "{name:?} has two values");
    };
    for (name, text) in refs.files() {
        if name != "packed-refs" {
            check_name(&name);
            assert_eq!(text.lines().count(), 1, "{text:?}");
            assert_confined(text.trim_start_matches("ref: ").trim_end_matches('\n'));
            continue;
        }
        for line in text.lines() {
            let (id, name) = line.split_once(' ').expect("an id and a name");
            assert_eq!(id.len(), id_digits(directory.is_sha256), "{line:?}");
            check_name(name);
        }
    }
    // Shell scripts split the snapshot's lines into two words.
    for line in refs.snapshot().lines() {
        assert_eq!(line.split_ascii_whitespace().count(), 2, "{line:?}");
    }
    let copy = GitDirectory::of(&refs, directory.is_sha256)
        .read()
        .expect("the copy should be valid");
    assert_eq!(copy.files(), refs.files());
    assert_eq!(copy.snapshot(), refs.snapshot());
    true
}

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for is_sha256 in [false, true] {
        let id = "a".repeat(id_digits(is_sha256));
        for head in ["ref: refs/heads/main\n", id.as_str()] {
            let mut refs = Refs::of_head(head.as_bytes(), id.len()).expect("a valid HEAD");
            for name in [
                "refs/heads/main",
                "refs/tags/v1.0",
                "refs/remotes/origin/main",
            ] {
                refs.add_loose(name, id.as_bytes());
            }
            refs.add_loose("refs/remotes/origin/HEAD", b"ref: refs/remotes/origin/main");
            let mut directory = GitDirectory::of(&refs, is_sha256);
            directory
                .files
                .insert("refs/heads/main".to_owned(), vec![b'b'; id.len()]);
            seeds.push(directory.encode_to_vec());
        }
    }
    seeds
}
