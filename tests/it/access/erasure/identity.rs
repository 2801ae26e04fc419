//! Which tasks and heaps belong to a session after renames, transfers, migrations and imports.

use std::time::Duration;

use serde_json::{Value, json};

use super::{erase_ok, text};
use crate::access::member_of;
use crate::access::person::Person;
use crate::cluster::fleet::{Fleet, Member};
use crate::support::{program, run, wait_until};

struct Fixture<'f> {
    node: &'f Member,
    admin: &'f Person,
    eve: Person,
}

/// Runs the cases as new owners on the caller's node.
pub(super) async fn check(fleet: &Fleet, admin: &Person) {
    let fixture = Fixture {
        node: &fleet.members[0],
        admin,
        eve: member_of(fleet, &["eve"]).await,
    };
    let max = member_of(fleet, &["max"]).await;
    Box::pin(fixture.tasks_follow_their_session(&max)).await;
    Box::pin(fixture.erases_copied_histories()).await;
    Box::pin(fixture.reports_a_former_owners_migration()).await;
}

impl Fixture<'_> {
    async fn tasks_follow_their_session(&self, max: &Person) {
        let eve = &self.eve;
        // Five sessions have the name `x` in turn. Only the last two end with it.
        let renamed = self.finished_task("x").await;
        let waiting = self.waiting_program("x").await;
        let probed = self.waiting_program("x").await;
        self.rename("x", "keep").await;
        let restorable = self.finished_task("x").await;
        self.rename("x", "deleted").await;
        eve.succeeds("DELETE /api/sessions/deleted", Value::Null)
            .await;
        let transferred = self.finished_task("x").await;
        self.transfer("/api/sessions/x").await;
        let deleted = self.finished_task("x").await;
        eve.succeeds("DELETE /api/sessions/x", Value::Null).await;
        let finished = self.finished_task("old").await;
        let cancelled = self.waiting_program("old").await;
        let given = self.finished_task("old").await;
        self.transfer(&given).await;
        self.rename("old", "x").await;
        let pending = json!({"session": "x", "code": "1", "delay_ms": 3_600_000});
        let pending = self.task(pending).await;

        // This program's session is gone for another reason.
        let detached = self.waiting_program("other").await;
        eve.succeeds("DELETE /api/sessions/other", Value::Null)
            .await;

        let probe = format!("POST {probed}/signals/unread");
        let fenced = async {
            while eve.ask(&probe, json!(1)).await.1["code"] != "erasing" {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::select! {
            report = self.erase("x") => assert_eq!(report["erased"]["tasks"], 4, "{report}"),
            () = fenced => panic!("a signal to the renamed session's program was refused"),
        }
        for task in [deleted, finished, cancelled, pending] {
            assert_eq!(
                eve.refused(&format!("GET {task}"), Value::Null).await.0,
                404
            );
        }
        for task in [renamed, restorable, transferred] {
            assert_eq!(eve.get(&task).await["status"], "succeeded");
        }
        assert_eq!(max.get(&given).await["status"], "succeeded");
        assert_eq!(max.runs("x", "n").await["result"], 1);
        let executions = eve.get("/api/executions").await.to_string();
        assert!(
            executions.contains(detached.trim_start_matches("/api/tasks/")),
            "{executions}"
        );
        for task in [waiting, detached] {
            eve.succeeds(&format!("POST {task}/signals/go"), json!(7))
                .await;
            self.wait_for(&task, "status", json!("succeeded")).await;
        }
        assert_eq!(eve.runs("keep", "received").await["result"], 7);
    }

    async fn erases_copied_histories(&self) {
        let eve = &self.eve;
        let original = eve.runs("source", "var n = 1").await["heap"].take();
        eve.succeeds("PUT /api/templates/t", json!({"heap": original}))
            .await;
        eve.succeeds("DELETE /api/templates/t", Value::Null).await;
        let export = eve.request("GET /api/sessions/source/export").send().await;
        let export = export
            .expect("a response")
            .bytes()
            .await
            .expect("an export");
        let replayed = self.move_to_replay("source").await;
        assert_ne!(replayed, original);
        let branch = self.branch(&replayed).await;
        let nested = self.branch(&branch).await;
        self.assert_erases("source", &[original, replayed, branch, nested])
            .await;

        let original = eve.runs("before", "var n = 3").await["heap"].take();
        let replayed = self.migrate_with_cli("before").await;
        let branch = self.branch(&replayed).await;
        self.rename("before", "after").await;
        // Up to 0.7.0, an interrupted `session migrate` left a session with this name.
        let partial = eve.runs("after (migrating)", "var n = 3").await["heap"].take();
        self.assert_erases("after", &[original, replayed, branch, partial])
            .await;

        let import = eve
            .request("POST /api/sessions/copy/import")
            .header("content-type", "application/octet-stream");
        let response = import.body(export).send().await.expect("a response");
        assert!(response.status().is_success(), "{response:?}");
        let imported = eve.get("/api/sessions/copy").await["heap"].take();
        let branch = self.branch(&imported).await;
        // A fork's erasure must spare the branches of the history that it shares.
        eve.succeeds(
            "POST /api/sessions",
            json!({"name": "fork", "from": "copy"}),
        )
        .await;
        eve.runs("copy", "n = 2").await;
        self.erase("fork").await;
        let nested = self.branch(&branch).await;

        eve.succeeds("PUT /api/templates/t", json!({"heap": imported}))
            .await;
        let report = self.erase("copy").await;
        assert_eq!(report["out_of_reach"]["retained_heaps"], 1, "{report}");
        let last = self.branch(&nested).await;
        eve.succeeds("DELETE /api/templates/t", Value::Null).await;
        self.assert_erases("copy", &[imported, branch, nested, last])
            .await;
    }

    async fn reports_a_former_owners_migration(&self) {
        self.eve.runs("moved", "var n = 1").await;
        self.move_to_replay("moved").await;
        self.transfer("/api/sessions/moved").await;
        let plan = erase_ok(self.node, "session moved --owner max --dry-run").await;
        // Eve's reflog holds the original run, and its replay may be her unnamed branch.
        assert_eq!(plan["out_of_reach"]["retained_heaps"], 2, "{plan}");
    }

    async fn erase(&self, session: &str) -> Value {
        erase_ok(self.node, &format!("session {session} --owner eve --yes")).await
    }

    async fn assert_erases(&self, session: &str, heaps: &[Value]) {
        let report = self.erase(session).await;
        assert_eq!(report["out_of_reach"]["retained_heaps"], 0, "{report}");
        for heap in heaps {
            let refusal = self
                .eve
                .refused("POST /api/sessions", json!({"heap": heap}))
                .await;
            assert_eq!(refusal.0, 404, "{heap}");
        }
    }

    /// Creates a task and returns its path.
    async fn task(&self, body: Value) -> String {
        let task = self.eve.succeeds("POST /api/tasks", body).await;
        format!("/api/tasks/{}", text(&task, "/task_id"))
    }

    async fn finished_task(&self, session: &str) -> String {
        let task = self
            .task(json!({"session": session, "code": "var n = 1"}))
            .await;
        self.wait_for(&task, "status", json!("succeeded")).await;
        task
    }

    async fn waiting_program(&self, session: &str) -> String {
        let code = "globalThis.received = await signal('go')";
        let task = self.task(json!({"session": session, "code": code})).await;
        self.wait_for(&task, "steps", json!(1)).await;
        task
    }

    async fn wait_for(&self, path: &str, field: &str, value: Value) {
        wait_until(&format!("{field} of {path}"), async || {
            self.eve.get(path).await[field] == value
        })
        .await;
    }

    async fn rename(&self, from: &str, to: &str) {
        self.eve
            .succeeds(
                &format!("POST /api/sessions/{from}/rename"),
                json!({"name": to}),
            )
            .await;
    }

    async fn transfer(&self, path: &str) {
        self.admin
            .for_owner("eve")
            .succeeds(&format!("POST {path}/chown"), json!({"owner": "max"}))
            .await;
    }

    async fn branch(&self, heap: &Value) -> Value {
        self.eve
            .succeeds("POST /api/exec", json!({"heap": heap, "code": "++n"}))
            .await["heap"]
            .take()
    }

    /// Moves the session to a heap like those that `admin engines move` makes of a former template: it has a
    /// template's mark and no session id. That command needs a second engine.
    async fn move_to_replay(&self, session: &str) -> Value {
        let eve = &self.eve;
        let setup = json!({"code": format!("var n = 1, name = '{session}'")});
        eve.succeeds("PUT /api/templates/replay", setup).await;
        let heap = eve.get("/api/templates/replay").await["heap"].take();
        eve.succeeds(
            &format!("POST /api/sessions/{session}/reset"),
            json!({"heap": heap}),
        )
        .await;
        eve.succeeds("DELETE /api/templates/replay", Value::Null)
            .await;
        heap
    }

    /// Returns the session's new heap.
    async fn migrate_with_cli(&self, session: &str) -> Value {
        let mut command = program();
        command.env("MCP_V8_TOKEN", self.eve.credential());
        command.args([
            "session",
            "--url",
            &self.node.url(""),
            "migrate",
            session,
            "--force",
        ]);
        let output = run(&mut command).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        self.eve.get(&format!("/api/sessions/{session}")).await["heap"].take()
    }
}
