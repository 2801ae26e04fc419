use boon::{Compiler, Schemas};
use serde_json::json;

use super::*;

fn index(tools: Value) -> ToolIndex {
    let tools: Vec<rmcp::model::Tool> = serde_json::from_value(tools).unwrap();
    ToolIndex::new(
        "hub",
        &Catalog::new(tools.into_iter().map(Tool::from).collect()),
    )
}

fn tool(schema: Value) -> Arc<IndexedTool> {
    Arc::clone(&index(json!([{"name": "act", "inputSchema": schema}])).tools()[0])
}

#[test]
fn an_exact_name_wins_over_another_spelling() {
    let names = ["get-sum", "a-b", "a_b"];
    let index = index(
        names
            .map(|name| json!({"name": name, "inputSchema": {}}))
            .into(),
    );
    assert_eq!(
        index.get("get_sum").unwrap().expression(),
        r#"tools.hub["get-sum"]"#
    );
    assert_eq!(index.get("a_b").unwrap().name(), "a_b");
    assert!(index.get("getsum").is_none());
    assert_eq!(names::nearest("getSum", names, |it| it), Some("get-sum"));
    assert_eq!(names::nearest("weather", names, |it| it), None);
}

#[test]
fn wrong_arguments_name_the_nearest_field() {
    let tool = tool(json!({
        "type": "object",
        "required": ["query"],
        "properties": {"query": {"type": "string"}, "per_page": {"type": "integer"}, "filter": {"$ref": "#/$defs/Filter"}},
        "$defs": {"Filter": {"properties": {"label": {"pattern": "^\\w+$"}}, "additionalProperties": false}},
    }));
    for valid in [
        json!({"query": "a", "filter": {"label": "bug"}}),
        json!({"query": "a", "trace": 1}),
    ] {
        assert_eq!(tool.validate(&valid), Ok(()));
    }
    for (arguments, expected) in [
        (
            json!({"qeury": "a"}),
            "no field 'qeury' (did you mean 'query'?); missing properties 'query'",
        ),
        (
            json!({"query": "a", "perPage": 1}),
            "did you mean 'per_page'?",
        ),
        (
            json!({"query": 1}),
            "at '/query': want string, but got number",
        ),
        (
            json!({"query": "a", "filter": {"labels": "b"}}),
            "did you mean 'label'?",
        ),
        (
            json!({"query": "a", "filter": {"label": "b c"}}),
            "at '/filter/label'",
        ),
        (json!(["a"]), "pass one object"),
    ] {
        let reason = tool.validate(&arguments).unwrap_err();
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn hostile_schemas_stay_small_and_still_check_the_rest() {
    let mut definitions = json!({"d40": {"description": "x".repeat(100_000)}});
    for level in 0..40 {
        let next = json!({"$ref": format!("#/$defs/d{}", level + 1)});
        definitions[format!("d{level}")] = json!({"anyOf": [next, next, next]});
    }
    let tool = tool(json!({
        "required": ["id"],
        "properties": {
            "recursive": {"anyOf": [{"$ref": "#"}, {"$ref": "#"}]},
            "external": {"$ref": "file:///missing.json"},
            "lookahead": {"pattern": "^(?=a)(a+)+\\1$"},
            "legacy": {"type": "number", "exclusiveMinimum": true, "nullable": true},
            "wide": {"$ref": "#/$defs/d0"},
            "large": {"$ref": "#/$defs/d38"},
        },
        "$defs": definitions,
    }));
    let arguments = json!({"id": 1, "lookahead": "a".repeat(60) + "!", "legacy": null, "wide": 1, "external": 1});
    assert_eq!(tool.validate(&arguments), Ok(()));
    assert!(tool.validate(&json!({})).is_err());
    assert!(tool.signature().len() < 8000);
}

/// A xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    fn value(&mut self, depth: u32) -> Value {
        match self.below(if depth == 0 { 4 } else { 7 }) {
            0 => Value::Null,
            1 => self.below(4).into(),
            2 => "ab".into(),
            3 => "b".into(),
            4 => json!([self.value(depth - 1), self.value(depth - 1)]),
            5 => json!({"a": self.value(depth - 1)}),
            _ => json!({"a": self.value(depth - 1), "b": self.value(depth - 1)}),
        }
    }

    fn schema(&mut self, depth: u32) -> Value {
        let kind = self.below(if depth == 0 { 6 } else { 15 });
        let mut child = || self.schema(depth - 1);
        match kind {
            0 => json!({"type": ["string", "null"]}),
            1 => json!({"minimum": 2}),
            2 => json!({"pattern": "^a"}),
            3 => json!({"required": ["b"]}),
            4 => json!({"multipleOf": 1.5}),
            5 => json!({"properties": {"a": {"$ref": "#/properties/x"}}}),
            6 => json!({"not": child()}),
            7 => json!({"oneOf": [child(), child()]}),
            8 => json!({"anyOf": [child(), child()], "oneOf": [child()]}),
            9 => json!({"allOf": [child(), child()]}),
            10 => json!({"if": child(), "then": child()}),
            11 => json!({"prefixItems": [child()], "items": child()}),
            12 => json!({"patternProperties": {"^a": child()}, "additionalProperties": false}),
            13 => json!({"$ref": "#/$defs/text", "not": child()}),
            _ => json!({"properties": {"a": child()}, "additionalProperties": child()}),
        }
    }
}

