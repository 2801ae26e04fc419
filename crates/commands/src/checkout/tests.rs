//! Tests of checkouts. The tests change the directory directly, as a command would.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;

use rustix::fs::{FileType, Mode, OFlags};
use tempfile::TempDir;

use super::directory::Directory;
use super::*;

const KEY: CheckoutKey = CheckoutKey::Run(0);
static NOT_CANCELLED: AtomicBool = AtomicBool::new(false);

/// Tiny packs, so that small files span several.
#[derive(Default)]
struct MemoryPacks(Vec<Bytes>);

impl PackStore for MemoryPacks {
    fn pack_bytes_max(&self) -> usize {
        1000
    }

    fn read(&mut self, pack: &str, offset: usize, length: usize) -> io::Result<Bytes> {
        let pack = &self.0[pack.parse::<usize>().unwrap()];
        Ok(pack.slice(offset.min(pack.len())..(offset + length).min(pack.len())))
    }

    fn store_prefix(&mut self, pending: &[u8]) -> io::Result<(String, usize)> {
        let length = pending
            .len()
            .min(self.pack_bytes_max() - self.0.len() % 300);
        self.0.push(Bytes::copy_from_slice(&pending[..length]));
        Ok(((self.0.len() - 1).to_string(), length))
    }

    fn retain(&mut self, pack: &str) -> bool {
        !self.0[pack.parse::<usize>().unwrap()].is_empty()
    }
}

struct Fixture {
    checkouts: Checkouts,
    packs: MemoryPacks,
    directory: TempDir,
}

impl Fixture {
    fn new() -> Self {
        Self::in_directory(&std::env::temp_dir())
    }

    /// A container's whole root may be on fuse-overlayfs, which hides holes, limits the depth to that of a path, and
    /// reserves device 0:0. A test that needs these for its input then uses the tmpfs that every container has.
    fn outside_fuse() -> Self {
        let file_system = rustix::fs::statfs(std::env::temp_dir()).unwrap();
        if file_system.f_type == libc::FUSE_SUPER_MAGIC {
            Self::in_directory(Path::new("/dev/shm"))
        } else {
            Self::new()
        }
    }

    fn in_directory(parent: &Path) -> Self {
        let directory = tempfile::tempdir_in(parent).unwrap();
        fs::create_dir(directory.path().join("outside")).unwrap();
        fs::write(directory.path().join("outside/secret"), "secret").unwrap();
        let settings = CheckoutSettings {
            caches: vec!["__pycache__".to_owned()],
            file_owner: None,
            workspace_bytes_max: 1 << 20,
            idle_bytes_max: 100_000,
        };
        Self {
            checkouts: Checkouts::new(directory.path().join("all"), settings).unwrap(),
            packs: MemoryPacks::default(),
            directory,
        }
    }

    fn outside(&self) -> PathBuf {
        self.directory.path().join("outside")
    }

    fn assert_outside_is_untouched(&self) {
        let expected = [("secret".to_owned(), "secret".to_owned())];
        let found = snapshot(&self.outside()).into_iter();
        let found = found.map(|(path, (_, contents))| (path, contents));
        assert_eq!(found.collect::<Vec<_>>(), expected);
        assert!(!self.packs.0.concat().windows(6).any(|it| it == b"secret"));
    }

    fn checkout_count(&self) -> usize {
        fs::read_dir(self.directory.path().join("all"))
            .unwrap()
            .count()
    }

    /// Updates a checkout with the workspace's root and these entries. File contents come from `b"0123456789"`.
    fn update(
        &mut self,
        checkout: Checkout,
        entries: Vec<Entry>,
    ) -> Result<Checkout, CheckoutError> {
        let entries = [vec![directory(0, WORKSPACE, false)], entries].concat();
        let tree = Tree {
            entries,
            ..Tree::default()
        };
        checkout.update(
            &tree,
            &Bytes::from("0123456789"),
            &mut self.packs,
            &NOT_CANCELLED,
        )
    }

