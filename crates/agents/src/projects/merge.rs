//! Merges changes three ways into a project's current files. Nothing here writes. All functions block.

use std::collections::HashMap;
use std::io;

use bytes::Bytes;
use runs::diff::{FileChange, FileKind, FileVersion};
use rustix::io::Errno;
use similar::{MergeRegion, MergeResolution, TextMerge};

use super::Error;
use super::directory::{Occupant, ProjectDirectory, is_plain_path};

/// Larger files are not merged line by line, which bounds the time of a merge.
pub(super) const TEXT_BYTES_MAX: u64 = 8 << 20;

/// Both sides changed the same part of a file.
#[derive(Debug)]
pub(super) struct Overlap;

/// Chooses the side that has changed.
fn choose<'a, T: PartialEq>(base: &T, ours: &'a T, theirs: &'a T) -> Result<&'a T, Overlap> {
    if ours == base {
        Ok(theirs)
    } else if theirs == base || theirs == ours {
        Ok(ours)
    } else {
        Err(Overlap)
    }
}

fn is_text(bytes: &[u8]) -> bool {
    bytes.len() as u64 <= TEXT_BYTES_MAX && !bytes.contains(&0)
}

fn merge_lines(base: &[u8], ours: &[u8], theirs: &[u8]) -> Result<Bytes, Overlap> {
    if ![base, ours, theirs].into_iter().all(is_text) {
        return Err(Overlap);
    }
    let merge = TextMerge::from_lines(base, ours, theirs);
    // Like git, and unlike the library, require an unchanged line between the changes of the two sides. Otherwise an
    // insertion could be joined to a last line without a line break, or be made twice.
    let changes_touch = merge.regions().windows(2).any(|pair| {
        pair.iter()
            .all(|region| region.resolution() != MergeResolution::Unchanged)
    });
    if merge.is_conflicted() || changes_touch {
        return Err(Overlap);
    }
    let mut bytes = Vec::new();
    merge
        .to_writer(&mut bytes)
        .expect("writing to memory succeeds");
    Ok(bytes.into())
}

/// Merges two descendants of `base`. `None` means that the file does not exist.
pub(super) fn file(
    base: &Option<FileVersion>,
    ours: &Option<FileVersion>,
    theirs: &Option<FileVersion>,
) -> Result<Option<FileVersion>, Overlap> {
    if let Ok(chosen) = choose(base, ours, theirs) {
        return Ok(chosen.clone());
    }
    let (Some(base), Some(ours), Some(theirs)) = (base, ours, theirs) else {
        return Err(Overlap);
    };
    if [base.kind, ours.kind, theirs.kind].contains(&FileKind::Link) {
        return Err(Overlap);
    }
    let bytes = match choose(&base.bytes, &ours.bytes, &theirs.bytes) {
        Ok(bytes) => bytes.clone(),
        Err(Overlap) => merge_lines(&base.bytes, &ours.bytes, &theirs.bytes)?,
    };
    let kind = *choose(&base.kind, &ours.kind, &theirs.kind)?;
    Ok(Some(FileVersion { kind, bytes }))
}

/// Merges a project's edit into a workspace's text file, with conflict markers wherever [`file()`] finds an overlap.
pub(super) fn with_markers(edit: &FileChange, ours: &FileVersion) -> Option<FileVersion> {
    let theirs = edit.after.as_ref()?;
    let empty = FileVersion {
        kind: FileKind::Regular,
        bytes: Bytes::new(),
    };
    let base = edit.before.as_ref().unwrap_or(&empty);
    if [base, ours, theirs]
        .iter()
        .any(|file| file.kind == FileKind::Link || !is_text(&file.bytes))
    {
        return None;
    }
    let merge = TextMerge::from_lines(&base.bytes[..], &ours.bytes[..], &theirs.bytes[..]);
    let is_changed = |region: &MergeRegion| region.resolution() != MergeResolution::Unchanged;
    let mut bytes = Vec::new();
    for regions in merge
        .regions()
        .chunk_by(|first, second| is_changed(first) && is_changed(second))
    {
        let mut sides: [Vec<u8>; 3] = Default::default();
        for region in regions {
            sides[0].extend(
                region
                    .base_range()
                    .filter_map(|line| merge.base_line(line))
                    .flatten(),
            );
            sides[1].extend(
                region
                    .ours_range()
                    .filter_map(|line| merge.ours_line(line))
                    .flatten(),
            );
            sides[2].extend(
                region
                    .theirs_range()
                    .filter_map(|line| merge.theirs_line(line))
                    .flatten(),
            );
        }
        if let Ok(chosen) = choose(&sides[0], &sides[1], &sides[2]) {
            bytes.extend_from_slice(chosen);
            continue;
        }
        let parts: [&[u8]; 5] = [
            b"<<<<<<< workspace",
            &sides[1],
            b"=======",
            &sides[2],
            b">>>>>>> project",
        ];
        for part in parts {
            bytes.extend_from_slice(part);
            if !bytes.ends_with(b"\n") {
                bytes.push(b'\n');
            }
        }
    }
    let kind = *choose(&base.kind, &ours.kind, &theirs.kind).ok()?;
    Some(FileVersion {
        kind,
        bytes: bytes.into(),
    })
}

