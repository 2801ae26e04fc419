//! Names, defaults, keys and prices.

use serde_json::json;

use super::*;
use crate::Usage;

fn resolve(config: Value, variables: &[(&str, &str)], name: Option<&str>) -> String {
    match try_models(config, variables).unwrap().resolve(name) {
        Ok(model) => model.name().to_owned(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn resolves_names() {
    let models = models_at(
        "http://127.0.0.1:1",
        KEY,
        json!({"gemini": {"default-model": "g"}}),
    );
    for (name, full) in [
        ("claude-opus-5-6", Some("anthropic/claude-opus-5-6")),
        ("claude", Some("anthropic/claude-sonnet-5-6")),
        ("gemini", Some("gemini/g")),
        ("gemini-4-neon", Some("gemini/gemini-4-neon")),
        ("gpt-6-luna", Some("openai/gpt-6-luna")),
        ("chat/org/model:8b", Some("chat/org/model:8b")),
        ("chat/", None),
        ("llama", None),
        ("", None),
        ("gemini/../files?", None),
        ("openai/a b", None),
    ] {
        let model = models.resolve(Some(name)).ok();
        assert_eq!(model.as_ref().map(|it| it.name()), full, "{name}");
        assert!(!format!("{model:?}").contains(KEY));
    }
}

#[test]
fn names_what_is_missing() {
    let gemini = [("ANTHROPIC_API_KEY", " "), ("GEMINI_API_KEY", KEY)];
    let local = [("OPENAI_BASE_URL", "http://127.0.0.1:1/v1")];
    let bad_url = [
        ("GEMINI_API_KEY", KEY),
        ("GOOGLE_GEMINI_BASE_URL", "localhost:1"),
    ];
    for (variables, name, expected) in [
        (&[][..], None, "no model is configured"),
        (&gemini, None, "gemini/gemini-4-hydrogen"),
        (&gemini, Some("claude"), "set ANTHROPIC_API_KEY"),
        (&gemini, Some("chat/a"), "set OPENAI_API_KEY"),
        (&local, None, "no default model"),
        (&bad_url, None, "GOOGLE_GEMINI_BASE_URL is not valid"),
        (
            &[("OPENAI_API_KEY", "a\nb")],
            None,
            "OPENAI_API_KEY is not valid",
        ),
    ] {
        let outcome = resolve(json!({}), variables, name);
        assert!(outcome.contains(expected), "{outcome}");
    }
    assert_eq!(
        resolve(json!({"chat": {"default-model": "a"}}), &local, None),
        "chat/a"
    );
    for config in [
        json!({"chat": {"base-url": "http://user:password@127.0.0.1"}}),
        json!({"gemini": {"default-model": "a/b"}}),
        json!({"options": {"llama": {}}}),
    ] {
        assert!(try_models(config, &[]).is_err());
    }
}

#[test]
fn a_compatible_server_gets_only_its_own_key() {
    let variables = [("OPENAI_API_KEY", KEY), ("OTHER_KEY", "other")];
    let header = |table: Value| {
        let models = try_models(json!({"chat": table}), &variables).unwrap();
        let header = models
            .resolve(Some("chat/a"))
            .unwrap()
            .provider
            .key_header()
            .unwrap();
        header.map(|(_, value)| value.to_str().unwrap().to_owned())
    };
    let base_url = "http://127.0.0.1:1/v1";
    assert_eq!(header(json!({"base-url": base_url})), None);
    assert_eq!(
        header(json!({"base-url": base_url, "key-env": "OTHER_KEY"})).unwrap(),
        "Bearer other"
    );
}

#[test]
fn applies_options_under_any_spelling_of_the_name() {
    let options =
        json!({"context-tokens": 8000, "prices": {"input": 2, "output": 10, "cache-read": 0.5}});
    let models = models_at(
        "http://127.0.0.1:1",
        KEY,
        json!({"options": {"claude-sonnet-5-6": options}}),
    );
    let usage = Usage {
        input_tokens: 1_000_000,
        cache_read_tokens: 2_000_000,
        cache_write_tokens: 3_000_000,
        output_tokens: 4_000_000,
    };
    let model = models.resolve(None).unwrap();
    assert_eq!(
        (model.context_tokens(), model.output_tokens()),
        (8000, 2000)
    );
    assert_eq!(model.cost_usd(&usage), Some(2.0 + 1.0 + 6.0 + 40.0));
    assert_eq!(
        models.resolve(Some("gemini")).unwrap().cost_usd(&usage),
        None
    );
}