    fn checkout(&mut self, entries: Vec<Entry>) -> (Checkout, PathBuf) {
        let checkout = self.update(self.checkouts.create(), entries).unwrap();
        let workspace = checkout.workspace();
        (checkout, workspace)
    }

    fn scan(&mut self, checkout: Checkout) -> Result<(Checkout, Changes), CheckoutError> {
        checkout.scan(&mut self.packs, &NOT_CANCELLED)
    }
}

fn entry(depth: usize, name: &str, kind: EntryKind) -> Entry {
    let name = name.to_owned();
    Entry { depth, name, kind }
}

fn directory(depth: usize, name: &str, is_complete: bool) -> Entry {
    entry(
        depth,
        name,
        EntryKind::Directory {
            mode: 0o755,
            is_complete,
        },
    )
}

fn file_with(depth: usize, name: &str, size: u64, extents: Vec<Extent>) -> Entry {
    let file = FileEntry {
        mode: 0o644,
        modified_ms: 1000,
        size,
        tag: None,
        extents: Some(extents),
        link_group: None,
    };
    entry(depth, name, EntryKind::File(file))
}

fn file(depth: usize, name: &str) -> Entry {
    file_with(depth, name, 3, vec![(0, 3, None, 0)])
}

fn names(changes: &Changes) -> Vec<&str> {
    let entries = changes.tree.entries.iter().skip(1);
    entries.map(|it| it.name.as_str()).collect()
}

/// The mode and the contents or target of everything below `root`, by relative path.
fn snapshot(root: &Path) -> BTreeMap<String, (u32, String)> {
    let mut found = BTreeMap::new();
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        for path in fs::read_dir(directory)
            .unwrap()
            .map(|it| it.unwrap().path())
        {
            let metadata = path.symlink_metadata().unwrap();
            let contents = match metadata.file_type() {
                kind if kind.is_symlink() => path.read_link().unwrap().display().to_string(),
                kind if kind.is_file() => fs::read_to_string(&path).unwrap(),
                _ => String::new(),
            };
            let name = path.strip_prefix(root).unwrap().display().to_string();
            found.insert(name, (metadata.mode(), contents));
            directories.extend(metadata.is_dir().then_some(path));
        }
    }
    found
}

#[test]
fn stores_only_changed_contents() {
    let mut fixture = Fixture::new();
    let files = ["edited", "gone", "same", "touched"].map(|name| file(2, name));
    let (checkout, workspace) =
        fixture.checkout([vec![directory(1, "src", true)], files.into()].concat());
    let (checkout, changes) = fixture.scan(checkout).unwrap();
    assert_eq!(changes.tree, Tree::default());

    let checkout = fixture.update(checkout, Vec::new()).unwrap();
    // Neither the size nor the modification time gives this edit away.
    let edited = File::options()
        .write(true)
        .open(workspace.join("src/edited"))
        .unwrap();
    let modified = edited.metadata().unwrap().modified().unwrap();
    edited.write_all_at(b"new", 0).unwrap();
    edited.set_modified(modified).unwrap();
    fs::remove_file(workspace.join("src/gone")).unwrap();
    fs::write(workspace.join("src/touched"), "012").unwrap();
    let (_, changes) = fixture.scan(checkout).unwrap();
    assert_eq!(names(&changes), ["src", "edited", "gone", "touched"]);
    assert_eq!(fixture.packs.0, ["new"]);
}

