//! What the client of the current request was shown, so that a reply advises only what that client can do.
//!
//! Errors become replies in many places, through `From`. The view is therefore a task-local value, like the audit note.

use std::sync::Arc;

use common::config::McpReplies;
use common::hint::{Hint, Reader, by_words};
use runs::run::StoredReply;

use super::shared::Shared;

tokio::task_local! {
    static CURRENT: ClientView;
}

/// The tools that a client is offered, and the form of its replies.
pub(super) struct ClientView {
    pub shared: Arc<Shared>,
    pub form: McpReplies,
}

impl ClientView {
    /// Applies this view to the replies that `work` renders.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }
}

/// Whether the client can call a tool. Outside a request, every tool counts as offered.
pub(super) fn offers(tool: &str) -> bool {
    CURRENT
        .try_with(|view| view.shared.tools.get(tool).is_some())
        .unwrap_or(true)
}

/// Whether the client gets text without structured content.
pub(super) fn reads_only_text() -> bool {
    CURRENT
        .try_with(|view| view.form == McpReplies::Text)
        .unwrap_or(false)
}

/// The tools among `candidates` that the client can call, as in "a or b".
pub(super) fn any_offered(candidates: &[&str]) -> Option<String> {
    let offered: Vec<_> = candidates
        .iter()
        .copied()
        .filter(|tool| offers(tool))
        .collect();
    (!offered.is_empty()).then(|| offered.join(" or "))
}

/// Words a hint for a model, without the remedies that need a tool that the client lacks.
pub(super) fn usable_hint(hint: &Hint) -> Option<String> {
    Some(Reader::Model.hint_with_tools(hint, &offers)).filter(|words| !words.is_empty())
}

/// Rewrites the hint and the warnings of a run for the client.
pub(super) fn adapt_advice(reply: &mut StoredReply) {
    for warning in &mut reply.warnings {
        *warning = Reader::Model.text(warning);
    }
    if let Some(error) = &mut reply.error {
        let hint = error.hint.as_ref().and_then(usable_hint);
        // The code has seen the message, so it must not change.
        let hint = hint.or_else(|| {
            let tool = by_words::recommended_tool(&error.message).filter(|tool| !offers(tool))?;
            Some(format!(
                "{tool} is not among your tools, but an operator can add it (--mcp-tools)"
            ))
        });
        error.hint = hint.map(Into::into);
    }
}

#[cfg(test)]
mod tests {
    use common::hint::HintName;

    use super::*;

    #[test]
    fn each_clause_of_a_hint_declares_the_tool_that_it_names() {
        let all_tools = crate::mcp::tool_names();
        for &name in HintName::ALL {
            let is_offered = |tool: &str| {
                assert!(all_tools.iter().any(|known| known == tool), "{tool}");
                false
            };
            let words = Reader::Model.hint_with_tools(&name.into(), &is_offered);
            for tool in &all_tools {
                assert!(!words.contains(tool.as_str()), "{tool}: {words}");
            }
        }
    }
}
