//! Tests of the bounds on loading an image.

/// An entry plan that reaches outside the worker's own memory terminates the process, whatever the step.
#[tokio::test(flavor = "multi_thread")]
async fn rule_17_entry_touches_nothing_outside() {
    use worker_protocol::layout::{PAGE, REGION_END, REGION_START};
    use worker_protocol::{Start, Step, StepKind, layer};

    let engine = super::engine();
    let worker = super::broken_program().unwrap_or(embedded_engine::built().program);
    let executable = crate::engine::program::Program::load(worker).expect("copy the worker");
    let program = executable.path();
    let image = engine.image_file().expect("open the image");
    let page = PAGE as u64;
    let (first, end) = (REGION_START as u64, REGION_END as u64);
    let text = 0x160_0000;
    let variables = engine.bounds().segments[0].clone();
    for (kind, start, bytes) in [
        (StepKind::Map, 0x1_0000, page),
        (StepKind::Unmap, text, page),
        (StepKind::Read, text, page),
        (StepKind::MapFile, text, page),
        (StepKind::Receive, text, page),
        (StepKind::Protect, variables.start - page, page),
        (
            StepKind::Map,
            variables.start,
            variables.end - variables.start + page,
        ),
        (StepKind::Map, first - page, page),
        (StepKind::Map, first - page, 2 * page),
        (StepKind::Map, end, page),
        (StepKind::Unmap, end - page, 2 * page),
        (StepKind::Drop, 0x7000_0000_0000, page),
        (StepKind::Map, first, u64::MAX - page + 1),
        (StepKind::Map, first + 1, page),
        (StepKind::Map, first, page + 1),
        (StepKind::Read, first, page),
    ] {
        let start_frame = Start {
            node_pid: std::process::id(),
            layers: layer::ALL,
            enter: true,
            constants_used: engine.facts().constants_used.to_vec(),
            ..Start::default()
        };
        let (program, image) = (
            program.clone(),
            image.try_clone().expect("duplicate the descriptor"),
        );
        let step = Step {
            kind,
            start,
            bytes,
            // For steps that read, an offset far past the end of the image.
            value: 1 << 40,
        };
        let entered = tokio::task::spawn_blocking(move || {
            let started =
                process_image::worker_process::WorkerProcess::start(&program, start_frame);
            let (mut process, _) = started.expect("the program starts");
            let resume = Step {
                kind: StepKind::Resume,
                start: 0,
                bytes: 0,
                value: 0,
            };
            process.load_image(&image, vec![step, resume]).is_ok()
        });
        let entered = entered.await.expect("the task should not panic");
        assert!(!entered, "{kind:?} {start:#x} {bytes:#x}");
    }
}
