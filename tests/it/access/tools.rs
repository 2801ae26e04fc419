//! The access table of the MCP tools.

use serde_json::{Value, json};

use super::AuthNode;
use super::table::{
    AccessOutcome, Audience, CallerKind, ResourceKind, TestCallers, assert_table_complete,
};

/// A tool, who may use it, the kind of resource it addresses, and its arguments, where `IT` stands for the resource.
type Row = (&'static str, Audience, ResourceKind, Value);

fn table() -> Vec<Row> {
    use Audience::{ItsReaders, ItsUsers, Readers, Users};
    use ResourceKind::{Execution, LaterTask, Nothing, Session, Tag, Task};
    let code = || json!({"code": "1"});
    let execution = || json!({"execution_id": "IT"});
    let session = || json!({"session": "IT"});
    let name = || json!({"name": "IT"});
    let task = || json!({"task_id": "IT"});
    vec![
        ("run_js", Users, Nothing, code()),
        ("execution_start", Users, Nothing, code()),
        ("execution_get", ItsReaders, Execution, execution()),
        ("execution_output", ItsReaders, Execution, execution()),
        ("execution_list", Readers, Nothing, json!({})),
        ("execution_cancel", ItsUsers, Execution, execution()),
        ("session_list", Readers, Nothing, json!({})),
        ("session_info", ItsReaders, Session, session()),
        ("session_log", ItsReaders, Session, session()),
        ("session_diff", ItsReaders, Session, session()),
        (
            "session_fork",
            ItsUsers,
            Session,
            json!({"session": "IT", "name": "forked"}),
        ),
        (
            "session_reset",
            ItsUsers,
            Session,
            json!({"session": "IT", "commit": 0}),
        ),
        (
            "session_rename",
            ItsUsers,
            Session,
            json!({"session": "IT", "name": "renamed"}),
        ),
        ("session_delete", ItsUsers, Session, session()),
        (
            "template_create",
            ItsUsers,
            Session,
            json!({"session": "IT", "name": "saved"}),
        ),
        ("task_create", Users, Nothing, code()),
        ("task_get", ItsReaders, Task, task()),
        ("task_list", Readers, Nothing, json!({})),
        (
            "task_signal",
            ItsUsers,
            ResourceKind::Program,
            json!({"task_id": "IT", "name": "go"}),
        ),
        ("task_cancel", ItsUsers, LaterTask, task()),
        ("tag_put", Users, Nothing, json!({"name": "IT", "value": 2})),
        ("tag_get", ItsReaders, Tag, name()),
        ("tag_list", Readers, Nothing, json!({})),
        ("tag_delete", ItsUsers, Tag, name()),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_match_access_table() {
    let server = AuthNode::start(&[]).await;
    let cast = TestCallers::of(&server).await;
    let list = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"});
    let listed = cast
        .get(CallerKind::Viewer)
        .succeeds("POST /mcp", list.clone())
        .await;
    let tools = listed["result"]["tools"].as_array().expect("a list").iter();
    let names = tools.map(|tool| tool["name"].as_str().expect("a name").to_owned());
    let table = table();
    let known = table.iter().map(|(tool, ..)| (*tool).to_owned());
    assert_table_complete("tools", names.collect(), known.collect());
    let (status, told) = cast.get(CallerKind::Nobody).ask("POST /mcp", list).await;
    assert_eq!(status, 401, "listing tools requires authentication");
    let error = &told["error"];
    assert_eq!(error["data"]["code"], "unauthorized", "{told}");
    let message = error["message"].as_str().expect("clients show this");
    assert!(message.contains("Authorization: Bearer"), "{message}");

    for (number, (tool, is_for, thing, arguments)) in table.into_iter().enumerate() {
        let name = cast.make(thing, &format!("thing-{number}")).await;
        let arguments = arguments.to_string().replace("IT", &name);
        let arguments: Value = serde_json::from_str(&arguments).expect("JSON");
        for who in CallerKind::ALL {
            let Some(expected) = is_for.expects(who) else {
                continue;
            };
            let person = cast.client_for(who, thing);
            let (status, answer) = person.call(tool, arguments.clone()).await;
            let result = &answer["result"];
            let text = result["content"][0]["text"].as_str().unwrap_or_default();
            let (code, _) = text.split_once(": ").unwrap_or_default();
            let comes = match (status, result["isError"] == true) {
                (401, _) => AccessOutcome::Unauthorized,
                (200, false) if result.is_object() => AccessOutcome::Done,
                (200, true) if code == "forbidden" => AccessOutcome::Forbidden,
                (200, true) if code.ends_with("_not_found") => AccessOutcome::NotFound,
                _ => panic!("{tool}, {who:?}: {status} {answer}"),
            };
            assert_eq!(comes, expected, "{tool}, {who:?}: {answer}");
        }
    }
}

/// MCP resources are executions, so the same access rules apply.
#[tokio::test]
async fn resources_are_private_to_owner() {
    let server = AuthNode::start(&[]).await;
    let cast = TestCallers::of(&server).await;
    let id = cast.make(ResourceKind::Execution, "").await;
    for (who, is_there) in [
        (CallerKind::Other, false),
        (CallerKind::Viewer, true),
        (CallerKind::Owner, true),
    ] {
        for uri in [
            format!("exec://{id}"),
            format!("exec://{id}/output"),
            format!("exec://{id}/files/file"),
        ] {
            let message = json!({
                "jsonrpc": "2.0", "id": 1, "method": "resources/read", "params": {"uri": uri},
            });
            let (_, read) = cast.get(who).ask("POST /mcp", message).await;
            assert_eq!(
                read["result"]["contents"].is_array(),
                is_there,
                "{who:?}: {read}"
            );
            assert_eq!(read["error"].is_object(), !is_there, "{who:?}: {read}");
        }
    }
}
