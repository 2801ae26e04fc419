//! Templates are private to their owners, unless an admin shares them.

use serde_json::{Value, json};

use super::AuthNode;
use crate::templates::{put, result, run_js_tool};

#[tokio::test]
async fn only_an_admin_shares_a_template() {
    let server = AuthNode::start(&["--verify-states=false"]).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let alice = server.person("alice", &[]).await;
    let heap = put(&root, "data", "const by = 'admin'").await["heap"].take();
    let request = json!({"code": "by", "template": "data"});
    let route = "PUT /api/templates/data";
    assert_eq!(
        alice.refused("POST /api/exec", request.clone()).await.1,
        "template_not_found"
    );
    assert_eq!(
        alice.refused(route, json!({"heap": heap})).await.1,
        "heap_not_found"
    );
    assert_eq!(alice.get("/api/templates").await["templates"], json!([]));
    assert!(!run_js_tool(&alice).await.to_string().contains("template"));

    root.succeeds(route, json!({"heap": heap, "shared": true}))
        .await;
    assert_eq!(result(&alice, request.clone()).await, "admin");
    assert_eq!(
        result(
            &alice,
            json!({"code": "by", "template": "data", "session": "s"})
        )
        .await,
        "admin"
    );
    assert_eq!(
        alice
            .refused("DELETE /api/templates/data", Value::Null)
            .await
            .0,
        403
    );
    assert_eq!(
        alice
            .refused(route, json!({"code": "1", "shared": true}))
            .await
            .0,
        403
    );

    // An owner's template hides a shared one, for that owner only.
    put(&alice, "data", "const by = 'alice'").await;
    assert_eq!(result(&alice, request.clone()).await, "alice");
    assert_eq!(result(&root, request).await, "admin");
    assert_eq!(put(&root, "data", "1").await["shared"], true);
}
