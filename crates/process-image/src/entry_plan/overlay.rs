//! Extends a plan so that it applies an overlay after it has loaded its image.

use worker_protocol::{Step, StepKind};

use super::{PAGE_BYTES, Plan, bytes};
use crate::fold::Overlay;
use crate::image::ImageHeader;
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// A shorter range of a mapped file is cleared by writing zeros, because each further mapping slows down every fork.
const REPLACED_PAGES_MIN: u64 = 32;

/// The steps that load an image and an overlay, and the backing of the resulting process.
pub struct OverlayPlan {
    /// The encoded steps, with the contents of their pages.
    pub encoded: Vec<u8>,
    /// The pages that remain mapped from the image's file.
    pub mapped: PageSet,
    /// The pages that the steps write after loading the image.
    pub written: PageSet,
}

impl OverlayPlan {
    /// Continues `steps`, which is the [plan](super::plan) for `image`.
    pub fn new(mut steps: Vec<Step>, image: &ImageHeader, overlay: &Overlay) -> Self {
        let resume = steps.pop();
        let table = overlay.header.table();
        let addressable = table.page_set();
        let dropped = image
            .present()
            .difference(overlay.header.present())
            .intersection(&addressable);
        // Dropping a mapped page would bring back the file's contents.
        let stale = dropped.intersection(image.mapped());
        let mut replaced = PageSet::new();
        for range in stale.ranges() {
            if range.end - range.start >= REPLACED_PAGES_MIN {
                replaced.push_range(range.clone());
            }
        }
        let written = overlay.changed.union(&stale.difference(&replaced));

        let mut plan = Plan {
            steps,
            ..Plan::default()
        };
        plan.mappings(image.table().mappings(), table.mappings(), &written);
        for range in dropped.difference(&stale).ranges() {
            plan.step(StepKind::Drop, bytes(range), 0);
        }
        for mapping in table.mappings() {
            let mut pages = PageSet::new();
            pages.push_range(mapping.start / PAGE_BYTES..mapping.end / PAGE_BYTES);
            for range in pages.intersection(&replaced).ranges() {
                plan.step(StepKind::Map, bytes(range), mapping.protection.bits());
            }
        }
        for range in written.ranges() {
            plan.step(StepKind::Receive, bytes(range), 0);
        }
        plan.steps.append(&mut plan.protect);
        plan.steps.extend(resume);
        Self {
            encoded: encode(&plan.steps, overlay),
            mapped: image
                .mapped()
                .intersection(&addressable)
                .difference(&replaced),
            written,
        }
    }
}

fn encode(steps: &[Step], overlay: &Overlay) -> Vec<u8> {
    let mut contents = overlay
        .changed
        .pages()
        .zip(overlay.bytes.chunks_exact(PAGE))
        .peekable();
    let mut encoded = Vec::new();
    for step in steps {
        encoded.extend_from_slice(&step.encode());
        if step.kind != StepKind::Receive {
            continue;
        }
        for page in step.start / PAGE_BYTES..(step.start + step.bytes) / PAGE_BYTES {
            match contents.next_if(|(changed, _)| *changed == page) {
                Some((_, bytes)) => encoded.extend_from_slice(bytes),
                None => encoded.extend_from_slice(&[0; PAGE]),
            }
        }
    }
    encoded
}