#[test]
fn never_follows_symbolic_links() {
    let mut fixture = Fixture::new();
    let entries = || {
        vec![
            directory(1, "directory", true),
            file(2, "secret"),
            file(1, "file"),
        ]
    };
    let (checkout, workspace) = fixture.checkout(entries());
    let plant = |outside: &Path| {
        fs::remove_dir_all(workspace.join("directory")).unwrap();
        fs::remove_file(workspace.join("file")).unwrap();
        symlink(outside, workspace.join("directory")).unwrap();
        symlink(outside.join("secret"), workspace.join("file")).unwrap();
    };
    plant(&fixture.outside());
    symlink(fixture.outside(), workspace.join("__pycache__")).unwrap();
    let (checkout, changes) = fixture.scan(checkout).unwrap();
    let is_symlink = |it: &&Entry| matches!(it.kind, EntryKind::Symlink { .. });
    assert_eq!(changes.tree.entries.iter().filter(is_symlink).count(), 3);

    let checkout = fixture.update(checkout, entries()).unwrap();
    assert_eq!(
        fs::read(workspace.join("directory/secret")).unwrap(),
        b"012"
    );
    plant(&fixture.outside());
    let checkout = checkout.revert().unwrap();
    assert_eq!(snapshot(&workspace), BTreeMap::new());
    symlink(fixture.outside(), workspace.join("link")).unwrap();
    drop(checkout);
    assert_eq!(fixture.checkout_count(), 0);
    fixture.assert_outside_is_untouched();
}

#[test]
fn stores_hard_links_once_and_never_writes_through_them() {
    let mut fixture = Fixture::new();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    fs::write(workspace.join("a"), "shared").unwrap();
    fs::hard_link(workspace.join("a"), workspace.join("b")).unwrap();
    let (checkout, changes) = fixture.scan(checkout).unwrap();
    assert_eq!(
        changes.tree.entries[2].kind,
        EntryKind::HardLink { group: 0 }
    );
    assert_eq!(fixture.packs.0, ["shared"]);

    let _checkout = fixture.update(checkout, vec![file(1, "a")]).unwrap();
    assert_eq!(fs::read(workspace.join("b")).unwrap(), b"shared");

    let copy = fixture.checkouts.create();
    let copy = copy
        .update(
            &changes.tree,
            &Bytes::new(),
            &mut fixture.packs,
            &NOT_CANCELLED,
        )
        .unwrap();
    assert_eq!(copy.workspace().join("b").metadata().unwrap().nlink(), 2);
}

#[test]
fn omits_special_files() {
    let mut fixture = Fixture::outside_fuse();
    let (checkout, workspace) = fixture.checkout(vec![file(1, "pipe")]);
    let make = |name, kind| {
        rustix::fs::mknodat(rustix::fs::CWD, workspace.join(name), kind, Mode::RWXU, 0)
    };
    fs::remove_file(workspace.join("pipe")).unwrap();
    make("pipe", FileType::Fifo).unwrap();
    // Device 0:0 is the only one that needs no privilege, and some file systems refuse even that.
    let device_count = usize::from(
        make("device", FileType::CharacterDevice).is_ok() && workspace.join("device").exists(),
    );
    let short_path = File::open(&workspace).unwrap();
    let _socket = UnixListener::bind(format!(
        "/proc/self/fd/{}/socket",
        std::os::fd::AsRawFd::as_raw_fd(&short_path)
    ))
    .unwrap();
    fs::write(workspace.join("kept"), "kept").unwrap();
    let (_checkout, changes) = fixture.scan(checkout).unwrap();
    assert_eq!(names(&changes), ["kept", "pipe"]);
    assert_eq!(changes.tree.entries[2].kind, EntryKind::Removed {});
    assert_eq!(
        changes.omitted_count,
        2 + device_count,
        "{:?}",
        changes.omitted
    );
    assert_eq!(
        snapshot(&workspace).into_keys().collect::<Vec<_>>(),
        ["kept"]
    );
}

#[test]
fn a_name_that_is_not_text_fails_the_scan() {
    let invalid = OsStr::from_bytes(b"caf\xe9");
    for expected in ["name", "target"] {
        let mut fixture = Fixture::new();
        let (checkout, workspace) = fixture.checkout(Vec::new());
        match expected {
            "name" => fs::create_dir(workspace.join(invalid)).unwrap(),
            _ => symlink(invalid, workspace.join("link")).unwrap(),
        }
        let error = fixture.scan(checkout).err();
        assert!(
            matches!(error, Some(CheckoutError::NotUtf8 { part, .. }) if part == expected),
            "{error:?}"
        );
    }
}

