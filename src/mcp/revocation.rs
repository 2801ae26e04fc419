//! Ends the waits of an MCP request when its API key is revoked.
//!
//! The HTTP layer closes streamed responses, but it cannot tell a long poll from a write in a JSON-RPC message.

use axum::http::request::Parts;
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer};
use service::access::{Access, AuthenticatedCaller, Denied};

use super::error::error_data;

tokio::task_local! {
    static CURRENT: RequestCredential;
}

/// The credential of a request. There is none on stdio or without authentication.
#[derive(Clone)]
pub(super) struct RequestCredential(Option<(Access, AuthenticatedCaller)>);

impl RequestCredential {
    pub fn of(access: &Access, context: &RequestContext<RoleServer>) -> Self {
        let parts = context.extensions.get::<Parts>();
        let known = parts.and_then(|parts| parts.extensions.get::<AuthenticatedCaller>());
        let known = known.filter(|known| !known.is_anonymous());
        Self(known.map(|known| (access.clone(), known.clone())))
    }

    /// Serves the request, with this credential for [`unless_revoked`].
    pub async fn scope<T>(
        self,
        work: impl Future<Output = Result<T, ErrorData>>,
    ) -> Result<T, ErrorData> {
        // A message of a batch can start long after the batch was authenticated.
        if let Some((access, known)) = &self.0
            && access.is_revoked(known).await
        {
            return Err(error_data(&Denied::UnknownKey));
        }
        CURRENT.scope(self, work).await
    }
}

/// Awaits `wait`, but drops it when the current request's key is revoked.
pub(super) async fn unless_revoked<T>(wait: impl Future<Output = T>) -> Result<T, Denied> {
    let Ok(RequestCredential(Some((access, known)))) = CURRENT.try_with(RequestCredential::clone)
    else {
        return Ok(wait.await);
    };
    tokio::select! {
        biased;
        () = access.revoked(&known) => Err(Denied::UnknownKey),
        output = wait => Ok(output),
    }
}