/// Finds the files that were moved without any other change, as the positions of a deletion and an addition.
pub(super) fn renames(changes: &[FileChange]) -> Vec<(usize, usize)> {
    let mut candidates: HashMap<(FileKind, &[u8]), [Vec<usize>; 2]> = HashMap::new();
    for (position, change) in changes.iter().enumerate() {
        if let (Some(version), None) | (None, Some(version)) = (&change.before, &change.after)
            && !version.bytes.is_empty()
        {
            let sides = candidates
                .entry((version.kind, &version.bytes[..]))
                .or_default();
            sides[usize::from(change.after.is_some())].push(position);
        }
    }
    let pairs = candidates.into_values();
    pairs
        .filter(|[deleted, added]| deleted.len() == 1 && added.len() == 1)
        .map(|[deleted, added]| (deleted[0], added[0]))
        .collect()
}

/// Returns the writes that give the project these changes and preserve its own. Deletions come first, because a file
/// may take the place of a directory, or the reverse.
pub(super) fn plan(
    project: &ProjectDirectory,
    mut changes: Vec<FileChange>,
    bytes_max: u64,
) -> Result<Vec<FileChange>, Error> {
    let name_bytes_max = project
        .name_bytes_max()
        .map_err(|errno| Error::io(".", errno))?;
    let mut occupants = Vec::new();
    let mut bytes = 0;
    for change in &changes {
        let path = &change.path;
        if !is_plain_path(path) {
            return Err(Error::io(path, io::ErrorKind::InvalidFilename));
        }
        // Below a directory that does not exist yet, only the write would fail, after the commit.
        if change.after.is_some() && path.split('/').any(|name| name.len() > name_bytes_max) {
            return Err(Error::io(path, Errno::NAMETOOLONG));
        }
        let occupant = project.read(path, change.bytes().max(TEXT_BYTES_MAX));
        let occupant = occupant.map_err(|error| Error::io(path, error))?;
        if let Occupant::File(version) = &occupant {
            bytes += version.bytes.len() as u64;
        }
        if bytes > bytes_max {
            let what = "the changed files";
            return Err(Error::TooLarge { what, bytes_max });
        }
        occupants.push(occupant);
    }
    for (from, to) in renames(&changes) {
        if let (Occupant::File(current), Occupant::Nothing) = (&occupants[from], &occupants[to]) {
            changes[from].before = Some(current.clone());
            changes[to].after = Some(current.clone());
        }
    }
    let mut writes = Vec::new();
    let mut conflicts = Vec::new();
    for (change, occupant) in changes.into_iter().zip(occupants) {
        let path = change.path;
        let before = match occupant {
            Occupant::File(version) => Some(version),
            Occupant::Nothing | Occupant::Directory => None,
            Occupant::Other => {
                conflicts.push(path);
                continue;
            }
        };
        match file(&change.before, &before, &change.after) {
            Ok(after) if after == before => {}
            Ok(after) => writes.push(FileChange {
                path,
                before,
                after,
            }),
            Err(Overlap) => conflicts.push(path),
        }
    }
    if !conflicts.is_empty() {
        return Err(Error::Conflict { paths: conflicts });
    }
    writes.sort_by_key(|write| write.after.is_some());
    Ok(writes)
}