#[test]
fn a_failed_listing_is_not_an_empty_directory() {
    let fixture = Fixture::outside_fuse();
    let directory = Directory::open_trusted(&fixture.outside()).unwrap();
    assert_eq!(directory.names(10).unwrap(), [c"secret".to_owned()]);
    // `getdents` now fails with the same error as on fuse-overlayfs after a whiteout.
    fs::remove_dir_all(fixture.outside()).unwrap();
    let error = directory.names(10).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotFound);
}

#[test]
fn rejects_and_deletes_a_deep_tree_on_any_file_system() {
    let mut fixture = Fixture::new();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    fs::create_dir_all(workspace.join("1/".repeat(2 * tree::DEPTH_MAX))).unwrap();
    assert!(matches!(
        fixture.scan(checkout),
        Err(CheckoutError::TooDeep)
    ));
    assert_eq!(fixture.checkout_count(), 0);
}

#[test]
fn sparse_files_cost_only_their_data() {
    let mut fixture = Fixture::outside_fuse();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    let sparse = File::create(workspace.join("sparse")).unwrap();
    sparse.write_all_at(b"middle", 1 << 39).unwrap();
    sparse.set_len(1 << 40).unwrap();
    let (_, changes) = fixture.scan(checkout).unwrap();
    assert!(fixture.packs.0.concat().len() <= 64 << 10);

    let copy = fixture.checkouts.create();
    let copy = copy
        .update(
            &changes.tree,
            &Bytes::new(),
            &mut fixture.packs,
            &NOT_CANCELLED,
        )
        .unwrap();
    let sparse = File::open(copy.workspace().join("sparse")).unwrap();
    let mut middle = [0; 6];
    sparse.read_exact_at(&mut middle, 1 << 39).unwrap();
    assert_eq!(
        (&middle, sparse.metadata().unwrap().len()),
        (b"middle", 1 << 40)
    );
}

#[test]
fn rejects_and_deletes_trees_that_are_too_deep_or_too_large() {
    let mut fixture = Fixture::outside_fuse();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    // Far longer than any path, with modes that deny access.
    let mut level = rustix::fs::open(&workspace, OFlags::DIRECTORY, Mode::empty()).unwrap();
    for _ in 0..3000 {
        rustix::fs::mkdirat(&level, "1", Mode::RWXU).unwrap();
        let next = rustix::fs::openat(&level, "1", OFlags::DIRECTORY, Mode::empty()).unwrap();
        rustix::fs::fchmod(&level, Mode::empty()).unwrap();
        level = next;
    }
    assert!(matches!(
        fixture.scan(checkout),
        Err(CheckoutError::TooDeep)
    ));

    let (checkout, workspace) = fixture.checkout(Vec::new());
    fs::write(workspace.join("large"), vec![1; (1 << 20) + 1]).unwrap();
    assert!(matches!(
        fixture.scan(checkout),
        Err(CheckoutError::TooLarge { .. })
    ));

    let (checkout, workspace) = fixture.checkout(vec![file(1, "0"), file(1, "1")]);
    // Links are much faster to create than files. One file can have at most 65,000 on ext4.
    for number in 2..=ENTRIES_MAX {
        fs::hard_link(
            workspace.join((number % 2).to_string()),
            workspace.join(number.to_string()),
        )
        .unwrap();
    }
    assert!(matches!(
        fixture.scan(checkout),
        Err(CheckoutError::TooManyFiles)
    ));
    assert_eq!(fixture.checkout_count(), 0);
}

#[test]
fn reads_files_without_permissions_and_drops_setuid() {
    let mut fixture = Fixture::new();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    fs::create_dir(workspace.join("locked")).unwrap();
    fs::write(workspace.join("locked/file"), "text").unwrap();
    fs::set_permissions(
        workspace.join("locked/file"),
        Permissions::from_mode(0o4100),
    )
    .unwrap();
    fs::set_permissions(workspace.join("locked"), Permissions::from_mode(0o000)).unwrap();
    let (_checkout, changes) = fixture.scan(checkout).unwrap();
    let kinds: Vec<_> = changes.tree.entries.iter().map(|it| &it.kind).collect();
    assert!(matches!(
        kinds[1..],
        [
            EntryKind::Directory { mode: 0, .. },
            EntryKind::File(FileEntry { mode: 0o100, .. })
        ]
    ));
    assert_eq!(fixture.packs.0, ["text"]);
    assert_eq!(
        workspace.join("locked").metadata().unwrap().mode() & 0o777,
        0
    );
}

