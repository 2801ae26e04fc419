//! The access table of the HTTP API.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::AuthNode;
use super::table::{
    AccessOutcome, Audience, CallerKind, ResourceKind, TestCallers, assert_table_complete,
};

/// Takes a file, not JSON.
const IMPORT: &str = "POST /api/sessions/{name}/import";
/// Takes an archive.
const UNPACK: &str = "PUT /api/sessions/{name}/files";
/// Takes a WebSocket handshake.
const CONNECT: &str = "GET /api/sessions/{name}/ports/{port}";

/// A route, who may use it, the kind of resource it addresses, and a valid request body.
type Row = (&'static str, Audience, ResourceKind, Value);

fn table() -> Vec<Row> {
    use Audience::{Admins, All, ItsReaders, ItsUsers, Readers, Users};
    use ResourceKind::{Execution, LaterTask, Nothing, Session, Tag, Task, Template};
    let to = || json!({"owner": "carol"});
    let code = || json!({"code": "1"});
    let none = Value::Null;
    let claim = || json!({"claim": "token"});
    let plain = |route, is_for, thing| (route, is_for, thing, none.clone());
    vec![
        plain("GET /health", All, Nothing),
        plain("GET /livez", All, Nothing),
        plain("GET /readyz", All, Nothing),
        plain("GET /.well-known/oauth-protected-resource", All, Nothing),
        plain(
            "GET /.well-known/oauth-protected-resource/mcp",
            All,
            Nothing,
        ),
        plain("GET /", Readers, Nothing),
        plain("GET /metrics", Readers, Nothing),
        plain("GET /api/openapi.json", Readers, Nothing),
        plain("GET /api/me", Readers, Nothing),
        plain("GET /api/owners", Admins, Nothing),
        plain("GET /api/keys", Admins, Nothing),
        plain("GET /api/nodes", Readers, Nothing),
        plain("GET /api/tools", Readers, Nothing),
        (
            "POST /api/markdown",
            Readers,
            Nothing,
            json!({"texts": ["a"]}),
        ),
        plain("GET /api/cluster", Admins, Nothing),
        ("POST /api/exec", Users, Nothing, code()),
        ("POST /api/code-tool", Users, Nothing, json!({})),
        plain("GET /api/executions", Readers, Nothing),
        plain("GET /api/executions/{id}", ItsReaders, Execution),
        plain("GET /api/executions/{id}/output", ItsReaders, Execution),
        plain(
            "GET /api/executions/{id}/files/{path}",
            ItsReaders,
            Execution,
        ),
        plain("GET /api/executions/{id}/events", ItsReaders, Execution),
        plain("POST /api/executions/{id}/cancel", ItsUsers, Execution),
        plain("GET /api/sessions", Readers, Nothing),
        (
            "POST /api/sessions",
            Users,
            Nothing,
            json!({"name": "made"}),
        ),
        plain("GET /api/sessions/{name}", ItsReaders, Session),
        plain("DELETE /api/sessions/{name}", ItsUsers, Session),
        plain("GET /api/sessions/{name}/log", ItsReaders, Session),
        // The session need not exist: each caller sees the reflog of their own namespace.
        plain("GET /api/sessions/{name}/reflog", Readers, Session),
        plain("GET /api/sessions/{name}/packages", ItsReaders, Session),
        plain("GET /api/sessions/{name}/processes", ItsReaders, Session),
        plain(CONNECT, ItsUsers, Session),
        plain("GET /api/sessions/{name}/forks", ItsReaders, Session),
        plain("GET /api/sessions/{name}/variables", ItsReaders, Session),
        plain(
            "GET /api/sessions/{name}/tables/{path}",
            ItsReaders,
            Session,
        ),
        plain(
            "GET /api/sessions/{name}/runs/{run}/files/{path}",
            ItsReaders,
            Session,
        ),
        plain("GET /api/sessions/{name}/diff", ItsReaders, Session),
        plain("GET /api/sessions/{name}/export", ItsReaders, Session),
        plain("GET /api/sessions/{name}/files", ItsReaders, Session),
        plain("GET /api/sessions/{name}/files/{path}", ItsReaders, Session),
        plain("PUT /api/sessions/{name}/files/{path}", Users, Nothing),
        plain(
            "DELETE /api/sessions/{name}/files/{path}",
            ItsUsers,
            Session,
        ),
        plain(
            "PUT /api/sessions/{name}/directories/{path}",
            Users,
            Nothing,
        ),
        (
            "POST /api/sessions/{name}/move",
            ItsUsers,
            Session,
            json!({"source": "file", "destination": "file", "overwrite": true}),
        ),
        plain(UNPACK, Users, Nothing),
        (IMPORT, Users, Nothing, none.clone()),
        (
            "POST /api/sessions/{name}/reset",
            ItsUsers,
            Session,
            json!({"commit": 0}),
        ),
        (
            "POST /api/sessions/{name}/migrate",
            ItsUsers,
            Session,
            json!({}),
        ),
        (
            "POST /api/sessions/{name}/rename",
            ItsUsers,
            Session,
            json!({"name": "renamed"}),
        ),
        ("POST /api/sessions/{name}/chown", Admins, Session, to()),
        ("POST /api/purge", Users, Nothing, json!({"all": true})),
        plain("GET /api/templates", Readers, Nothing),
        plain("GET /api/templates/{name}", ItsReaders, Template),
        ("PUT /api/templates/{name}", Users, Nothing, code()),
        plain("POST /api/templates/{name}/rebuild", ItsUsers, Template),
        plain("DELETE /api/templates/{name}", ItsUsers, Template),
        plain("GET /api/tags", Readers, Nothing),
        plain("GET /api/tags/{name}", ItsReaders, Tag),
        ("PUT /api/tags/{name}", Users, Nothing, json!({"value": 2})),
        plain("DELETE /api/tags/{name}", ItsUsers, Tag),
        ("POST /api/tags/{name}/chown", Admins, Tag, to()),
        plain("GET /api/tasks", Readers, Nothing),
        ("POST /api/tasks", Users, Nothing, code()),
        plain("GET /api/tasks/{id}", ItsReaders, Task),
        plain("DELETE /api/tasks/{id}", ItsUsers, Task),
        plain("GET /api/tasks/{id}/events", ItsReaders, Task),
        plain("GET /api/tasks/{id}/log", ItsReaders, Task),
        plain(
            "GET /api/tasks/{id}/steps",
            ItsReaders,
            ResourceKind::Program,
        ),
        plain(
            "POST /api/tasks/{id}/signals/{name}",
            ItsUsers,
            ResourceKind::Program,
        ),
        plain(
            "POST /api/tasks/{id}/steps/{step}/resume",
            ItsUsers,
            ResourceKind::Program,
        ),
        plain(
            "POST /api/sessions/{name}/resume",
            ItsUsers,
            ResourceKind::Step,
        ),
        (
            "POST /api/executions/{id}/calls/{call}/result",
            ItsUsers,
            Execution,
            json!({}),
        ),
        (
            "POST /api/tasks/{id}/calls/claim",
            ItsUsers,
            LaterTask,
            claim(),
        ),
        (
            "POST /api/tasks/{id}/calls/renew",
            ItsUsers,
            LaterTask,
            claim(),
        ),
        (
            "POST /api/tasks/{id}/calls/{call}/result",
            ItsUsers,
            LaterTask,
            claim(),
        ),
        plain("GET /api/approvals", Readers, Nothing),
        (
            "POST /api/tasks/{id}/approvals/{approval_id}",
            Audience::Approvers,
            ResourceKind::Approval,
            json!({"approve": false}),
        ),
        plain("GET /api/tasks/{id}/timeline", ItsReaders, Task),
        plain("POST /api/tasks/{id}/rerun", ItsUsers, Task),
        plain(
            "POST /api/tasks/{id}/pause",
            ItsUsers,
            ResourceKind::Schedule,
        ),
        plain(
            "POST /api/tasks/{id}/resume",
            ItsUsers,
            ResourceKind::Schedule,
        ),
        plain(
            "POST /api/tasks/{id}/trigger",
            ItsUsers,
            ResourceKind::Schedule,
        ),
        plain("POST /api/tasks/{id}/cancel", ItsUsers, LaterTask),
        ("POST /api/tasks/{id}/chown", Admins, LaterTask, to()),
    ]
}

/// The routes in the server's OpenAPI document.
pub(super) fn served(document: &Value) -> BTreeSet<String> {
    let paths = document["paths"].as_object().expect("paths");
    let routes = paths.iter().flat_map(|(path, item)| {
        let methods = item.as_object().expect("methods").keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    routes.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routes_match_access_table() {
    let config = tempfile::NamedTempFile::new().expect("a temporary file");
    let rule = "[net.guarded]\nhosts = ['approval.invalid']\napprove = true\n";
    std::fs::write(&config, rule).expect("write the configuration");
    let server = AuthNode::start(&["--config", config.path().to_str().expect("text")]).await;
    let cast = TestCallers::of(&server).await;
    let owner = cast.get(CallerKind::Owner);
    let document = owner.get("/api/openapi.json").await;
    let table = table();
    let known = table.iter().map(|(route, ..)| (*route).to_owned());
    let known = known.chain(
        super::agents::routes()
            .into_iter()
            .map(|(route, ..)| route.to_owned()),
    );
    assert_table_complete("routes", served(&document), known.collect());

    owner.runs("taken", "globalThis.n = 1").await;
    let file = owner.request("GET /api/sessions/taken/export");
    let file = file.send().await.expect("the node responds");
    let file = file.bytes().await.expect("a whole file");
    for (number, (route, is_for, thing, body)) in table.into_iter().enumerate() {
        let name = cast.make(thing, &format!("thing-{number}")).await;
        let what = route.replace("{id}/approvals/{approval_id}", &name);
        let what = what.replace("{name}", &name).replace("{id}", &name);
        let what = what.replace("tables/{path}", "tables/empty.db");
        let what = what.replace("{path}", "file").replace("{step}", "1");
        let what = what.replace("{call}", "1").replace("{run}", "1");
        let what = what.replace("{port}", "8000");
        let mut for_all = None;
        for who in CallerKind::ALL {
            let Some(expected) = is_for.expects(who) else {
                continue;
            };
            let person = cast.client_for(who, thing);
            let (status, answer) = match route {
                IMPORT | UNPACK => {
                    let bytes = if route == IMPORT {
                        file.to_vec()
                    } else {
                        vec![0; 1024]
                    };
                    let request = person.request(&what).body(bytes);
                    let reply = request.send().await.expect("the node responds");
                    let status = reply.status().as_u16();
                    (status, reply.json().await.unwrap_or_default())
                }
                CONNECT => super::forwards::refusal(person.request(&what)).await,
                _ => person.ask(&what, body.clone()).await,
            };
            if is_for == Audience::All {
                // Some public routes have nothing to serve in this setup, and return the same error to everyone.
                assert!(!matches!(status, 401 | 403), "{route}, {who:?}: {answer}");
                assert_eq!(*for_all.get_or_insert(status), status, "{route}, {who:?}");
                continue;
            }
            let comes = match (status, answer["code"].as_str()) {
                (200..300, _) => AccessOutcome::Done,
                // The request has reached the session's node, which runs no commands.
                (409, Some("commands_off")) if route == CONNECT => AccessOutcome::Done,
                (401, Some("unauthorized")) => AccessOutcome::Unauthorized,
                (403, Some("forbidden")) => AccessOutcome::Forbidden,
                (404, Some(code)) if code != "not_found" => AccessOutcome::NotFound,
                _ => panic!("{route}, {who:?}: {status} {answer}"),
            };
            assert_eq!(comes, expected, "{route}, {who:?}: {answer}");
        }
    }
}

/// Public routes reveal only whether the node is up. All others require authentication, whatever the query string.
#[tokio::test]
async fn only_public_routes_skip_authentication() {
    let server = AuthNode::start(&[]).await;
    let nobody = server.anonymous();
    for path in [
        "/health?verbose",
        "/health?verbose=true",
        "/metrics",
        "/api/nothing",
        "/nothing",
    ] {
        let (status, code) = nobody.refused(&format!("GET {path}"), Value::Null).await;
        assert_eq!((status, &code[..]), (401, "unauthorized"), "{path}");
    }
    let open = AuthNode::start(&["--metrics-open"]).await;
    let figures = open.anonymous().request("GET /metrics").send().await;
    assert_eq!(figures.expect("the node responds").status(), 200);
}
