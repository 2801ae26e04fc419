//! Opens a session by loading an image into a fork of the zygote.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use process_image::entry_plan::{InitialMemory, OverlayPlan, plan};
use process_image::fold::Overlay;
use process_image::layout::PAGE;
use process_image::{Backing, Extents, ImageHeader, PageSet, ProcessMemory, Shadow};
use worker_protocol::{Step, from_worker};

use super::known_pages::KnownPages;
use super::{HeapFile, Origin, SessionError, SessionProcess, process_group};
use crate::engine::Engine;
use crate::handle::Workers;
use crate::process::child::Child;
use crate::process::guard::Guard;
use crate::process::parked::ParkableChild;

/// Maximum number of pages in an image (64 GiB), more than fits on a node.
const PAGES_MAX: u64 = 1 << 24;

/// Maximum time for a process to load an image.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of image pages compared at a time.
const COMPARED_PAGES: u64 = 64;

/// A process that has loaded an image.
pub struct OpenedImage {
    pub header: ImageHeader,
    pub parked: SessionProcess,
    /// The heap file that the process maps, if any.
    pub file: Option<Arc<HeapFile>>,
    pub shadow: Option<Shadow>,
    /// The number of pages that came from an overlay.
    pub overlay_pages: u64,
}

/// Forks the zygote and loads `origin` into the fork. Only pages that differ from the base image are copied.
pub async fn open(
    workers: &Workers,
    origin: Origin,
    verify: bool,
) -> Result<OpenedImage, SessionError> {
    let opened = async {
        let engine = Arc::clone(workers.engine());
        let target = match origin {
            Origin::Image(_) => blocking(move || Target::of(&engine, origin)).await?,
            // These need no file I/O, so they do not block.
            Origin::Base | Origin::Folded(_) | Origin::Overlaid(..) => Target::of(&engine, origin)?,
        };
        let file = target.folded.clone();
        let file = file.filter(|file| !file.header.mapped().is_empty());
        let image = target.file.try_clone().map_err(SessionError::Entry)?;
        let forked = workers.supply().fork_for_image(image.into()).await?;
        let mut child = Guard::new(forked, workers.supply().clone());
        let pid = child.process().pid();
        process_group::create_group(pid).map_err(SessionError::Entry)?;
        expect_resting(&mut child.get_mut().child).await?;
        let raw_pid = pid.as_raw_nonzero().get() as u32;
        let memory = ProcessMemory::open(raw_pid).map_err(SessionError::Entry)?;
        let engine = Arc::clone(workers.engine());
        let prepared = blocking(move || prepare(&engine, target, memory, verify)).await?;
        let PreparedEntry {
            header,
            memory,
            steps,
            as_base,
            backing,
            shadow,
            overlay_pages,
        } = prepared;
        let channel = &mut child.get_mut().child;
        channel
            .send_bytes(&steps)
            .await
            .map_err(SessionError::Entry)?;
        expect_resting(channel).await?;
        let line = child
            .try_map(ParkableChild::into_parked)
            .map_err(SessionError::Entry)?;
        let parked = SessionProcess {
            line,
            memory,
            table: header.table().clone(),
            present: header.present().clone(),
            as_base,
            backing,
            known: KnownPages::default(),
            changed: PageSet::new(),
            likely: PageSet::new(),
            page_table_bytes: OnceLock::new(),
            is_outdated: false,
        };
        Ok(OpenedImage {
            header,
            parked,
            file,
            shadow,
            overlay_pages,
        })
    };
    let timed_out = || Err(SessionError::Entry(io::ErrorKind::TimedOut.into()));
    tokio::time::timeout(ENTRY_TIMEOUT, opened)
        .await
        .unwrap_or_else(|_| timed_out())
}

pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SessionError> + Send + 'static,
) -> Result<T, SessionError> {
    spawn_blocking(work)
        .await
        .expect("reading an image should not panic")
}

/// The image that a process will load.
struct Target {
    header: ImageHeader,
    file: File,
    /// The pages that match the base image.
    as_base: PageSet,
    /// Set if the file has holes in place of those pages.
    folded: Option<Arc<HeapFile>>,
    /// The changes to apply after loading the image.
    overlay: Option<Box<Overlay>>,
}

impl Target {
    /// Validates the image's header before a process is forked for it.
    fn of(engine: &Engine, origin: Origin) -> Result<Self, SessionError> {
        match origin {
            Origin::Base => Ok(Self {
                header: engine.base().clone(),
                file: engine.image_file().map_err(SessionError::Entry)?,
                as_base: engine.base().present().clone(),
                folded: None,
                overlay: None,
            }),
            Origin::Image(file) => {
                let header = read_header(engine, &file)?;
                let as_base = same_pages(engine, &header, &file).map_err(SessionError::Entry)?;
                Ok(Self {
                    header,
                    file,
                    as_base,
                    folded: None,
                    overlay: None,
                })
            }
            Origin::Folded(folded) => {
                check_engine(engine, &folded.header)?;
                Ok(Self {
                    header: folded.header.clone(),
                    file: folded.file().try_clone().map_err(SessionError::Entry)?,
                    as_base: folded.as_base.clone(),
                    folded: Some(folded),
                    overlay: None,
                })
            }
            Origin::Overlaid(folded, overlay) => Ok(Self {
                overlay: Some(overlay),
                ..Self::of(engine, Origin::Folded(folded))?
            }),
        }
    }
}