#[test]
fn rejects_malformed_trees() {
    let mut fixture = Fixture::new();
    let target = fixture.outside().display().to_string();
    let link = |depth, name| {
        entry(
            depth,
            name,
            EntryKind::Symlink {
                target: target.clone(),
            },
        )
    };
    let cases = [
        vec![directory(1, "..", true)],
        vec![file(1, "../../../outside/secret")],
        vec![file(1, "")],
        vec![link(0, WORKSPACE)],
        vec![directory(0, "links", true)],
        vec![link(1, "link"), file(2, "secret")],
        vec![file(3, "orphan")],
        vec![entry(1, "unknown", EntryKind::Unchanged {})],
        vec![entry(1, "unknown", EntryKind::HardLink { group: 7 })],
        vec![file_with(
            1,
            "beyond the body",
            20,
            vec![(0, 20, None, usize::MAX)],
        )],
        vec![file_with(
            1,
            "beyond the size",
            3,
            vec![(u64::MAX, 3, None, 0)],
        )],
        vec![file_with(
            1,
            "overlap",
            9,
            vec![(0, 3, None, 0), (2, 3, None, 0)],
        )],
        vec![file_with(1, "no pack", 3, vec![(0, 3, Some(0), 0)])],
    ];
    for entries in cases {
        let result = fixture.update(fixture.checkouts.create(), entries.clone());
        assert!(
            matches!(result, Err(CheckoutError::Malformed(_))),
            "{entries:?}"
        );
    }
    assert_eq!(fixture.checkout_count(), 0);
    fixture.assert_outside_is_untouched();
}

#[tokio::test]
async fn keeps_caches_until_a_command_is_killed_or_not_committed() {
    let mut fixture = Fixture::new();
    let (mut checkout, workspace) = fixture.checkout(Vec::new());
    let cache = workspace.join("__pycache__");
    for is_killed in [true, false] {
        fs::create_dir(&cache).unwrap();
        fs::write(cache.join("module.pyc"), "code").unwrap();
        let (scanned, changes) = fixture.scan(checkout).unwrap();
        assert_eq!(changes.tree, Tree::default());
        let tokens = [scanned.token().unwrap().to_owned()];
        fixture.checkouts.release(KEY, scanned);
        checkout = fixture.checkouts.acquire(KEY, &tokens).await;
        assert_eq!(checkout.token(), Some(tokens[0].as_str()));
        checkout = fixture
            .update(checkout, vec![directory(0, WORKSPACE, true)])
            .unwrap();
        assert!(cache.exists());

        match is_killed {
            true => fixture.checkouts.release_dirty(KEY, checkout, async {}),
            false => fixture.checkouts.release(KEY, checkout),
        }
        checkout = fixture.checkouts.acquire(KEY, &tokens).await;
        assert_eq!(
            (checkout.workspace(), checkout.token()),
            (workspace.clone(), None)
        );
        assert!(!cache.exists());
    }
}

#[tokio::test]
async fn evicts_the_least_recently_used_checkouts() {
    let mut fixture = Fixture::new();
    for (number, bytes) in [40_000, 40_000, 40_000, 200_000].into_iter().enumerate() {
        let (checkout, workspace) = fixture.checkout(Vec::new());
        fs::write(workspace.join("file"), vec![1; bytes]).unwrap();
        let (checkout, _) = fixture.scan(checkout).unwrap();
        fixture
            .checkouts
            .release(CheckoutKey::Run(number as u64), checkout);
    }
    assert_eq!(fixture.checkouts.keys(), [1, 2].map(CheckoutKey::Run));
    fixture.checkouts.clear().await;
    assert_eq!(fixture.checkout_count(), 0);
}

