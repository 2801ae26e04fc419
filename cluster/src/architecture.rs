//! CPU architectures. A node runs only the engines of its own architecture.

use std::fmt;

use crate::proto::{EngineRecord, NodeRecord};

/// The architecture of a node or an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Architecture {
    /// Also called amd64.
    X86_64,
    /// Also called arm64.
    Aarch64,
}

impl Architecture {
    /// Derives the architecture from a CPU baseline such as `x86-64-v3` or `armv8-a`, which every release has recorded.
    pub fn of_baseline(cpu_baseline: &str) -> Self {
        match cpu_baseline.starts_with("armv") {
            true => Self::Aarch64,
            false => Self::X86_64,
        }
    }
}

impl fmt::Display for Architecture {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::X86_64 => "x86_64",
            Self::Aarch64 => "aarch64",
        })
    }
}

impl NodeRecord {
    /// The node's architecture, or `None` until it has reported one.
    pub fn architecture(&self) -> Option<Architecture> {
        (!self.cpu_baseline.is_empty()).then(|| Architecture::of_baseline(&self.cpu_baseline))
    }
}

impl EngineRecord {
    /// The engine's architecture.
    pub fn architecture(&self) -> Architecture {
        Architecture::of_baseline(&self.cpu_baseline)
    }
}
