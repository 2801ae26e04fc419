//! Handles `subscriptions/listen` with task ids by sending `notifications/tasks` on every change (SEP-2663).
//!
//! The SDK's filter type has no task ids, so the transport rewrites these requests to arrive as custom requests; see
//! `transport/subscription.rs`.

use common::caller::Caller;
use common::config::McpReplies;
use rmcp::model::{
    ClientCapabilities, CustomNotification, CustomRequest, CustomResult, NotificationMetaObject,
    ServerNotification, TaskStatusNotification, TaskStatusNotificationParams,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer};
use serde::Deserialize;
use serde_json::json;
use service::Services;
use tasks::{TaskId, TaskWatcher};

use super::error::error_data;
use super::handler::client_supports_tasks;
use super::reply_room::ReplyRoom;
use super::tasks::detailed;
use super::transport::UNREAD_FILTER;

/// Maximum number of tasks per subscription.
const TASKS_MAX: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Filter {
    task_ids: Vec<String>,
}

/// Sends the current state of each task and then every change, until all the tasks have finished.
pub(super) async fn listen(
    services: &Services,
    caller: &Caller,
    request: &CustomRequest,
    context: &RequestContext<RoleServer>,
    form: McpReplies,
) -> Result<CustomResult, ErrorData> {
    let filter = request.params.as_ref().and_then(|it| it.get(UNREAD_FILTER));
    let Some(Filter { task_ids }) = filter.and_then(|filter| Filter::deserialize(filter).ok())
    else {
        let message = "`notifications` must be an object whose `taskIds` is an array of task ids";
        return Err(ErrorData::invalid_params(message, None));
    };
    if !client_supports_tasks(context) {
        let needed = ClientCapabilities::builder().enable_tasks().build();
        return Err(ErrorData::missing_required_client_capability(needed));
    }
    if task_ids.len() > TASKS_MAX {
        let message = format!("a subscription can follow at most {TASKS_MAX} tasks");
        return Err(ErrorData::invalid_params(message, None));
    }
    let ids = task_ids.iter().filter_map(|id| id.parse().ok()).collect();
    let changes = services.tasks.follow(caller, ids).await;
    let changes = changes.map_err(|error| error_data(&error))?;
    let subscription = Subscription { context, form };
    tokio::select! {
        sent = subscription.send_updates(services, caller, changes) => sent,
        // The client disconnected or cancelled the subscription.
        () = context.ct.cancelled() => Err(ErrorData::internal_error("the client closed the subscription", None)),
    }
}

/// The notification stream of one `subscriptions/listen` request.
struct Subscription<'a> {
    context: &'a RequestContext<RoleServer>,
    form: McpReplies,
}

impl Subscription<'_> {
    async fn send_updates(
        &self,
        services: &Services,
        caller: &Caller,
        mut changes: TaskWatcher,
    ) -> Result<CustomResult, ErrorData> {
        let ids: Vec<&str> = changes.open().map(TaskId::as_str).collect();
        let accepted = match ids.is_empty() {
            true => json!({}),
            false => json!({ "taskIds": ids }),
        };
        let meta = json!({ "io.modelcontextprotocol/subscriptionId": self.context.id });
        let params = json!({ "_meta": meta, "notifications": accepted });
        let method = "notifications/subscriptions/acknowledged";
        self.send(CustomNotification::new(method, Some(params)).into())
            .await?;
        while let Some(task) = changes.next().await.map_err(|error| error_data(&error))? {
            let mut meta = NotificationMetaObject::new();
            meta.set_subscription_id(self.context.id.clone());
            let mut task = detailed(services, caller, &task, self.form);
            let room = ReplyRoom::new(&services.in_flight, &caller.owner, self.context);
            room.send_task(&mut task)
                .map_err(|over| error_data(&over))?;
            let params = TaskStatusNotificationParams::new(task).with_meta(meta);
            self.send(TaskStatusNotification::new(params).into())
                .await?;
        }
        // A `complete` result signals that no more notifications will follow.
        Ok(CustomResult::new(
            json!({ "resultType": "complete", "_meta": meta }),
        ))
    }

    async fn send(&self, notification: ServerNotification) -> Result<(), ErrorData> {
        let sent = self.context.peer.send_notification(notification).await;
        sent.map_err(|error| ErrorData::internal_error(error.to_string(), None))
    }
}
