//! `admin usage`.

use super::*;

const MIB: u64 = 1 << 20;

async fn usage(fleet: &Fleet) -> Value {
    serde_json::from_str(&fleet.admin_ok(&["usage", "--json", "--top", "2"]).await).expect("JSON")
}

fn whole_mib(bytes: &Value) -> u64 {
    bytes.as_u64().expect("a size") / MIB
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_the_largest_sessions_and_predicts_a_reclaim() {
    let mut fleet = single_node();
    fleet.start_all().await;
    for (session, mib) in [("small", 1), ("large", 4), ("medium", 2)] {
        let mut contents = vec![0; (mib * MIB) as usize];
        getrandom::fill(&mut contents).expect("random bytes");
        let url = fleet.members[0].url(&format!("/api/sessions/{session}/files/data"));
        let stored = fleet.client.put(url).body(contents).send().await;
        assert!(stored.expect("a response").status().is_success());
        post(
            &fleet,
            0,
            "/api/exec",
            json!({"session": session, "code": "1"}),
        )
        .await;
    }
    let before = usage(&fleet).await;
    let sessions = before["largest_sessions"].as_array().expect("a list");
    assert_eq!(
        sessions
            .iter()
            .map(|session| &session["name"])
            .collect::<Vec<_>>(),
        ["large", "medium"]
    );
    assert_eq!(whole_mib(&before["data_bytes"]["files"]), 7, "{before}");
    assert!(
        whole_mib(&before["nodes"][0]["bytes"]["blobs"]) >= 7,
        "{before}"
    );

    let deleted = fleet
        .client
        .delete(fleet.members[0].url("/api/sessions/large"))
        .send()
        .await;
    assert_eq!(deleted.expect("a response").status(), 204);
    // The engine's blobs are unreferenced while the node stores them.
    wait_until("the deleted session to be reclaimable", async || {
        whole_mib(&usage(&fleet).await["reclaimable_bytes"]) == 4
    })
    .await;
    fleet.admin_ok(&["reclaim"]).await;
    assert_eq!(whole_mib(&usage(&fleet).await["data_bytes"]["files"]), 3);
    assert!(fleet.admin_ok(&["usage"]).await.contains("medium"));
    assert_eq!(fleet.admin(&["usage", "--top", "1001"]).await.code, Some(2));
}
