use super::*;

const READERS: [Reader; 4] = [
    Reader::Model,
    Reader::Agent,
    Reader::CodeOnly,
    Reader::Person,
];

#[test]
fn only_http_callers_get_routes() {
    for &name in HintName::ALL {
        for reader in READERS {
            let words = reader.hint(&name.into());
            assert!(!words.is_empty() && !words.contains('/'), "{words}");
        }
    }
}

#[test]
fn the_name_selects_the_wording_and_the_text_does_not() {
    let reworded = Hint::new("words of another release", Some(HintName::ListTags));
    assert_eq!(Reader::Model.hint(&reworded), "tag_list lists the tags");
    assert_eq!(
        Reader::Person.hint(&reworded),
        "`mcp-v8 tag list` lists the tags"
    );
    let text = Hint::from(HintName::ListTags).into_text();
    assert_eq!(Reader::Model.hint(&Hint::new(text.clone(), None)), text);
}

#[test]
fn a_remedy_is_worded_wherever_it_is_in_the_hint() {
    let hint = Hint::from("Check the name: ")
        .then(HintName::ListTags)
        .then("; nothing changed");
    assert_eq!(hint.name(), None);
    assert_eq!(
        Reader::Model.hint(&hint),
        "Check the name: tag_list lists the tags; nothing changed"
    );
}

#[test]
fn clauses_need_their_tools() {
    let hint = Hint::from(HintName::CancelOrFork);
    assert_eq!(
        Reader::Model.hint_with_tools(&hint, &|tool| tool == "task_cancel"),
        "wait for the task or use another session; task_cancel cancels it"
    );
    let hint = Hint::from(HintName::ListTags);
    assert_eq!(Reader::Model.hint_with_tools(&hint, &|_| false), "");
    let hint = hint.then("; nothing changed");
    assert_eq!(
        Reader::Model.hint_with_tools(&hint, &|_| false),
        "nothing changed"
    );
}

#[test]
fn unknown_names_and_invalid_spans_leave_the_text() {
    for spans in [
        r#"[{"name":"not_yet","start":0,"end":2}]"#,
        r#"[{"name":"list_tags","start":0,"end":99}]"#,
        r#"[{"name":"list_tags","start":1,"end":2}]"#,
        r#"[{"name":"list_tags","start":3,"end":2}]"#,
        r#"[{"name":"not_yet","start":0,"end":3},{"name":"list_tags","start":2,"end":4}]"#,
    ] {
        let spans = serde_json::from_str(spans).expect("a list of spans");
        let hint = Hint::from_stored("été".into(), spans);
        for reader in READERS {
            assert_eq!(reader.hint(&hint), "été");
        }
    }
}

#[test]
fn models_learn_once_that_they_cannot_run_the_cli() {
    let advice = "run `mcp-v8 session migrate SESSION`";
    let adapted = Reader::Model.hint(&advice.into());
    assert!(
        adapted.contains("only the user or an operator"),
        "{adapted}"
    );
    assert_eq!(Reader::Model.text(&adapted), adapted);
    assert_eq!(Reader::Person.text(advice), advice);
}

#[test]
fn advice_names_only_the_readers_own_arguments() {
    for (advice, suits_agents) in [
        (Hint::raise("timeout_ms").then(", up to 300000"), true),
        (HintName::KeepServer.into(), true),
        ("Pass `keep_processes` to keep them running".into(), true),
        (Hint::raise("heap_mb").then(", up to 512"), false),
        ("raise `output_bytes`, or write to a file".into(), false),
        (HintName::CancelOrFork.into(), false),
        (HintName::OpenEarlierHeap.into(), false),
    ] {
        let names_argument = |reader: Reader| reader.hint(&advice).contains('_');
        assert!(names_argument(Reader::Model), "{advice}");
        assert_eq!(names_argument(Reader::Agent), suits_agents, "{advice}");
        assert!(!names_argument(Reader::CodeOnly), "{advice}");
    }
}

#[test]
fn a_person_gets_flags() {
    let hint = Hint::raise("timeout_ms").then(", up to 300000 on this server");
    assert_eq!(
        Reader::Model.hint(&hint),
        "raise `timeout_ms`, up to 300000 on this server"
    );
    assert_eq!(
        Reader::Person.hint(&hint),
        "raise --timeout-ms, up to 300000 on this server"
    );
    assert_eq!(
        Reader::Person.detail("heap_mb is 4096, over the maximum", Some("heap_mb")),
        "--heap-mb is 4096, over the maximum"
    );
}
