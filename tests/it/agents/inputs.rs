//! What reaches the model besides plain text: images, instructions, facts about its environment, and interrupts.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::conversation::{follow, read_until};
use super::{Api, MODEL, call, held, path_of, requests, start_node, text};
use crate::support::stand_in::StandIn;
use crate::support::{program, run, wait_until};

/// One red pixel.
const PNG: &str =
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4z8AAAAMBAQDJ/pLvAAAAAElFTkSuQmCC";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_model_gets_images_and_instructions() {
    let projects = tempfile::tempdir().unwrap();
    let site = projects.path().join("site");
    std::fs::create_dir_all(site.join("pkg/api")).unwrap();
    std::fs::write(site.join("shot.png"), BASE64_STANDARD.decode(PNG).unwrap()).unwrap();
    for (path, text) in [
        ("CLAUDE.md", "root rule"),
        ("GEMINI.md", "overridden"),
        ("pkg/GEMINI.md", "outer rule"),
        ("pkg/api/AGENTS.md", "inner rule"),
        ("pkg/api/CLAUDE.md", "overridden"),
        ("pkg/api/a.py", "pass"),
        (
            "../config.toml",
            "models.options.'chat/seeing'.vision = true",
        ),
    ] {
        std::fs::write(site.join(path), text).unwrap();
    }
    let model = StandIn::start(
        json!({"Write that summary now": [{"text": "this is all that has happened"}]}),
    )
    .await;
    let directory = projects.path().to_str().unwrap();
    let config = format!("--config={directory}/config.toml");
    let (_node, api) = start_node(
        &model,
        &[
            "--projects-path",
            directory,
            &config,
            "--allow-net=docs.example",
        ],
    )
    .await;
    images_reach_every_protocol(&api, &model).await;
    unusable_images_do_no_harm(&api, &model).await;
    instructions_and_messages_outlast_compaction(&api, &model).await;
}

fn read(path: &str) -> Value {
    call("read", json!({"file_path": path}))
}

async fn last_body(model: &StandIn, phrase: &str) -> String {
    requests(model, phrase).await.last().expect("a request")["body"].to_string()
}

async fn images_reach_every_protocol(api: &Api, model: &StandIn) {
    let code = call(
        "run_js",
        json!({"code": "require('fs').readFileSync('shot.png')"}),
    );
    model
        .control("/scripts", json!({"behold": [read("shot.png"), code]}))
        .await;
    let url = format!("data:image/png;base64,{PNG}");
    for (name, part) in [
        (
            MODEL,
            json!({"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": PNG}}),
        ),
        (
            "gemini/any",
            json!({"inlineData": {"mimeType": "image/png", "data": PNG}}),
        ),
        (
            "openai/any",
            json!({"type": "input_image", "image_url": url, "detail": "auto"}),
        ),
        (
            "chat/seeing",
            json!({"type": "image_url", "image_url": {"url": url}}),
        ),
    ] {
        let request = json!({"prompt": "behold", "project": "site", "model": name, "images": [{"base64": PNG}]});
        api.stopped(&api.start(request).await, "idle").await;
        let body = last_body(model, "behold").await;
        assert_eq!(body.matches(&part.to_string()).count(), 3, "{body}");
    }
}

async fn unusable_images_do_no_harm(api: &Api, model: &StandIn) {
    let agent = api
        .start(json!({"prompt": "behold", "project": "site", "model": "chat/blind"}))
        .await;
    api.stopped(&agent, "idle").await;
    let body = last_body(model, "behold").await;
    assert!(
        !body.contains(PNG) && body.contains("You cannot see the image"),
        "{body}"
    );
    for (name, base64, count) in [
        ("chat/blind", PNG, 1),
        (MODEL, "AAAA", 1),
        (MODEL, &PNG[..16], 1),
        (MODEL, PNG, 9),
    ] {
        let request =
            json!({"prompt": "x", "model": name, "images": vec![json!({"base64": base64}); count]});
        assert_eq!(
            api.refusal("POST /api/agents", request).await,
            "400 invalid_request"
        );
    }

    // The stand-in also checks that later requests keep the prefix that it signed.
    let mut rejecting = read("shot.png");
    rejecting["faults"] = json!(["bad_request"]);
    model
        .control("/scripts", json!({"picky": [read("shot.png"), rejecting]}))
        .await;
    let agent = api
        .start(json!({"prompt": "picky", "project": "site"}))
        .await;
    api.stopped(&agent, "idle").await;
    let fork = api
        .json(
            &format!("POST {agent}/fork"),
            json!({"turn": 3, "text": "again"}),
        )
        .await;
    api.stopped(&path_of(&fork), "idle").await;
    let body = last_body(model, "picky").await;
    assert!(
        body.matches(PNG).count() == 1 && body.contains("provider rejected it"),
        "{body}"
    );
}

