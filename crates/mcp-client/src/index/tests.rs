use boon::{Compiler, Schemas};
use serde_json::{Value, json};

use super::*;

fn index(tools: Value) -> ToolIndex {
    let document = Document::parse(&tools.to_string()).unwrap();
    let tools = document.root().children().map(crate::listing::usable_tool);
    ToolIndex::new("hub", &Catalog::new(tools.map(Result::unwrap).collect()))
}

impl IndexedTool {
    pub(super) fn validate(&self, arguments: &Value) -> Result<(), String> {
        self.validate_within(arguments, STEPS_MAX)
    }

    fn validate_within(&self, arguments: &Value, steps_max: usize) -> Result<(), String> {
        let (json, never) = (arguments.to_string(), CancellationToken::new());
        self.arguments_within(&json, Checks::Schema, steps_max, &never)
            .map(drop)
    }
}

/// A client's tool, whose arguments nobody validates again.
fn client_tool(schema: &Value) -> Arc<IndexedTool> {
    let document =
        Document::parse(&json!({"name": "act", "inputSchema": schema}).to_string()).unwrap();
    let tool = crate::listing::usable_tool(document.root()).unwrap();
    Arc::clone(&ToolIndex::new("", &Catalog::new(vec![tool])).tools()[0])
}

/// Whether another implementation accepts a value.
fn reference_validator(schema: &Value) -> impl Fn(&Value) -> bool + use<> {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler
        .add_resource("urn:original", schema.clone())
        .unwrap();
    let original = compiler.compile("urn:original", &mut schemas).unwrap();
    move |value: &Value| schemas.validate(value, original).is_ok()
}

pub(super) fn tool(schema: Value) -> Arc<IndexedTool> {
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
        let accepts = reference_validator(&schema);
        let tool = tool(schema.clone());
        assert!(tool.signature().ends_with("): Promise<unknown>"));
        for _ in 0..20 {
            let arguments = json!({"x": random.value(2)});
            if tool.validate(&arguments).is_err() {
                rejected += 1;
                assert!(!accepts(&arguments), "{schema} {arguments}");
            }
        }
    }
    assert!(rejected > 200, "only {rejected} values were rejected");
}

