//! Finds the pages of a base image that every run touches.
//!
//! The kernel only reveals reads of file-backed pages, and it maps in 16 pages per fault unless each page is a separate
//! mapping. To keep the mappings from merging, the image is written to a file twice and pages alternate between copies.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use worker_protocol::{Limits, Run, Start, Step, StepKind, from_worker, to_worker};

use crate::entry_plan::{InitialMemory, plan};
use crate::layout::PAGE;
use crate::worker_process::WorkerProcess;
use crate::{Extents, ImageHeader, PageSet, ProcessMemory, base, program};

/// A short script that exercises the operations most code uses.
const TYPICAL: &str = "const list = [1, 2].map(it => it * 2); console.log(list); await 0;
    ({ list, text: `${JSON.stringify(list)}`.toUpperCase() })";

/// Returns the mappable pages that typical code reads or writes. `scratch` must be an empty file.
///
/// # Errors
/// Fails if the worker cannot be started or read, or the image is not valid for this worker.
pub fn pages(worker: &Path, image: &[u8], mut scratch: File) -> io::Result<PageSet> {
    let variables = program::variables(&std::fs::read(worker)?);
    let bounds = base::bounds(variables.ok_or(io::ErrorKind::InvalidData)?);
    let header = ImageHeader::read(&mut &*image, &bounds, u64::MAX).map_err(io::Error::other)?;
    let laid_out = Extents::BASE_IMAGE.lay_out(header.clone(), &PageSet::new());
    let mapped = laid_out.mapped().intersection(header.present());
    scratch.write_all(&image.repeat(2))?;
    let mut steps = plan(&header, InitialMemory::Program);
    let resume = steps.pop();
    steps.extend(mapped.pages().map(|page| Step {
        kind: StepKind::MapFile,
        start: page * PAGE as u64,
        bytes: PAGE as u64,
        value: header.offset_of(page).expect("the page is in the image")
            + page % 2 * image.len() as u64,
    }));
    steps.extend(resume);
    let start = Start {
        node_pid: std::process::id(),
        enter: true,
        ..Start::default()
    };
    let (mut zygote, _) = WorkerProcess::start(worker, start)?;
    zygote.load_image(&scratch, steps)?;
    let mut process = zygote.fork_line(&PageSet::new())?;
    process.send(typical())?;
    while !matches!(process.receive()?, from_worker::Frame::Done(_)) {}
    ProcessMemory::open(process.pid())?.present_among(&mapped)
}

fn typical() -> to_worker::Frame {
    to_worker::Frame::Run(Run {
        seed: vec![0; 32],
        code: TYPICAL.to_owned(),
        limits: Some(Limits {
            heap_bytes: 256 << 20,
            array_buffer_bytes: 64 << 20,
            stack_bytes: 1 << 20,
            result_bytes: 1 << 20,
            ..Limits::default()
        }),
        keep_garbage: true,
        ..Run::default()
    })
}
