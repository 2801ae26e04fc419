//! Finds clean-up code on the stack, for `js/run/origin.js`.

use core::ffi::{c_int, c_void};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::SCRIPT_PREFIX;
use crate::source::finally_blocks::{Region, Regions};

const FRAMES_EXAMINED_MAX: usize = 1000;
/// The script that examines the stack. Its frames are not part of what it asks about.
const OWN_SCRIPT: &str = "run/origin";
/// The mark with which the prelude calls a `.finally` callback.
const FINALLY_CALLBACK: f64 = -0.5;

thread_local! {
    /// The scripts that have been on an examined stack, by id.
    static SCRIPTS: RefCell<BTreeMap<usize, Regions>> = const { RefCell::new(BTreeMap::new()) };
    /// The number of `using` disposals on the stack.
    static DISPOSALS: Cell<u32> = const { Cell::new(0) };
}

unsafe extern "C" {
    /// The original `Runtime_DisposeDisposableStack`. `build.rs` has the linker provide it under this name.
    #[link_name = "__real__ZN2v88internal30Runtime_DisposeDisposableStackEiPmPNS0_7IsolateE"]
    fn real_dispose(count: c_int, arguments: *mut usize, isolate: *mut c_void) -> usize;

    /// `v8::StackFrame::GetSourcePosition`
    #[link_name = "_ZNK2v810StackFrame17GetSourcePositionEv"]
    fn source_position(frame: *const v8::StackFrame) -> c_int;
}

/// Wraps the function that V8 calls at the end of a block with `using`, and again after each disposal that it has
/// awaited. A disposal has no position in the source.
#[unsafe(export_name = "__wrap__ZN2v88internal30Runtime_DisposeDisposableStackEiPmPNS0_7IsolateE")]
#[unsafe(link_section = ".wrap.dispose")]
unsafe extern "C" fn dispose(count: c_int, arguments: *mut usize, isolate: *mut c_void) -> usize {
    DISPOSALS.set(DISPOSALS.get() + 1);
    // SAFETY: the caller's arguments are passed on unchanged.
    let value = unsafe { real_dispose(count, arguments, isolate) };
    DISPOSALS.set(DISPOSALS.get() - 1);
    value
}

/// `findCleanup(scheduler, isNewJob)`: returns whether clean-up has called the running function. If only that function
/// itself is in a `finally` block, returns a number that identifies it.
///
/// `scheduler` is such a number if the current job was scheduled from there, and otherwise `false`. The job is then
/// clean-up, unless it continues that function after an `await`, in which case the function's position decides.
///
/// Packages also use `finally` in their ordinary work, as `pg` does to flush each query. Their blocks count only in a
/// function that has been waiting since before the cancellation. `isNewJob` says that the current job is younger.
///
/// Such a block may start the next job of a queue, which then enters the same function again. So everything that it calls
/// or schedules gets the function's number, negated, and is clean-up only until that happens.
pub fn find_cleanup(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set_bool(DISPOSALS.get() > 0);
    if DISPOSALS.get() > 0 {
        return;
    }
    let Some(trace) = v8::StackTrace::current_stack_trace(scope, FRAMES_EXAMINED_MAX) else {
        return;
    };
    let mark = v8::Local::<v8::Number>::try_from(arguments.get(0)).ok();
    let mut mark = mark.map(|number| number.value());
    let is_new_job = arguments.get(1).is_true();
    let frames = frames_of(scope, trace);
    if mark == Some(FINALLY_CALLBACK) {
        // The function around a package's callback stands for the one with the `try`.
        let callback = frames.last().filter(|frame| frame.is_in_package);
        let Some(parent) = callback.and_then(|frame| frame.parent) else {
            return result.set_bool(true);
        };
        mark = Some(-(parent as f64));
    }
    let scheduler = mark.map(|mark| mark.abs() as u64);
    let mut is_scheduled = scheduler.is_some() && trace.get_frame_count() < FRAMES_EXAMINED_MAX;
    let mut found = None;
    for (index, frame) in frames.iter().enumerate() {
        let is_scheduler = scheduler == Some(frame.function);
        is_scheduled &= !is_scheduler;
        if !frame.region.is_finally {
            continue;
        }
        if frame.is_in_package {
            let is_resumed = index + 1 == frames.len() && frame.region.is_async;
            let mut callees = frames[..index].iter();
            if is_resumed
                && (is_scheduler || !is_new_job)
                && callees.all(|callee| callee.function != frame.function)
            {
                found = Some(-(frame.function as f64));
            }
        } else if frame.is_innermost {
            found = Some(frame.function as f64);
        } else {
            return result.set_bool(true);
        }
    }
    match mark.filter(|_| is_scheduled) {
        Some(mark) if mark > 0.0 => result.set_bool(true),
        inherited => match inherited.or(found) {
            Some(mark) => result.set_double(mark),
            None => result.set_bool(false),
        },
    }
}

struct Frame {
    /// Identifies the function among those of all scripts.
    function: u64,
    /// Identifies the function around it, unless that is the top level.
    parent: Option<u64>,
    region: Region,
    is_innermost: bool,
    is_in_package: bool,
}

/// The frames, innermost first, except those of built-in modules, whose `finally` blocks may run any callback.
fn frames_of(scope: &v8::PinScope<'_, '_>, trace: v8::Local<'_, v8::StackTrace>) -> Vec<Frame> {
    let mut frames = Vec::new();
    let mut is_innermost = true;
    for frame in (0..trace.get_frame_count()).filter_map(|index| trace.get_frame(scope, index)) {
        let name = frame.get_script_name(scope);
        let name = name.map_or_else(String::new, |name| name.to_rust_string_lossy(scope));
        if let Some(builtin) = name.strip_prefix(SCRIPT_PREFIX) {
            is_innermost &= builtin == OWN_SCRIPT;
            continue;
        }
        let region = region_of(scope, frame);
        let path = name.strip_prefix("file://").unwrap_or(&name);
        let identify = |function: u32| ((frame.get_script_id() as u64) << 24) | u64::from(function);
        frames.push(Frame {
            function: identify(region.function),
            parent: (region.parent != 0).then(|| identify(region.parent)),
            region,
            is_innermost: std::mem::take(&mut is_innermost),
            is_in_package: path.starts_with("/packages/") || path.contains("/node_modules/"),
        });
    }
    frames
}

fn region_of(scope: &v8::PinScope<'_, '_>, frame: v8::Local<'_, v8::StackFrame>) -> Region {
    if frame.is_wasm() {
        return Region::default();
    }
    let read = || {
        let source = frame.get_script_source(scope);
        source.map_or_else(Regions::default, |source| {
            Regions::read(&source.to_rust_string_lossy(scope))
        })
    };
    // SAFETY: the frame is a live handle.
    let position = unsafe { source_position(&raw const *frame) };
    SCRIPTS.with_borrow_mut(|scripts| {
        let regions = scripts.entry(frame.get_script_id()).or_insert_with(read);
        usize::try_from(position).map_or_else(|_| Region::default(), |at| regions.at(at))
    })
}
