//! The client's side of `tests/interop/models/recordings.py`, which serves recorded streams and judges the results.

use serde_json::json;

use super::*;

#[tokio::test]
#[ignore = "tests/interop/models/recordings.py runs it"]
async fn replays_recorded_streams() {
    let path = std::env::var("REPLAY_FILE").expect("REPLAY_FILE names the list of cases");
    let (url, names): (String, Vec<String>) =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    let models = models_at(&url, KEY, json!({"retries": 0}));
    let mut results = Vec::new();
    for name in names {
        let model = models.resolve(Some(&name)).unwrap();
        let mut messages = vec![user("go")];
        let result = models
            .call(&model, request(&[], &messages), &mut |_| {})
            .await;
        results.push(match result {
            Ok(reply) => {
                messages.push(Arc::new(Message::Assistant(reply.message.clone())));
                let next = model
                    .provider
                    .protocol
                    .encode(&model, &request(&[], &messages));
                json!({"reply": reply, "next": serde_json::from_slice::<Value>(&next).unwrap()})
            }
            Err(error) => json!({"error": error.to_string()}),
        });
    }
    std::fs::write(path, Value::from(results).to_string()).unwrap();
}
