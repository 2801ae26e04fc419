//! The worker's sandbox, which restricts access to the system before untrusted code runs.
//!
//! [`enter_zygote`] is called once, on the V8 thread of a warm zygote, before any untrusted code or image data is
//! loaded. Forks inherit everything that it sets except the parent-death signal, which `arch::park` rearms in each
//! fork. [`enter_run`] then disables `clone`, which only a run can do without.
//!
//! The rest of the worker can rely on these guarantees:
//!
//! 1. A layer that is reported as active applies to the V8 thread and all its later forks. The only other thread
//!    waits for the V8 thread to exit. It shares the seccomp filter (`TSYNC`), the limits and the descriptors, but
//!    not Landlock or the dropped capabilities. Untrusted code therefore runs only in forks and in processes that
//!    entered an image, which have no such thread.
//! 2. The process cannot undo any layer. The limits are hard limits; `no_new_privs`, Landlock and filters are
//!    irreversible; and the filter allows arming the parent-death signal but not clearing it.
//! 3. The filter kills the process by default. It returns an error number only for calls that libc or V8 makes
//!    routinely and can do without; see the table in `seccomp/allowlist.rs`.
//! 4. All state lives in the kernel. This module changes no statics, so a process image holds no sandbox state and
//!    entering one cannot weaken the sandbox.
//! 5. Descriptors 0, 1 and 2 are `/dev/null`, 3 to 6 are as in [`worker_protocol::fd`], and no others are open. At
//!    most [`rlimits::DESCRIPTORS_MAX`] can be open.
//! 6. The process stays dumpable and keeps the node's user id, because the node reads its memory.
//! 7. No thread is created and no environment variable is read. One helper process is forked and reaped before
//!    [`enter_zygote`] returns (see [`clone_ban`]). The earlier warm-up also forks and reaps one (`written_pages`).
//! 8. No layer needs a privilege, a user namespace or a writable file system.

mod clean_start;
mod clone_ban;
mod error;
mod landlock;
mod probe;
mod process;
mod rlimits;
mod seccomp;
mod sys;

pub use error::{Cause, Error};
pub use probe::probe;
pub use sys::Errno;

use worker_protocol::{LayerReport, Start, layer};

/// A sandbox layer: its protocol bit, its name and the function that applies it.
struct Layer {
    bit: u32,
    name: &'static str,
    enter: fn() -> Result<String, Cause>,
}

/// The layers in the order in which they are applied. An earlier layer may need calls that a later one forbids.
const LAYERS: [Layer; 7] = [
    Layer {
        bit: layer::CLEAN_START,
        name: "clean_start",
        enter: clean_start::enter,
    },
    Layer {
        bit: layer::RLIMITS,
        name: "rlimits",
        enter: rlimits::enter,
    },
    Layer {
        bit: layer::OOM_SCORE,
        name: "oom_score",
        enter: process::raise_oom_score,
    },
    Layer {
        bit: layer::PARENT_DEATH,
        name: "parent_death",
        enter: process::die_with_parent,
    },
    Layer {
        bit: layer::NO_NEW_PRIVS,
        name: "no_new_privs",
        enter: process::no_new_privs,
    },
    Layer {
        bit: layer::LANDLOCK,
        name: "landlock",
        enter: landlock::enter,
    },
    Layer {
        bit: layer::SECCOMP,
        name: "seccomp",
        enter: seccomp::enter,
    },
];

/// The outcome of applying each layer.
#[derive(Clone, Debug)]
pub struct Report(pub Vec<LayerReport>);

impl Report {
    /// Returns the bits of the active layers, in the form that [`enter_run`] takes.
    pub fn layers_active(&self) -> u32 {
        let active = |layer: &&Layer| self.0.iter().any(|it| it.active && it.name == layer.name);
        LAYERS
            .iter()
            .filter(active)
            .fold(0, |bits, layer| bits | layer.bit)
    }

    fn push(&mut self, name: &str, outcome: Result<String, Cause>) {
        let active = outcome.is_ok();
        let detail = outcome.unwrap_or_else(|cause| cause.to_string());
        self.0.push(LayerReport {
            name: name.to_owned(),
            active,
            detail,
        });
    }
}

/// Applies the layers that `start` requests. Called once in the zygote, on the V8 thread, after V8's warm-up.
///
/// With `layers_required`, the first unavailable layer is an error. Otherwise it is reported as inactive, with the
/// reason. The report has two extra entries that are never required: `thp_off` and, with `no_new_privs`,
/// `capabilities`. If no layer is requested, nothing is changed.
pub fn enter_zygote(start: &Start) -> Result<Report, Error> {
    let mut report = Report(Vec::with_capacity(LAYERS.len() + 2));
    let unknown = start.layers & !layer::ALL;
    if unknown != 0 {
        // A newer node requested layers that this build does not know.
        if start.layers_required {
            return Err(Error::UnknownLayers { bits: unknown });
        }
        report.push("unknown", Err(Cause::Unknown { bits: unknown }));
    }
    if start.layers & layer::ALL == 0 {
        return Ok(report);
    }
    report.push("thp_off", process::huge_pages_off());
    for layer in LAYERS.iter().filter(|it| start.layers & it.bit != 0) {
        if layer.bit == layer::NO_NEW_PRIVS {
            report.push("capabilities", process::drop_capabilities());
        }
        match (layer.enter)() {
            Err(cause) if start.layers_required => {
                return Err(Error::Layer {
                    layer: layer.name,
                    cause,
                });
            }
            outcome => report.push(layer.name, outcome),
        }
        if layer.bit == layer::PARENT_DEATH {
            // The node may have exited between starting this process and the arming of the signal.
            process::check_parent(start.node_pid)?;
        }
    }
    Ok(report)
}

/// Restricts a fork that runs one piece of untrusted code and exits: if seccomp is active, it can no longer create
/// processes. A session's processes must fork, so they keep the one `clone` that the filter allows. On error, the
/// caller must exit the process.
pub fn enter_run(layers: u32) -> Result<(), Errno> {
    if layers & layer::SECCOMP != 0 {
        clone_ban::enter()?;
    }
    // This process is never captured, so it may depend on the CPU model.
    crate::arch::allow_cpu_extensions();
    Ok(())
}

#[cfg(test)]
mod tests;