/// The contents that a scan has reported for each file, by name.
fn reported_contents(packs: &mut MemoryPacks, tree: &Tree) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in &tree.entries {
        if let EntryKind::File(FileEntry {
            extents: Some(extents),
            ..
        }) = &entry.kind
        {
            let contents: &mut Vec<u8> = files.entry(entry.name.clone()).or_default();
            for &(start, length, pack, offset) in extents {
                assert_eq!(start, contents.len() as u64);
                contents.extend(
                    packs
                        .read(&tree.packs[pack.unwrap()], offset, length)
                        .unwrap(),
                );
            }
        }
    }
    files
}

#[test]
fn moved_files_reuse_the_packs_that_still_exist() {
    let mut fixture = Fixture::new();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    let files: BTreeMap<_, _> = (0..40)
        .map(|number| {
            (
                number.to_string(),
                format!("{number},").repeat(number * 31).into_bytes(),
            )
        })
        .collect();
    fs::create_dir(workspace.join("b")).unwrap();
    for (name, contents) in &files {
        fs::write(workspace.join("b").join(name), contents).unwrap();
    }
    let (mut checkout, changes) = fixture.scan(checkout).unwrap();
    assert_eq!(reported_contents(&mut fixture.packs, &changes.tree), files);
    let pack_count = fixture.packs.0.len();
    for (from, to, loses_pack) in [("b", "a", false), ("a", "c", false), ("c", "d", true)] {
        if loses_pack {
            fixture.packs.0[3].clear();
        }
        fs::rename(workspace.join(from), workspace.join(to)).unwrap();
        let changes;
        (checkout, changes) = fixture.scan(checkout).unwrap();
        assert_eq!(reported_contents(&mut fixture.packs, &changes.tree), files);
        assert_eq!(fixture.packs.0.len() > pack_count, loses_pack);
    }
}

#[test]
fn packages_share_no_pack_with_other_files() {
    let mut fixture = Fixture::new();
    let (checkout, workspace) = fixture.checkout(Vec::new());
    for (path, contents) in [
        ("README", "a"),
        ("node_modules/.package-lock.json", "b"),
        ("node_modules/.pnpm/x@1/node_modules/x/index.js", "X"),
        ("node_modules/.vite/results.json", "c"),
        ("node_modules/y/index.js", "Y"),
        ("package.json", "d"),
    ] {
        fs::create_dir_all(workspace.join(path).parent().unwrap()).unwrap();
        fs::write(workspace.join(path), contents).unwrap();
    }
    fixture.scan(checkout).unwrap();
    assert_eq!(fixture.packs.0, ["XY", "abcd"]);
}

#[test]
fn download_caches_stay_until_they_are_too_large() {
    let mut fixture = Fixture::new();
    for (bytes, stays) in [(1000, true), (600_000, false)] {
        let (checkout, _) = fixture.checkout(Vec::new());
        let archive = checkout.downloads().join("archive");
        fs::write(&archive, vec![1; bytes]).unwrap();
        let (_checkout, changes) = fixture.scan(checkout).unwrap();
        assert_eq!(changes.tree, Tree::default());
        assert_eq!(archive.exists(), stays);
    }
}

#[test]
fn a_name_over_the_limit_of_the_file_system_is_named() {
    let mut fixture = Fixture::new();
    let limit = rustix::fs::statvfs(fixture.directory.path())
        .unwrap()
        .f_namemax as usize;
    let (checkout, workspace) = fixture.checkout(vec![file(1, &"n".repeat(limit))]);
    assert_eq!(fs::read(workspace.join("n".repeat(limit))).unwrap(), b"012");
    let long = "n".repeat(limit + 1);
    let entries = vec![directory(1, "inner", true), file(2, &long)];
    let error = fixture.update(checkout, entries).err().unwrap();
    assert!(
        matches!(&error, CheckoutError::LongName { name, bytes_max } if *name == long && *bytes_max == limit),
        "{error}"
    );
}
