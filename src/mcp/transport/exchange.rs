//! What a transport and the handler exchange beside the message that the SDK carries.

use std::mem;
use std::sync::Arc;

use axum::http::request::Parts;
use common::byte_budget::{ByteBudget, Hold, OverBudget};
use common::caller::Owner;
use rmcp::RoleServer;
use rmcp::model::JsonObject;
use rmcp::service::RequestContext;

use super::intake::Message;
use super::reply_parts::ReplyParts;
use crate::mcp::raw_json;

/// An extension of every request, which lasts until its handler returns.
#[derive(Clone)]
pub(in crate::mcp) struct Exchange {
    arguments: Vec<(String, String)>,
    /// Takes the large values of the reply.
    pub reply_parts: ReplyParts,
    /// The message's own bytes in the budget.
    pub request_bytes: Hold,
    pub(super) extra_bytes: Hold,
    /// Counts the request among those of its connection.
    pub(super) _ticket: Option<Arc<()>>,
}

impl Exchange {
    /// Takes the large arguments of a message. Waits until the owner has read enough of its replies, and for room for
    /// the message's tree and `overhead_bytes`.
    pub(super) async fn open(
        (budget, owner): (&ByteBudget, &Owner),
        message: &mut Message,
        request_bytes: Hold,
        overhead_bytes: usize,
        reply_parts: &ReplyParts,
    ) -> Result<Self, OverBudget> {
        budget.admit(owner).await?;
        let extra_bytes = budget
            .hold(owner, message.tree_bytes + overhead_bytes)
            .await?;
        Ok(Self {
            extra_bytes,
            arguments: mem::take(&mut message.arguments),
            reply_parts: reply_parts.clone(),
            request_bytes,
            _ticket: None,
        })
    }

    /// The exchange of a request. On `/mcp`, the SDK passes on only the extensions of the HTTP request.
    pub fn of(context: &RequestContext<RoleServer>) -> &Self {
        let extensions = &context.extensions;
        let of_http = || extensions.get::<Parts>()?.extensions.get();
        let exchange = extensions.get().or_else(of_http);
        exchange.expect("every transport attaches an exchange")
    }

    /// Puts the large arguments back among the others, as [raw JSON](raw_json).
    pub fn restore_arguments(context: &mut RequestContext<RoleServer>, all: &mut JsonObject) {
        let extensions = &mut context.extensions;
        let exchange = if extensions.get::<Self>().is_some() {
            extensions.get_mut::<Self>()
        } else {
            let parts = extensions.get_mut::<Parts>();
            parts.and_then(|parts| parts.extensions.get_mut::<Self>())
        };
        let large = exchange.map(|exchange| mem::take(&mut exchange.arguments));
        for (name, json) in large.unwrap_or_default() {
            all.insert(name, raw_json::wrap(json));
        }
    }
}
