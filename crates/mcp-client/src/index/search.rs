//! Ranks tools by how well they match a query, with BM25 over names, descriptions and field names.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use common::util::bm25;
use common::util::json_document::Node;

use super::{IndexedTool, names};
use crate::Tool;

/// A word in a tool's name counts as this many in its description.
const NAME_WEIGHT: f64 = 4.0;
/// Maximum number of words that are read from one text.
const WORDS_MAX: usize = 400;
const QUERY_WORDS_MAX: usize = 32;
/// A query word of this many bytes, which is one Chinese character, also matches inside longer words.
const FRAGMENT_BYTES_MIN: usize = 3;
/// Each Latin letter, with its accented forms.
const ACCENTS: [&str; 16] = [
    "aàáâãäåāăą",
    "cçćč",
    "dďđ",
    "eèéêëēėęě",
    "gğ",
    "iìíîïīįı",
    "lłľ",
    "nñńň",
    "oòóôõöøōő",
    "rř",
    "sśşšș",
    "tťţț",
    "uùúûüūůűų",
    "yýÿ",
    "zźżž",
    "kķ",
];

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
        let schema = tool.input_schema.document();
        let fields = schema.root().get("properties");
        for field in fields.into_iter().flat_map(Node::children).take(WORDS_MAX) {
            add(&field.key(), 0.5);
        }
        let length = weights.values().sum();
        Self { weights, length }
    }

    /// The weight of the best word that contains `fragment`, such as a compound or an inflected form.
    fn fragment_weight(&self, fragment: &str) -> Option<&f64> {
        let containing = self
            .weights
            .iter()
            .filter(|(word, _)| word.contains(fragment));
        containing
            .map(|(_, weight)| weight)
            .max_by(|a, b| a.total_cmp(b))
    }
}

/// Splits prose, `snake_case` and `camelCase` into stemmed lower-case words. In a script without spaces between words,
/// each pair of adjacent characters counts as a word.
fn words(text: &str) -> impl Iterator<Item = String> {
    let parts = text.split(|character: char| !character.is_alphanumeric());
    parts.flat_map(|part| {
        let characters: Vec<char> = part.chars().take(WORDS_MAX).collect();
        let is_same_word = |a: &char, b: &char| {
            is_unspaced(*a) == is_unspaced(*b) && !(a.is_lowercase() && b.is_uppercase())
        };
        let mut words: Vec<String> = Vec::new();
        for run in characters.chunk_by(is_same_word) {
            if is_unspaced(run[0]) {
                words.extend(
                    run.windows(run.len().min(2))
                        .map(|pair| pair.iter().collect::<String>()),
                );
            } else {
                let letters = run.iter().take(64).flat_map(|letter| letter.to_lowercase());
                words.push(stem(&letters.map(without_accent).collect::<String>()));
            }
        }
        words
    })
}

/// Thai, Lao, Burmese, Khmer, Japanese and Chinese; also Korean, which attaches particles to its words.
fn is_unspaced(character: char) -> bool {
    matches!(
        u32::from(character),
        0x0E00..=0x0EFF | 0x1000..=0x109F | 0x1780..=0x17FF | 0x3005..=0x9FFF | 0xAC00..=0xD7AF | 0xF900..=0xFAFF | 0xFF66..=0xFF9F | 0x2_0000..=0x3_FFFF
    )
}

fn without_accent(letter: char) -> char {
    if letter.is_ascii() {
        return letter;
    }
    let forms = ACCENTS.iter().find(|forms| forms.contains(letter));
    forms
        .and_then(|forms| forms.chars().next())
        .unwrap_or(letter)
}

/// Removes the last letter of a long word outside ASCII, which is often its inflection.
fn fragment(word: &str) -> &str {
    match word.char_indices().skip(4).last() {
        Some((last, _)) if !word.is_ascii() => &word[..last],
        _ => word,
    }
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
    let mean_length = tools.iter().map(|it| it.terms().length).sum::<f64>() / tools.len() as f64;
    let mut scores = vec![0.0_f64; tools.len()];
    // Parts of words are weak evidence, so they count only if no whole word matches.
    let matches_fragments = !query_words.iter().any(|word| {
        tools
            .iter()
            .any(|tool| tool.terms().weights.contains_key(word))
    });
    for word in &query_words {
        let mut weights: Vec<_> = tools
            .iter()
            .map(|it| it.terms().weights.get(word))
            .collect();
        if matches_fragments && word.len() >= FRAGMENT_BYTES_MIN {
            weights = tools
                .iter()
                .map(|tool| tool.terms().fragment_weight(fragment(word)))
                .collect();
        }
        let rarity = bm25::rarity(tools.len(), weights.iter().flatten().count());
        for ((score, weight), tool) in scores.iter_mut().zip(weights).zip(tools) {
            let length = tool.terms().length / mean_length;
            *score += weight.map_or(0.0, |weight| rarity * bm25::saturation(*weight, length));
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
