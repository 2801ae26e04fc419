//! Writes a repository whose only commit has a project's files, in the formats of gitformat-pack(5) and
//! gitformat-index(5). Running git would need a checkout first. Equal files give equal bytes, which are stored once.
//! All functions block.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::os::unix::fs::FileExt as _;

use common::util::hex;
use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};
use runs::files::{FileBatch, FileSource};
use sha1::{Digest as _, Sha1};

use super::BASE_CONFIGURATION;
use crate::projects::directory::{Occupant, ProjectDirectory};

type ObjectId = [u8; 20];
/// The name of an object type, and its number in a pack.
type ObjectKind = (&'static str, u8);

const COMMIT: ObjectKind = ("commit", 1);
const TREE: ObjectKind = ("tree", 2);
const BLOB: ObjectKind = ("blob", 3);
/// The last four bytes become the number of objects.
const PACK_HEADER: &[u8] = b"PACK\0\0\0\x02\0\0\0\0";
const SIGNATURE: &str = "agent <agent@localhost> 946684800 +0000";

struct TrackedFile<'a> {
    path: &'a str,
    mode: u32,
    id: ObjectId,
}

struct PackWriter {
    file: BufWriter<File>,
    bytes: usize,
    encoder: ZlibEncoder<Vec<u8>>,
    /// The CRC and the offset of each object.
    objects: BTreeMap<ObjectId, (u32, i32)>,
}

impl PackWriter {
    fn new() -> io::Result<Self> {
        let mut file = BufWriter::new(tempfile::tempfile()?);
        file.write_all(PACK_HEADER)?;
        Ok(Self {
            file,
            bytes: PACK_HEADER.len(),
            encoder: ZlibEncoder::new(Vec::new(), Compression::fast()),
            objects: BTreeMap::new(),
        })
    }

    fn add(&mut self, (name, number): ObjectKind, contents: &[u8]) -> io::Result<ObjectId> {
        let hash = Sha1::new().chain_update(format!("{name} {}\0", contents.len()));
        let id: ObjectId = hash.chain_update(contents).finalize().into();
        if let Entry::Vacant(entry) = self.objects.entry(id) {
            let header = self.encoder.get_mut();
            let mut byte = (number << 4) | (contents.len() & 0xf) as u8;
            let mut rest = contents.len() >> 4;
            while rest > 0 {
                header.push(byte | 0x80);
                byte = (rest & 0x7f) as u8;
                rest >>= 7;
            }
            header.push(byte);
            self.encoder.write_all(contents)?;
            let packed = self.encoder.reset(Vec::new())?;
            let mut crc = Crc::new();
            crc.update(&packed);
            let offset = i32::try_from(self.bytes).map_err(|_| io::ErrorKind::FileTooLarge)?;
            entry.insert((crc.sum(), offset));
            self.file.write_all(&packed)?;
            self.bytes += packed.len();
        }
        Ok(id)
    }