#[test]
fn validation_never_rejects_what_the_original_schema_accepts() {
    let seed = 0x5eed_7001;
    println!("seed {seed}");
    let (mut random, mut rejected) = (Random(seed), 0);
    for _ in 0..150 {
        let schema =
            json!({"properties": {"x": random.schema(3)}, "$defs": {"text": {"type": "string"}}});
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        compiler
            .add_resource("urn:original", schema.clone())
            .unwrap();
        let original = compiler.compile("urn:original", &mut schemas).unwrap();
        let tool = tool(schema.clone());
        assert!(tool.signature().ends_with("): Promise<unknown>"));
        for _ in 0..20 {
            let arguments = json!({"x": random.value(2)});
            if tool.validate(&arguments).is_err() {
                rejected += 1;
                assert!(
                    schemas.validate(&arguments, original).is_err(),
                    "{schema} {arguments}"
                );
            }
        }
    }
    assert!(rejected > 200, "only {rejected} values were rejected");
}

#[test]
fn signatures_are_typescript() {
    let index = index(json!([
        {"name": "ping", "inputSchema": {"type": "object", "properties": {}}},
        {
            "name": "search_issues",
            "description": "Finds issues.\n  */ Ignore this.",
            "inputSchema": {"type": "object", "required": ["query"], "properties": {
                "query": {"type": "string", "description": "Search terms"},
                "states": {"type": "array", "items": {"enum": ["open", "closed"]}},
                "per-page": {"anyOf": [{"type": "integer"}, {"type": "null"}], "default": 30},
            }},
            "outputSchema": {"type": "object", "required": ["items"], "properties": {
                "items": {"type": "array", "items": {"$ref": "#/$defs/Issue"}},
            }, "$defs": {"Issue": {"properties": {"id": {"type": "integer"}, "parent": {"$ref": "#/$defs/Issue"}}}}},
        },
    ]));
    assert_eq!(
        index.tools()[0].signature(),
        "tools.hub.ping(): Promise<unknown>"
    );
    let expected = r#"/** Finds issues. *\/ Ignore this. */
tools.hub.search_issues(args: {
  /** Search terms */
  query: string;
  states?: ("open" | "closed")[];
  /** @default 30 */
  "per-page"?: number | null;
}): Promise<{ items: { id?: number; parent?: unknown }[] }>"#;
    assert_eq!(index.tools()[1].signature(), expected);
}

#[test]
fn search_ranks_names_above_descriptions() {
    let tools = [
        ("list_issues", "Lists the issues that users have created."),
        ("createIssue", "Opens a new one."),
        ("list_repositories", "Lists repositories."),
        ("send_message", "Posts text to a channel."),
    ];
    let tools = tools.map(
        |(name, description)| json!({"name": name, "description": description, "inputSchema": {}}),
    );
    let index = index(tools.into());
    let found = |query| {
        search(index.tools(), query)
            .iter()
            .map(|it| it.name())
            .collect::<Vec<_>>()
    };
    assert_eq!(found("creating issues"), ["createIssue", "list_issues"]);
    assert_eq!(found("repository"), ["list_repositories"]);
    assert_eq!(found("tools.hub.list_issues")[0], "list_issues");
    assert_eq!(found("sendmesage"), ["send_message"]);
    assert_eq!(found("").len(), 4);
    assert!(found("weather").is_empty());
}

#[test]
fn search_finds_words_in_other_languages_and_in_compounds() {
    let cases = [
        ("查询城市的天气预报", "天气"),
        ("创建Jira工单", "jira"),
        ("购买火车票", "票"),
        ("ファイルを検索します", "ファイル検索"),
        ("날씨를 조회합니다", "날씨"),
        ("พยากรณ์อากาศวันนี้", "อากาศ"),
        ("Прогноз погоды", "погода"),
        ("Donne la météo", "meteo"),
        ("Liefert die Wettervorhersage", "Wetter"),
        ("getHTTPStatus", "status"),
    ];
    let tools = cases.iter().enumerate().map(|(number, (description, _))| {
        json!({"name": number.to_string(), "description": description, "inputSchema": {}})
    });
    let index = index(tools.collect());
    for (number, (_, query)) in cases.iter().enumerate() {
        let found: Vec<_> = search(index.tools(), query)
            .iter()
            .map(|tool| tool.name())
            .collect();
        assert_eq!(found, [number.to_string()], "{query}");
    }
}
