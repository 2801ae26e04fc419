//! Finds the pages of a template that every run needs, by running small scripts in forks that are then discarded.
//!
//! The build does this for the base image, but a template's garbage collections have moved those objects.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use base::erased::spawn_blocking;
use process_image::entry_plan::{InitialMemory, plan};
use process_image::fold::FoldedState;
use process_image::layout::PAGE;
use process_image::{PageSet, Protection};
use rustix::process::Pid;
use tokio_util::sync::CancellationToken;
use worker_protocol::{Step, StepKind};

use crate::fork_pool::ForkPool;
use crate::process::guard::Guard;
use crate::process::parked::ParkedProcess;
use crate::run::{self, ChannelOutcome, Collection};
use crate::run_monitor::RunMonitor;
use crate::{Language, NullHost, Outcome, RunRequest};

const SMALLEST_SCRIPT: &str = "1 + 2";
const TYPICAL_SCRIPT: &str = "{ const list = [1, 2].map(it => it * 2); console.log(list); await 0; ({ list, text: JSON.stringify(list) }) }";
const TYPICAL_PYTHON: &str =
    "items = [n * 2 for n in (1, 2)]\nprint(items)\n{'items': items, 'text': f'{items}'}";
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of pages that get a mapping each, which is well below the kernel's limit on mappings.
const CANDIDATES_MAX: usize = 16_384;

/// Bits of a page map entry.
const PRESENT: u64 = 1 << 63;
const FILE_BACKED: u64 = 1 << 61;
const EXCLUSIVE: u64 = 1 << 56;

/// The pages that a run uses.
#[derive(Default)]
pub struct WorkingSet {
    /// The mapped pages that it reads or writes.
    pub touched: PageSet,
    /// All pages that it writes.
    pub written: PageSet,
}

struct Sampler<'a> {
    engine_pool: &'a Arc<ForkPool>,
    state: &'a FoldedState,
    typical: &'a RunRequest,
}

impl WorkingSet {
    pub async fn measure(
        engine_pool: &Arc<ForkPool>,
        state: &FoldedState,
        typical: &RunRequest,
    ) -> io::Result<Self> {
        let sampler = Sampler {
            engine_pool,
            state,
            typical,
        };
        let typical_code = if typical.language == Language::Python {
            TYPICAL_PYTHON
        } else {
            TYPICAL_SCRIPT
        };
        let written = sampler
            .sample(SMALLEST_SCRIPT, &PageSet::new())
            .await?
            .written;
        // A fault also maps the neighbouring pages of the same mapping. To see which ones the run needs, every other
        // candidate is made anonymous, which leaves each of the rest in a mapping of its own.
        let candidates = sampler.sample(typical_code, &PageSet::new()).await?.touched;
        let half = |parity| -> PageSet {
            let pages = candidates.pages().take(CANDIDATES_MAX);
            pages.filter(|page| page % 2 == parity).collect()
        };
        let (even, odd) = (half(0), half(1));
        let mut touched = written.clone();
        for (observed, anonymous) in [(&even, &odd), (&odd, &even)] {
            let sample = sampler.sample(typical_code, anonymous).await?;
            touched = touched.union(&sample.touched.intersection(observed));
        }
        Ok(Self { touched, written })
    }
}

impl Sampler<'_> {
    /// Runs `code` in a new process that maps the state, except for the `anonymous` pages.
    async fn sample(&self, code: &str, anonymous: &PageSet) -> io::Result<WorkingSet> {
        let header = &self.state.header;
        let mut steps = plan(header, InitialMemory::Program);
        let resume = steps.pop();
        let mapped_code = header.mapped_code();
        for page in anonymous.pages() {
            let step = |kind, value| Step {
                kind,
                start: page * PAGE as u64,
                bytes: PAGE as u64,
                value,
            };
            let protection = if mapped_code.contains(page) {
                Protection::CODE
            } else {
                Protection::READ_WRITE
            };
            steps.push(step(StepKind::Map, protection.bits()));
            steps.extend(
                header
                    .offset_of(page)
                    .map(|offset| step(StepKind::Read, offset)),
            );
        }
        steps.extend(resume);
        let parent = super::load(self.engine_pool, &self.state.file, &steps).await;
        let parent = parent.map_err(io::Error::other)?;
        let sample =
            tokio::time::timeout(SAMPLE_TIMEOUT, Box::pin(self.run(parent.get(), code))).await;
        self.engine_pool.watch_retired_group(parent.process().pid());
        sample?
    }

    async fn run(&self, parent: &ParkedProcess, code: &str) -> io::Result<WorkingSet> {
        let header = &self.state.header;
        // Without any page to prefault, the fork would prefault those of the base image.
        let one_page = header.present().pages().take(1).collect();
        let fork = parent.fork_parkable(&one_page)?.ready().await?;
        let mut fork = Guard::new(fork, Arc::clone(self.engine_pool));
        let pid = fork.process().pid();
        let frame = run::frame(RunRequest {
            code: code.to_owned(),
            ..self.typical.clone()
        });
        let mut monitor = RunMonitor::stateless(fork.process());
        let outcome = run::drive(
            &mut fork.get_mut().child,
            &frame,
            &self.typical.limits,
            &mut monitor,
            &mut Collection::default(),
            &NullHost,
            &CancellationToken::new(),
        )
        .await;
        if !matches!(outcome, ChannelOutcome::Outcome(Outcome::Done(_))) {
            return Err(io::Error::other("the sample run did not finish"));
        }
        let (pages, mapped) = (header.in_file(), header.mapped().clone());
        spawn_blocking(move || read_page_map(pid, &pages, &mapped)).await?
    }
}

fn read_page_map(pid: Pid, pages: &PageSet, mapped: &PageSet) -> io::Result<WorkingSet> {
    let page_map = File::open(format!("/proc/{}/pagemap", pid.as_raw_nonzero()))?;
    let (mut found, mut entries) = (WorkingSet::default(), Vec::new());
    for range in pages.ranges() {
        entries.resize((range.end - range.start) as usize, [0; 8]);
        page_map.read_exact_at(entries.as_flattened_mut(), range.start * 8)?;
        for (page, entry) in range.clone().zip(&entries) {
            let entry = u64::from_ne_bytes(*entry);
            if entry & PRESENT != 0 && mapped.contains(page) {
                found.touched.push(page);
            }
            if entry & (PRESENT | EXCLUSIVE | FILE_BACKED) == PRESENT | EXCLUSIVE {
                found.written.push(page);
            }
        }
    }
    Ok(found)
}