    /// Adds the directory whose path is the first `start` bytes of all `files`. Sorted paths are in git's tree order.
    fn add_tree(&mut self, mut files: &[TrackedFile<'_>], start: usize) -> io::Result<ObjectId> {
        let mut tree = Vec::new();
        while let Some(first) = files.first() {
            let path = &first.path[start..];
            let mut count = 1;
            if let Some((name, _)) = path.split_once('/') {
                let prefix = &first.path[..=start + name.len()];
                count = files.partition_point(|file| file.path.starts_with(prefix));
                write!(tree, "40000 {name}\0")?;
                tree.extend(self.add_tree(&files[..count], prefix.len())?);
            } else {
                write!(tree, "{:o} {path}\0", first.mode)?;
                tree.extend(first.id);
            }
            files = &files[count..];
        }
        self.add(TREE, &tree)
    }

    fn finish(self) -> io::Result<FileBatch> {
        let mut file = self.file.into_inner()?;
        file.write_all_at(&(self.objects.len() as u32).to_be_bytes(), 8)?;
        file.rewind()?;
        let checksum = checksum(&file)?;
        file.write_all(&checksum)?;
        file.rewind()?;

        let mut index = b"\xfftOc\0\0\0\x02".to_vec();
        let ids: Vec<ObjectId> = self.objects.keys().copied().collect();
        for first in 0..=u8::MAX {
            index.extend((ids.partition_point(|id| id[0] <= first) as u32).to_be_bytes());
        }
        index.extend(ids.as_flattened());
        index.extend(self.objects.values().flat_map(|(crc, _)| crc.to_be_bytes()));
        index.extend(
            self.objects
                .values()
                .flat_map(|(_, offset)| offset.to_be_bytes()),
        );
        index.extend(checksum);
        let stem = format!(".git/objects/pack/pack-{}", hex::encode(&checksum));
        Ok(vec![
            (
                format!("{stem}.pack"),
                FileSource::Host(Box::new(move || Ok(file.take(u64::MAX)))),
            ),
            (format!("{stem}.idx"), with_checksum(index)),
        ])
    }
}

fn checksum(file: &File) -> io::Result<ObjectId> {
    let mut reader = BufReader::new(file);
    let mut hash = Sha1::new();
    while !reader.fill_buf()?.is_empty() {
        hash.update(reader.buffer());
        reader.consume(reader.buffer().len());
    }
    Ok(hash.finalize().into())
}

fn with_checksum(mut bytes: Vec<u8>) -> FileSource {
    let checksum = Sha1::digest(&bytes);
    bytes.extend_from_slice(&checksum);
    FileSource::bytes(bytes)
}

/// The entries have no times or sizes, so git compares the contents at its first use.
fn index(files: &[TrackedFile<'_>]) -> FileSource {
    let mut bytes = b"DIRC\0\0\0\x02".to_vec();
    bytes.extend((files.len() as u32).to_be_bytes());
    for file in files {
        let start = bytes.len();
        bytes.extend([0_u8; 24]);
        bytes.extend(file.mode.to_be_bytes());
        bytes.extend([0_u8; 12]);
        bytes.extend(file.id);
        bytes.extend((file.path.len().min(0xfff) as u16).to_be_bytes());
        bytes.extend(file.path.as_bytes());
        bytes.resize(start + (bytes.len() - start + 1).next_multiple_of(8), 0);
    }
    with_checksum(bytes)
}

/// Returns the files of the git directory. `paths` must be sorted.
pub(super) fn repository(
    project: &ProjectDirectory,
    paths: &[String],
    bytes_max: u64,
) -> io::Result<FileBatch> {
    let mut pack = PackWriter::new()?;
    let mut files = Vec::new();
    for path in paths {
        if let Occupant::File(version) = project.read(path, bytes_max)? {
            files.push(TrackedFile {
                path,
                mode: version.kind.git_mode(),
                id: pack.add(BLOB, &version.bytes)?,
            });
        }
    }
    let tree = hex::encode(&pack.add_tree(&files, 0)?);
    let commit =
        format!("tree {tree}\nauthor {SIGNATURE}\ncommitter {SIGNATURE}\n\nStarting state\n");
    let commit = hex::encode(&pack.add(COMMIT, commit.as_bytes())?);
    let mut batch = pack.finish()?;
    for (name, source) in [
        ("index", index(&files)),
        ("HEAD", FileSource::bytes("ref: refs/heads/main\n")),
        ("refs/heads/main", FileSource::bytes(format!("{commit}\n"))),
        ("config", FileSource::bytes(BASE_CONFIGURATION)),
        // The files were committed without any conversion.
        (
            "info/attributes",
            FileSource::bytes("* -text -filter -ident !working-tree-encoding\n"),
        ),
    ] {
        batch.push((format!(".git/{name}"), source));
    }
    Ok(batch)
}