fn read_header(engine: &Engine, file: &File) -> Result<ImageHeader, SessionError> {
    let mut from_start = io::BufReader::new(PositionedFile::new(file));
    let header = ImageHeader::read(&mut from_start, engine.bounds(), PAGES_MAX)?;
    check_engine(engine, &header)?;
    let (bytes, there) = (
        header.file_bytes(),
        file.metadata().map_err(SessionError::Entry)?.len(),
    );
    if there != bytes {
        return Err(process_image::ImageError::Trailing.into());
    }
    Ok(header)
}

fn check_engine(engine: &Engine, header: &ImageHeader) -> Result<(), SessionError> {
    let expected = engine.id();
    if header.engine() != expected && header.engine() != engine.base().engine() {
        let found = header.engine();
        return Err(SessionError::Engine { found, expected });
    }
    Ok(())
}

/// Everything needed to load an image into a process.
struct PreparedEntry {
    header: ImageHeader,
    memory: ProcessMemory,
    steps: Vec<u8>,
    /// The pages that the process keeps from the zygote.
    as_base: PageSet,
    backing: Backing,
    overlay_pages: u64,
    shadow: Option<Shadow>,
}

impl PreparedEntry {
    /// Makes the process continue from the image, which `steps` load, to the state of `overlay`.
    fn add_overlay(&mut self, steps: Vec<Step>, overlay: Overlay) {
        let plan = OverlayPlan::new(steps, &self.header, &overlay);
        let present = overlay.header.present();
        self.steps = plan.encoded;
        self.overlay_pages = plan.written.count();
        self.as_base = self.as_base.intersection(present).difference(&plan.written);
        self.backing.anonymous_pages = present
            .difference(&plan.mapped)
            .union(&plan.written)
            .count();
        self.backing.written = plan.written.intersection(&plan.mapped);
        self.backing.mapped = plan.mapped;
        if let Some(shadow) = &mut self.shadow {
            shadow.overlay(&overlay);
        }
        self.header = overlay.header;
    }
}

fn prepare(
    engine: &Engine,
    target: Target,
    memory: ProcessMemory,
    verify: bool,
) -> Result<PreparedEntry, SessionError> {
    let deadline = Instant::now() + ENTRY_TIMEOUT;
    let base = engine.base();
    let table = memory.table(engine.bounds()).map_err(SessionError::Table)?;
    let scan = memory.scan(&table, PAGES_MAX, deadline)?;
    // The process matches the base image, except for the pages that it has written since the fork.
    let untouched = scan.present.difference(&scan.unshared);
    let same = target.as_base.intersection(&untouched);
    if let Some(folded) = &target.folded {
        let missing = match verify {
            true => target.as_base.clone(),
            // Mapping the file replaces pages that the process already has.
            false => target
                .as_base
                .difference(&same.difference(target.header.mapped())),
        };
        folded
            .complete(engine, &missing)
            .map_err(SessionError::Entry)?;
    }
    let Target {
        header,
        file,
        overlay,
        ..
    } = target;
    let present = base.present().union(&scan.present);
    let ground = InitialMemory::Process {
        table: &table,
        present: &present,
        same: &same,
    };
    let steps = plan(&header, ground);
    let shadow = match verify {
        true => {
            let mut pages = PositionedFile::new(&file);
            pages.at = header.file_bytes() - header.in_file().count() * PAGE as u64;
            let read = Shadow::of_image(&header, &mut io::BufReader::new(pages));
            Some(read.map_err(SessionError::Entry)?)
        }
        false => None,
    };
    let mut entry = PreparedEntry {
        steps: steps.iter().copied().flat_map(Step::encode).collect(),
        backing: Backing {
            mapped: header.mapped().clone(),
            anonymous_pages: header.present().difference(header.mapped()).count(),
            has_large_program: header.mapped_code().count() >= Extents::LARGE.code_pages_min,
            ..Backing::default()
        },
        header,
        memory,
        as_base: same,
        overlay_pages: 0,
        shadow,
    };
    if let Some(overlay) = overlay {
        entry.add_overlay(steps, *overlay);
    }
    Ok(entry)
}

/// The pages that are present and identical in both the image and the base image.
fn same_pages(engine: &Engine, image: &ImageHeader, file: &File) -> io::Result<PageSet> {
    let base = engine.base();
    let in_both = base.present().intersection(image.present());
    let mut same = PageSet::new();
    let mut buffer = vec![0; COMPARED_PAGES as usize * PAGE];
    for range in in_both.ranges() {
        let mut start = range.start;
        while start < range.end {
            let count = (range.end - start).min(COMPARED_PAGES);
            let bytes = &mut buffer[..count as usize * PAGE];
            let offset = image.offset_of(start).expect("the page is in the image");
            file.read_exact_at(bytes, offset)?;
            for (page, bytes) in (start..).zip(bytes.chunks_exact(PAGE)) {
                let at = base.offset_of(page).expect("the page is in the base image") as usize;
                if *bytes == engine.base_bytes()[at..at + PAGE] {
                    same.push(page);
                }
            }
            start += count;
        }
    }
    Ok(same)
}

async fn expect_resting(child: &mut Child) -> Result<(), SessionError> {
    match child.receive().await {
        Ok(Some(from_worker::Frame::Resting(_))) => Ok(()),
        _ => Err(SessionError::Entry(io::ErrorKind::UnexpectedEof.into())),
    }
}

/// Reads a file at its own offset, because other readers share the descriptor's position.
struct PositionedFile<'a> {
    file: &'a File,
    at: u64,
}

impl<'a> PositionedFile<'a> {
    fn new(file: &'a File) -> Self {
        Self { file, at: 0 }
    }
}

impl io::Read for PositionedFile<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}
