//! Schema tests that need no worker. Pattern matching is tested in `tests/it/tasks/programs/schemas.rs`.

use super::*;

fn verdict(schema: Value, value: Value) -> Result<(), String> {
    validate(schema, &value, &Matches::default())
}

#[test]
fn javascript_patterns_are_valid_and_malformed_ones_are_not() {
    let deep = format!("{}a{}", "(".repeat(2000), ")".repeat(2000));
    for (pattern, is_valid) in [
        ("^(?!x)", true),
        (r"(?<=a)(b)\1", true),
        (r"(?<n>a)\k<n>", true),
        ("[^]", true),
        (r"[\w-.]", true),
        (r"^\p{Extended_Pictographic}+$", true),
        ("(?i)yes", true),
        ("(", false),
        ("[b-a]", false),
        (r"\p{Nothing}", false),
        (&deep, false),
    ] {
        for schema in [
            json!({ "pattern": pattern }),
            json!({"patternProperties": {pattern: true}}),
            json!({"$schema": "http://json-schema.org/draft-07/schema#", "items": [{"pattern": pattern}]}),
        ] {
            let checked = check(&schema.to_string());
            assert_eq!(checked.is_ok(), is_valid, "{schema}: {checked:?}");
        }
    }
}

#[test]
fn patterns_that_javascript_lacks_are_matched_in_the_node() {
    let schema = json!({"items": {"pattern": r"(?i)^é\p{L}{1,200}$"}});
    assert_eq!(verdict(schema.clone(), json!(["Été", "éa"])), Ok(()));
    let reason = verdict(schema, json!(["Été", "é1"])).unwrap_err();
    assert!(
        reason.contains("'é1' does not match pattern '(?i)^é"),
        "{reason}"
    );
}

#[test]
fn data_that_looks_like_a_keyword_is_not_rewritten() {
    let data = json!({"pattern": "(?!x)", "multipleOf": 0.01});
    assert_eq!(verdict(json!({ "const": data }), data), Ok(()));
}

#[test]
fn a_large_value_gets_its_verdict_without_an_error_for_each_item_and_branch() {
    let branches: Vec<_> = (0..200).map(|number| json!({"const": number})).collect();
    for draft in [
        "https://json-schema.org/draft/2020-12/schema",
        "http://json-schema.org/draft-06/schema#",
    ] {
        let schema = json!({"$schema": draft, "required": ["y"], "properties": {"x": {"items": {"anyOf": branches}}}});
        assert_eq!(
            verdict(schema.clone(), json!({"x": vec![199; 200], "y": 1})),
            Ok(())
        );
        let reason = verdict(schema.clone(), json!({"x": vec![-1; 200], "y": 1})).unwrap_err();
        assert!(reason.starts_with("at '/x': it does not match"), "{reason}");
        assert_eq!(
            verdict(schema, json!({"x": vec![0; 200]})).unwrap_err(),
            "missing properties 'y'"
        );
    }
    let closed = json!({"allOf": [{"items": {"anyOf": branches}}], "unevaluatedItems": false});
    assert_eq!(verdict(closed, json!(vec![0; 200])), Ok(()));
    let (mut deep_schema, mut deep_value) =
        (json!({"items": {"anyOf": branches}}), json!(vec![0; 200]));
    for _ in 0..120 {
        (deep_schema, deep_value) = (json!({"items": deep_schema}), json!([deep_value]));
    }
    assert_eq!(verdict(deep_schema, deep_value), Ok(()));
}

#[test]
fn multiples_are_decimal() {
    for (divisor, number, fits) in [
        (0.01, 19.99, true),
        (0.01, -0.07, true),
        (0.1, 0.3, true),
        (0.1, 0.0, true),
        (1e-8, 1e308, true),
        (0.01, 19.995, false),
        (0.1, 0.1 + 0.2, false),
        (0.01, 1e-300, false),
        (2.0, 7.0, false),
    ] {
        let schema = json!({ "multipleOf": divisor });
        assert_eq!(verdict(schema, json!(number)).is_ok(), fits, "{number}");
    }
    let prices = json!({"items": {"multipleOf": 0.01}});
    let reason = verdict(prices, json!([19.99, 19.99, 0.005])).expect_err("half a cent");
    assert!(
        reason.contains("0.005 is not multipleOf 0.01") && !reason.contains("19.99"),
        "{reason}"
    );
    assert!(verdict(json!({"not": {"multipleOf": 0.01}}), json!(19.99)).is_err());
}

#[test]
fn decimal_multiples_agree_with_integer_arithmetic() {
    let mut state = common::util::clock::now_ms();
    println!("seed {state}");
    let mut below = |bound: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) % bound
    };
    for _ in 0..200 {
        let (divisor, scale) = (1 + below(50), below(9));
        let number = divisor * below(100_000) + below(2);
        let scaled = |digits: u64| -> Value {
            serde_json::from_str(&format!("{digits}e-{scale}")).expect("a number")
        };
        let fits = verdict(json!({"multipleOf": scaled(divisor)}), scaled(number)).is_ok();
        let expected = number.is_multiple_of(divisor);
        assert_eq!(fits, expected, "{number} / {divisor}, e-{scale}");
    }
}

#[test]
fn the_text_to_match_is_bounded() {
    let mut schema = json!({"allOf": vec![json!({"pattern": "a"}); 100]});
    assert!(Queries::of(&mut schema, &json!("a".repeat(1000))).is_ok());
    assert!(Queries::of(&mut schema, &json!("a".repeat(60_000))).is_err());
}