impl Random {
    /// A schema that simplification leaves whole.
    fn plain_schema(&mut self, depth: u32) -> Value {
        let (kind, size) = (self.below(if depth == 0 { 12 } else { 20 }), self.below(4));
        let pick = |names: &[&'static str]| names[size as usize % names.len()];
        match kind {
            0 => json!({"type": pick(&["integer", "string", "array", "object"])}),
            1 => json!({"type": ["null", "number", "boolean"]}),
            2 => json!({"const": self.value(1)}),
            3 => {
                json!({"enum": [size as f64, "ab", {"b": 1, "a": 1}, [self.value(0), self.value(0)]]})
            }
            4 => {
                json!({pick(&["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"]): self.below(4)})
            }
            5 => json!({pick(&["minLength", "maxLength"]): self.below(3)}),
            6 => {
                json!({pick(&["minItems", "maxItems", "minProperties", "maxProperties"]): self.below(4)})
            }
            7 => json!({"multipleOf": size + 1}),
            8 => json!({"uniqueItems": true}),
            9 => json!({"required": ["a", pick(&["b", "c"])]}),
            10 => json!({"pattern": pick(&["^a", "b$", "^.$", "c"])}),
            11 => json!(size > 0),
            12 => json!({"not": self.plain_schema(depth - 1)}),
            13 | 14 => {
                json!({"anyOf": [self.plain_schema(depth - 1), self.plain_schema(depth - 1)]})
            }
            15 => json!({"allOf": [self.plain_schema(depth - 1), self.plain_schema(depth - 1)]}),
            16 => {
                json!({"prefixItems": [self.plain_schema(depth - 1)], "items": self.plain_schema(depth - 1)})
            }
            17 => json!({"propertyNames": self.plain_schema(depth - 1)}),
            _ => json!({
                "properties": {"a": self.plain_schema(depth - 1)},
                "additionalProperties": self.plain_schema(depth - 1),
            }),
        }
    }
}

#[test]
fn validation_agrees_with_another_implementation() {
    let seed = common::util::clock::now_ms();
    println!("seed {seed}");
    let mut random = Random(seed);
    for _ in 0..400 {
        let schema = json!({"properties": {"x": random.plain_schema(3)}});
        let (accepts, tool) = (reference_validator(&schema), client_tool(&schema));
        for _ in 0..20 {
            let arguments = json!({"x": random.value(2)});
            let outcome = tool.validate(&arguments);
            assert_eq!(
                outcome.is_ok(),
                accepts(&arguments),
                "{schema} {arguments}: {outcome:?}"
            );
        }
    }
}

#[test]
fn patterns_agree_with_another_implementation() {
    let seed = common::util::clock::now_ms();
    println!("seed {seed}");
    let mut random = Random(seed);
    let atoms = [
        r"\p{Lu}",
        r"\P{L}",
        r"[\p{Greek}\d]",
        "[^é]",
        "é",
        "(ü|ß😀)",
        "[à-ÿ]",
        ".",
        r"\w",
        r"[^\W]",
        r"\S",
        "(?i:Ü)",
        r"\cJ",
    ];
    let characters = [
        'a', 'Z', '7', ' ', '\n', 'é', 'ü', 'Ü', 'ß', 'Ω', 'ω', '中', '😀', '\u{d7ff}',
    ];
    for _ in 0..60 {
        let mut pick = |parts: &[&'static str]| parts[random.below(parts.len() as u64) as usize];
        let counts = ["", "*", "{1,2}"];
        let parts = [
            pick(&["^", ""]),
            pick(&atoms),
            pick(&counts),
            pick(&atoms),
            pick(&counts),
            pick(&["$", ""]),
        ];
        let schema = json!({"properties": {"x": {"pattern": parts.concat()}}});
        let (accepts, tool) = (reference_validator(&schema), client_tool(&schema));
        for length in (0..40).map(|round| round % 4) {
            let text: String = (0..length)
                .map(|_| characters[random.below(characters.len() as u64) as usize])
                .collect();
            let arguments = json!({"x": text});
            assert_eq!(
                tool.validate(&arguments).is_ok(),
                accepts(&arguments),
                "{schema} {arguments}"
            );
        }
    }
}

#[test]
fn patterns_of_wide_classes_are_small_and_enforced() {
    let fields = (0..64).map(|number| {
        let pattern = format!(r"^[\p{{L}} ]{{1,{}}}$", 100 + number);
        (format!("f{number}"), json!({"pattern": pattern}))
    });
    let tool = client_tool(&json!({"properties": Value::from_iter(fields)}));
    assert_eq!(
        tool.validate(&json!({"f0": "Zoë 中", "f63": "é".repeat(163)})),
        Ok(())
    );
    for wrong in ["R2".to_owned(), "é".repeat(164), "😀".to_owned()] {
        let reason = tool.validate(&json!({"f63": wrong})).unwrap_err();
        assert!(reason.contains("does not match pattern"), "{reason}");
    }
    assert!(
        tool.validator().bytes < 4 << 20,
        "{}",
        tool.validator().bytes
    );

    let huge = client_tool(
        &json!({"properties": {"x": {"pattern": "((a{1000}){1000}){1000}", "type": "string"}}}),
    );
    assert_eq!(huge.validate(&json!({"x": "b"})), Ok(()));
    assert!(huge.validate(&json!({"x": 1})).is_err());
}

#[test]
fn work_follows_the_arguments_and_stops_at_the_first_violations() {
    let choices: Vec<_> = (0..200)
        .map(|number| json!({"const": format!("c{number}")}))
        .collect();
    let tool = client_tool(&json!({"properties": {"x": {"items": {"anyOf": choices}}}}));
    let reason = tool
        .validate_within(&json!({"x": vec![1; 10_000]}), 10_000)
        .unwrap_err();
    assert!(
        reason.starts_with("at '/x/0': value must be 'c0'; "),
        "{reason}"
    );
    assert_eq!(reason.matches("value must be").count(), 6);
    assert_eq!(
        tool.validate_within(&json!({"x": vec!["c199"; 10_000]}), 100_000),
        Ok(())
    );

    let unique = client_tool(&json!({"properties": {"x": {"uniqueItems": true}}}));
    let mut rows: Vec<_> = (0..5_000).map(|id| json!({"id": id, "a": 0})).collect();
    rows.push(json!({"a": 0.0, "id": 7}));
    let reason = unique
        .validate_within(&json!({"x": rows}), 200_000)
        .unwrap_err();
    assert_eq!(reason, "at '/x': items at 7 and 5000 are equal");
}

#[test]
fn endless_validation_is_cut_short() {
    let bounds: Vec<_> = (0..1000)
        .map(|number| json!({"minimum": -number}))
        .collect();
    let text: String = (0..2000_u32).map(|number| format!("{number:b}")).collect();
    for (subschema, value) in [
        (json!({"items": {"allOf": bounds}}), json!(vec![1; 1000])),
        (json!({"pattern": "1[01]{500}x"}), json!(text)),
    ] {
        let (schema, arguments) = (json!({"properties": {"x": subschema}}), json!({"x": value}));
        let reason = client_tool(&schema)
            .validate_within(&arguments, 50_000)
            .unwrap_err();
        assert!(reason.contains("takes too long"), "{reason}");
        assert_eq!(
            tool(schema.clone()).validate_within(&arguments, 50_000),
            Ok(())
        );

        let abandoned = CancellationToken::new();
        abandoned.cancel();
        let outcome = tool(schema).arguments(&arguments.to_string(), Checks::Schema, &abandoned);
        assert_eq!(outcome.unwrap_err(), "the call was cancelled");
    }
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
