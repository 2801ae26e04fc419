//! Searching and sorting sessions, within an owner's namespace and across owners.

use serde_json::{Value, json};

use super::AuthNode;
use super::table::{CallerKind, TestCallers};

#[tokio::test]
async fn session_search_follows_changes_and_stays_within_the_owner() {
    let server = AuthNode::start(&[]).await;
    let callers = TestCallers::of(&server).await;
    let owner = callers.get(CallerKind::Owner);
    // Pages of one session exercise the cursor.
    let names = async |kind: CallerKind, query: &str| {
        let mut names: Vec<String> = Vec::new();
        let mut cursor = String::new();
        loop {
            let page = callers
                .get(kind)
                .get(&format!("/api/sessions?limit=1&{query}{cursor}"))
                .await;
            names.extend(page["sessions"][0]["name"].as_str().map(str::to_owned));
            let Some(next) = page["next_cursor"].as_str() else {
                return names.join(" ");
            };
            let encoded: String = url::form_urlencoded::byte_serialize(next.as_bytes()).collect();
            cursor = format!("&cursor={encoded}");
        }
    };
    let labelled = json!({"name": "z", "labels": {"team": "sales"}});
    owner.succeeds("POST /api/sessions", labelled).await;
    owner.runs("b:Sales", "1").await;
    owner.runs("c", "1").await;
    callers.get(CallerKind::Admin).runs("presales", "1").await;
    assert_eq!(
        names(CallerKind::Owner, "order=recent").await,
        "c b:Sales z"
    );
    assert_eq!(names(CallerKind::Owner, "search=SALES").await, "b:Sales z");
    assert_eq!(names(CallerKind::Owner, "search=sales+team").await, "z");
    assert_eq!(names(CallerKind::Owner, "labels=team=sales").await, "z");
    assert_eq!(
        names(CallerKind::Admin, "search=sales").await,
        "presales b:Sales z"
    );

    let size = async || {
        let page = owner.get("/api/sessions?prefix=b&sizes=true").await;
        page["sessions"][0]["history_bytes"]
            .as_u64()
            .expect("a size")
    };
    let before = size().await;
    owner
        .runs(
            "b:Sales",
            "require('fs').writeFileSync('f', require('crypto').randomBytes(2e6))",
        )
        .await;
    let added = size().await - before;
    assert!((2_000_000..6_000_000).contains(&added), "{added}");
    owner.succeeds("DELETE /api/sessions/c", Value::Null).await;
    owner
        .succeeds("POST /api/sessions/z/rename", json!({"name": "y"}))
        .await;
    assert_eq!(
        names(CallerKind::Admin, "order=recent").await,
        "b:Sales presales y"
    );

    for query in [
        "order=size",
        "order=recent&cursor=y",
        "order=recent&limit=0",
    ] {
        let (status, _) = owner
            .refused(&format!("GET /api/sessions?{query}"), Value::Null)
            .await;
        assert_eq!(status, 400, "{query}");
    }
}