async fn instructions_and_messages_outlast_compaction(api: &Api, model: &StandIn) {
    const SUMMARY: &str = "this is all that has happened";
    let step = read("pkg/api/a.py");
    model
        .control(
            "/scripts",
            json!({"No tabs.": [step, step, {"text": "First."}], SUMMARY: [step]}),
        )
        .await;
    let images = vec![json!({"base64": PNG}); 8];
    let agent = api
        .start(json!({"prompt": "No tabs.", "project": "site", "images": images}))
        .await;
    let created = api.stopped(&agent, "idle").await["created_at"].take();
    // The third message exceeds the number of images in a request.
    for message in ["No semicolons.", "Continue."] {
        api.json(
            &format!("POST {agent}/messages"),
            json!({"text": message, "images": images}),
        )
        .await;
        api.stopped(&agent, "idle").await;
    }
    let instructed = "1\tpass\n\n\n[Instructions for pkg/, from pkg/GEMINI.md]\nouter rule\n\n\
                      [Instructions for pkg/api/, from pkg/api/AGENTS.md]\ninner rule";
    assert_eq!(
        api.texts(&agent, "tool_result").await,
        [instructed, "1\tpass\n", instructed]
    );
    let body = last_body(model, SUMMARY).await;
    let year = format!("started on {}", &text(&created)[..4]);
    for part in [
        "No tabs.",
        "No semicolons.",
        "root rule",
        "run_js can reach docs.example.",
        year.as_str(),
    ] {
        assert!(body.contains(part), "{part}: {body}");
    }
    assert!(
        body.matches(PNG).count() == 8 && !body.contains("overridden"),
        "{body}"
    );
    let (_, report) = api
        .text(&format!("GET {agent}/report?format=markdown"), Value::Null)
        .await;
    assert!(
        report.contains("No tabs.\n\n## Summary\n\nFirst.\n\n## Follow-up\n\nNo semicolons."),
        "{report}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_call_returns_its_output() {
    if !crate::support::can_run_commands() {
        return;
    }
    let hang = call(
        "bash",
        json!({"command": "touch scratch; printf 'begun\\n...'; sleep 300"}),
    );
    let model = StandIn::start(json!({
        "hang": [hang],
        "hesitate": [held(hang.clone())],
        "doze": [call("run_js", json!({"code": "console.log('begun'); await sleep('1h')"}))],
        "inquire": [call("run_js", json!({"code": "console.log('begun'); await signal('a', {question: 'Why?'})"}))],
    }))
    .await;
    let (_node, api) = start_node(&model, &["--allow-commands"]).await;
    let agent = api.start(json!({"prompt": "hang"})).await;
    let id = agent.rsplit('/').next().unwrap();
    let interrupt = async |key: &str| {
        let send = [
            "agent",
            "--url",
            &api.0,
            "send",
            id,
            "Stop.",
            "--interrupt",
            "--detach",
            "--idempotency-key",
            key,
        ];
        let output = run(program().args(send)).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    };
    let assert_result = async |start: &str| {
        api.stopped(&agent, "idle").await;
        let result = api.texts(&agent, "tool_result").await.pop().unwrap();
        assert!(result.starts_with(start), "{result}");
    };
    let has_printed = async |text: &str| api.get(&agent).await["output"]["text"] == text;

    read_until(
        &mut follow(&api, &agent, "0").await,
        r#""offset":0,"text":"begun\n"#,
    )
    .await;
    interrupt("command").await;
    assert_result("begun\n...\nInterrupted by the user").await;

    api.send(&agent, "hang").await;
    wait_until("the output", async || has_printed("begun\n...").await).await;
    api.json(&format!("POST {agent}/cancel"), Value::Null).await;
    api.send(&agent, "Continue.").await;
    assert_result("begun\n").await;

    api.send(&agent, "hesitate").await;
    model.control("/held?wait=1", json!({})).await;
    interrupt("model call").await;
    model.control("/release", json!({})).await;
    assert_result("Not run").await;

    api.send(&agent, "inquire").await;
    api.stopped(&agent, "waiting").await;
    // A repeated request must not stop a later call.
    interrupt("command").await;
    api.stopped(&agent, "waiting").await;
    interrupt("question").await;
    assert_result("begun\nInterrupted by the user").await;

    api.send(&agent, "doze").await;
    wait_until("the output", async || has_printed("begun\n").await).await;
    interrupt("code").await;
    assert_result("begun\nInterrupted by the user").await;

    assert_eq!(api.diff(&agent).await, "");
    let body = last_body(&model, "doze").await;
    for part in ["On the PATH: git", "bash cannot reach", "by default 120 s"] {
        assert!(body.contains(part), "{part}: {body}");
    }
}
