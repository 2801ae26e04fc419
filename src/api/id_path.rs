//! Extracts the path parameters of task and agent routes, whose ids may be abbreviated.

use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use common::audit::AuditNote;
use common::caller::Caller;
use serde::de::DeserializeOwned;
use service::Services;
use service::id_prefix::{self, IdKind};

use super::Problem;

/// Like [`Path`], but expands the first parameter to a full task or agent id.
pub struct IdPath<T>(pub T);

/// Path parameters that start with an id.
pub trait IdParameters: DeserializeOwned + Send {
    /// The id.
    fn id_mut(&mut self) -> &mut String;
}

impl IdParameters for String {
    fn id_mut(&mut self) -> &mut String {
        self
    }
}

impl IdParameters for (String, String) {
    fn id_mut(&mut self) -> &mut String {
        &mut self.0
    }
}

impl<T: IdParameters> FromRequestParts<Services> for IdPath<T> {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, state: &Services) -> Result<Self, Response> {
        let path = Path::<T>::from_request_parts(parts, state).await;
        let Path(mut parameters) = path.map_err(|rejection| rejection.into_response())?;
        let Ok(caller) = Caller::from_request_parts(parts, state).await;
        let kind = if parts.uri.path().starts_with("/api/agents/") {
            IdKind::Agent
        } else {
            IdKind::Task
        };
        let given = std::mem::take(parameters.id_mut());
        let id = id_prefix::expand(&state.cluster, &caller, kind, &given).await;
        let id = id.map_err(|error| Problem::from(error).into_response())?;
        AuditNote::update_current(|entry| match kind {
            IdKind::Task => entry.target.task = Some(id.clone()),
            IdKind::Agent => entry.target.agent = Some(id.clone()),
        });
        *parameters.id_mut() = id;
        Ok(Self(parameters))
    }
}

/// Expands a task id that is given in a query or a body.
pub async fn full_task_id(
    state: &Services,
    caller: &Caller,
    text: &str,
) -> Result<String, Problem> {
    Ok(id_prefix::expand(&state.cluster, caller, IdKind::Task, text).await?)
}
