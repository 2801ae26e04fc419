//! The query parameter `session_id`, which the routes of an existing session accept.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use percent_encoding::percent_decode_str;

use super::{Problem, input};

/// Returns the encoded session name in `path`, if that route accepts `session_id`.
pub fn session_in(path: &str) -> Option<&str> {
    let rest = path.strip_prefix("/api/sessions/")?;
    match rest.split_once('/') {
        // These routes address a name, whose session need not exist.
        Some((_, "import" | "reflog")) => None,
        Some((name, _)) => Some(name),
        None => Some(rest),
    }
}

/// Moves the parameter from the query to the [`Caller`]. The session service checks it at each lookup of the name.
pub async fn apply(mut request: Request, next: Next) -> Response {
    if let Err(problem) = move_to_caller(&mut request) {
        return problem.into_response();
    }
    next.run(request).await
}

fn move_to_caller(request: &mut Request) -> Result<(), Problem> {
    let Some(name) = session_in(request.uri().path()) else {
        return Ok(());
    };
    let name = percent_decode_str(name).decode_utf8_lossy().into_owned();
    let Some(id) = input::take_parameter(request, "session_id")? else {
        return Ok(());
    };
    sessions::check_id("session_id", &id)?;
    let extensions = request.extensions_mut();
    let caller = extensions
        .remove::<Caller>()
        .expect("authentication comes first");
    extensions.insert(caller.expecting_session(name, id));
    Ok(())
}
