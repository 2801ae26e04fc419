//! Decides which side effects a cancelled program may have, and reports the refused ones.

use common::old_engine::EngineCapability;
use egress::{Failure, FailureCode};
use serde::{Deserialize, Serialize};
use worker_protocol::Origin;

/// Maximum number of calls that the warning names.
const CALLS_NAMED_MAX: usize = 20;

const RULE: &str = "only `finally`, `using` and `with` can have side effects; move clean-up there";

/// What a step stores about the program's cancellation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CancellationGuard {
    /// The first calls that were refused, without duplicates.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    refused: Vec<String>,
    /// Whether further calls were refused.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_more: bool,
    /// Whether the engine is too old to tell clean-up from other code.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_engine_older: bool,
}

impl CancellationGuard {
    /// Judges a side effect of the cancelled program. Returns its failure unless it is clean-up.
    pub fn refusal(&mut self, call: &str, origin: Origin) -> Option<Failure> {
        if origin == Origin::Cleanup {
            return None;
        }
        self.is_engine_older = origin == Origin::Unknown;
        if !self.refused.iter().any(|known| known == call) {
            if self.refused.len() < CALLS_NAMED_MAX {
                self.refused.push(call.to_owned());
            } else {
                self.has_more = true;
            }
        }
        let message = format!("refused, because the task is cancelled: {}", self.rule());
        Some(Failure::new(FailureCode::TaskCancelled, message))
    }

    /// The warning for the program's report.
    pub fn warning(&self) -> Option<String> {
        (!self.refused.is_empty()).then(|| {
            let more = if self.has_more { ", and more" } else { "" };
            let link = if self.is_engine_older {
                ", because"
            } else {
                ". In a cancelled task,"
            };
            format!(
                "these calls came after the cancellation and were not sent: {}{more}{link} {}",
                self.refused.join(", "),
                self.rule()
            )
        })
    }

    fn rule(&self) -> &'static str {
        if self.is_engine_older {
            EngineCapability::CancellationCleanup.missing()
        } else {
            RULE
        }
    }
}
