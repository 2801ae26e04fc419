//! Ranks tools by how well they match a query, with BM25 over names, descriptions and field names.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::Value;

use super::{IndexedTool, names};
use crate::Tool;

/// The usual parameters of BM25: how quickly repeats of a word stop counting, and how much length is penalized.
const SATURATION: f64 = 1.2;
const LENGTH_PENALTY: f64 = 0.75;
/// A word in a tool's name counts as this many in its description.
const NAME_WEIGHT: f64 = 4.0;
/// Maximum number of words that are read from one text.
const WORDS_MAX: usize = 400;
const QUERY_WORDS_MAX: usize = 32;

/// The weighted words of one tool.
pub(super) struct Terms {
    weights: HashMap<String, f64>,
    length: f64,
}

impl Terms {
    pub fn of(server: &str, tool: &Tool) -> Self {
        let mut weights = HashMap::new();
        let mut add = |text: &str, weight: f64| {
            for word in words(text).take(WORDS_MAX) {
                *weights.entry(word).or_default() += weight;
            }
        };
        add(&tool.name, NAME_WEIGHT);
        add(server, NAME_WEIGHT / 2.0);
        add(&tool.description, 1.0);
        let fields = tool
            .input_schema
            .get("properties")
            .and_then(Value::as_object);
        for name in fields.into_iter().flat_map(|it| it.keys()).take(WORDS_MAX) {
            add(name, 0.5);
        }
        let length = weights.values().sum();
        Self { weights, length }
    }
}

/// Splits prose, `snake_case` and `camelCase` into stemmed lower-case words.
fn words(text: &str) -> impl Iterator<Item = String> {
    let parts = text.split(|it: char| !it.is_alphanumeric());
    parts.flat_map(|part| {
        let characters: Vec<char> = part.chars().take(64).collect();
        let humps = characters.chunk_by(|a, b| !(a.is_lowercase() && b.is_uppercase()));
        let stems = humps.map(|hump| stem(&hump.iter().collect::<String>().to_lowercase()));
        stems.collect::<Vec<_>>()
    })
}

/// Removes common English endings, so that "creating issues" finds `create_issue`.
fn stem(word: &str) -> String {
    let strip = |word: &str, endings: &[&str]| {
        let mut stems = endings.iter().filter_map(|it| word.strip_suffix(it));
        stems.find(|it| it.len() >= 3).unwrap_or(word).to_owned()
    };
    match word.ends_with("ss") {
        true => word.to_owned(),
        false => strip(&strip(word, &["ies", "ing", "ed", "es", "s"]), &["e", "y"]),
    }
}

/// Returns the tools that match a query, best first. A query without words matches all tools in their given order.
pub fn search<'a>(tools: &'a [Arc<IndexedTool>], query: &str) -> Vec<&'a IndexedTool> {
    let query_words: BTreeSet<_> = words(query).take(QUERY_WORDS_MAX).collect();
    if query_words.is_empty() {
        return tools.iter().map(Arc::as_ref).collect();
    }
    let count = tools.len() as f64;
    let mean_length = tools.iter().map(|it| it.terms().length).sum::<f64>() / count;
    let mut scores = vec![0.0_f64; tools.len()];
    for word in &query_words {
        let weights: Vec<_> = tools
            .iter()
            .map(|it| it.terms().weights.get(word))
            .collect();
        let containing = weights.iter().flatten().count() as f64;
        let rarity = ((count - containing + 0.5) / (containing + 0.5)).ln_1p();
        for ((score, weight), tool) in scores.iter_mut().zip(weights).zip(tools) {
            let length = 1.0 - LENGTH_PENALTY + LENGTH_PENALTY * tool.terms().length / mean_length;
            *score += weight.map_or(0.0, |it| {
                rarity * it * (SATURATION + 1.0) / (it + SATURATION * length)
            });
        }
    }
    let name = query.trim().trim_start_matches("tools.");
    for (score, tool) in scores.iter_mut().zip(tools) {
        if names::is_same(name, tool.name()) || names::is_same(name, &tool.full_name()) {
            *score = f64::INFINITY;
        }
    }
    let scored = scores.into_iter().zip(tools.iter().map(Arc::as_ref));
    let mut ranked: Vec<_> = scored.filter(|(score, _)| *score > 0.0).collect();
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
    if ranked.is_empty() {
        let misspelled = names::nearest(name, tools.iter().map(Arc::as_ref), |it| it.name());
        return misspelled.into_iter().collect();
    }
    ranked.into_iter().map(|(_, tool)| tool).collect()
}
