//! Works around the SDK dropping task ids from `subscriptions/listen` requests.

use axum::body::Bytes;
use serde_json::Value;

use super::intake::check_size;

/// The parameter in which the handler finds a subscription filter that has task ids.
pub const UNREAD_FILTER: &str = "unreadNotifications";

/// Preserves the `taskIds` of a `subscriptions/listen` request by renaming its filter.
///
/// The SDK (up to at least 3.15) parses the filter into a type without task ids and silently drops them. With the
/// filter renamed, the SDK cannot parse the request and passes it to the handler unchanged, as a custom request.
pub(in crate::mcp) fn keep_task_ids(body: Bytes) -> Bytes {
    if check_size(&body).is_err() {
        // The node refuses it.
        return body;
    }
    let Ok(mut message) = serde_json::from_slice::<Value>(&body) else {
        return body;
    };
    let Some(Value::Object(params)) = message.get_mut("params") else {
        return body;
    };
    let names_tasks = |filter: &mut Value| filter.get("taskIds").is_some();
    if !params.get_mut("notifications").is_some_and(names_tasks) {
        return body;
    }
    let filter = params.remove("notifications").unwrap_or_default();
    params.insert(UNREAD_FILTER.to_owned(), filter);
    message.to_string().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renames_only_filters_with_task_ids() {
        for same in [
            r#"{"#,
            r#"{"id":1}"#,
            r#"{"id":1,"params":7}"#,
            r#"{"id":1,"params":{"notifications":{"toolsListChanged":true}}}"#,
        ] {
            assert_eq!(keep_task_ids(same.into()), same);
        }
        let tasks = r#"{"id":1,"params":{"notifications":{"taskIds":["a"]}}}"#;
        assert_eq!(
            keep_task_ids(tasks.into()),
            tasks.replace("notifications", UNREAD_FILTER)
        );
    }
}
