//! `mcp-v8 docs --search`: ranks the manual's sections with BM25.
//!
//! The manual is about a megabyte of text, so each search scans it instead of using an index.

use std::fmt;

use common::util::bm25;

use super::headings::headings;
use super::{INDEX, ManualPage};

/// What a word adds to the score if it is in the section's heading, or in the page's title.
const HEADING_BONUS: f64 = 2.0;
const PAGE_TITLE_BONUS: f64 = 0.7;
/// Multiplies the score of a section that has a query of several words verbatim, such as a flag.
const PHRASE_FACTOR: f64 = 1.5;
/// The changelog mentions every feature, but explains none.
const CHANGELOG_FACTOR: f64 = 0.4;
const EXCERPT_CHARS_MAX: usize = 110;
/// How many words of a long line are shown before the first match.
const EXCERPT_LEADING_WORDS: usize = 4;
/// Words that questions contain, but that say nothing about their subject.
const STOP_WORDS: [&str; 22] = [
    "a", "an", "and", "are", "can", "do", "does", "for", "how", "i", "in", "is", "it", "my", "of",
    "on", "or", "the", "to", "what", "when", "with",
];

/// The text from one heading to the next, of any level.
struct Section {
    page: &'static str,
    page_title: String,
    /// The heading's title and anchor, or `None` for the page's introduction.
    heading: Option<(String, String)>,
    text: &'static str,
}

/// A section that matches a query.
#[derive(Debug)]
pub struct Match {
    /// The argument with which `mcp-v8 docs` prints the section.
    pub reference: String,
    title: String,
    excerpt: String,
}

impl fmt::Display for Match {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}  ({})", self.reference, self.title)?;
        if !self.excerpt.is_empty() {
            write!(formatter, "\n    {}", self.excerpt)?;
        }
        Ok(())
    }
}

/// Returns up to `count_max` sections that contain words of `query`, best first.
pub fn search(manual: &[ManualPage], query: &str, count_max: usize) -> Vec<Match> {
    let terms = query_terms(query);
    let phrase = query.trim().to_lowercase();
    let is_phrase = stems(query).count() > 1;
    let pages = manual.iter().filter(|page| page.path != INDEX);
    let sections: Vec<Section> = pages.flat_map(sections).collect();
    let counts: Vec<WordCounts> = sections
        .iter()
        .map(|section| WordCounts::new(section.text, &terms))
        .collect();
    let total_words: f64 = counts.iter().map(|count| count.words).sum();
    let average_words = total_words / counts.len() as f64;
    let rarities: Vec<f64> = (0..terms.len()).map(|term| rarity(&counts, term)).collect();

    let mut ranked = Vec::new();
    for (section, count) in sections.iter().zip(&counts) {
        if count.matched_terms() == 0 {
            continue;
        }
        let mut score = section.score(&terms, &rarities, count, average_words);
        if is_phrase && section.text.to_lowercase().contains(&phrase) {
            score *= PHRASE_FACTOR;
        }
        if section.page.ends_with("CHANGELOG") {
            score *= CHANGELOG_FACTOR;
        }
        ranked.push((score, section));
    }
    ranked.sort_by(|left, right| right.0.total_cmp(&left.0));
    let best = ranked.into_iter().take(count_max);
    best.map(|(_, section)| section.to_match(&terms, &phrase))
        .collect()
}

/// How many words a text has, and how often it has each term of the query.
struct WordCounts {
    words: f64,
    terms: Vec<f64>,
}

impl WordCounts {
    fn new(text: &str, terms: &[String]) -> Self {
        let mut counts = Self {
            words: 0.0,
            terms: vec![0.0; terms.len()],
        };
        for stem in stems(text) {
            counts.words += 1.0;
            if let Some(index) = terms.iter().position(|term| *term == stem) {
                counts.terms[index] += 1.0;
            }
        }
        counts
    }

    fn matched_terms(&self) -> usize {
        self.terms.iter().filter(|count| **count > 0.0).count()
    }
}

/// The inverse document frequency of the term with this index.
fn rarity(counts: &[WordCounts], term: usize) -> f64 {
    let containing = counts.iter().filter(|count| count.terms[term] > 0.0);
    bm25::rarity(counts.len(), containing.count())
}

impl Section {
    fn score(
        &self,
        terms: &[String],
        rarities: &[f64],
        count: &WordCounts,
        average_words: f64,
    ) -> f64 {
        let heading = self
            .heading
            .as_ref()
            .map_or(&self.page_title, |(title, _)| title);
        let in_heading = WordCounts::new(heading, terms);
        let in_page_title = WordCounts::new(&self.page_title, terms);
        // "Secrets" is a better heading for that word than "Rotating the cluster secret".
        let heading_share = in_heading.matched_terms() as f64 / in_heading.words.max(1.0);
        let heading_bonus = HEADING_BONUS * (0.5 + heading_share);
        let mut score = 0.0;
        let mut matched = 0.0;
        for (index, rarity) in rarities.iter().enumerate() {
            let weight = bm25::saturation(count.terms[index], count.words / average_words)
                + heading_bonus * in_heading.terms[index].min(1.0)
                + PAGE_TITLE_BONUS * in_page_title.terms[index].min(1.0);
            score += rarity * weight;
            if weight > 0.0 {
                matched += 1.0;
            }
        }
        // A section that has all the words should outrank one that only repeats some of them.
        score * (matched / terms.len() as f64).powi(2)
    }

    fn to_match(&self, terms: &[String], phrase: &str) -> Match {
        let page = self.page.trim_start_matches("../");
        let (reference, title) = match &self.heading {
            Some((title, anchor)) => (
                format!("{page}#{anchor}"),
                format!("{}: {title}", self.page_title),
            ),
            None => (page.to_owned(), self.page_title.clone()),
        };
        Match {
            reference,
            title,
            excerpt: excerpt(self.text, terms, phrase),
        }
    }
}

fn sections(page: &ManualPage) -> Vec<Section> {
    let headings = headings(page.text);
    let mut sections = Vec::new();
    for (index, heading) in headings.iter().enumerate() {
        let next = headings.get(index + 1);
        let end = next.map_or(page.text.len(), |next| next.offset);
        sections.push(Section {
            page: page.path,
            page_title: headings[0].title.clone(),
            heading: (index > 0).then(|| (heading.title.clone(), heading.anchor.clone())),
            text: &page.text[heading.offset..end],
        });
    }
    sections
}

/// The distinct stems of a query. Stop words count only if the query has nothing else.
fn query_terms(query: &str) -> Vec<String> {
    let is_stop_word = |word: &str| STOP_WORDS.contains(&word.to_lowercase().as_str());
    let has_subject = !words(query).all(is_stop_word);
    let mut terms: Vec<String> = words(query)
        .filter(|word| !(has_subject && is_stop_word(word)))
        .map(stem)
        .collect();
    terms.sort();
    terms.dedup();
    terms
}

/// Splits at punctuation too, so that `idle_secs` finds `--idle-secs`.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric())
        .filter(|word| !word.is_empty())
}

fn stems(text: &str) -> impl Iterator<Item = String> {
    words(text).map(stem)
}

/// Removes English inflections, so that "forks", "forked" and "forking" are equal. The result need not be a word.
fn stem(word: &str) -> String {
    const STEM_BYTES_MIN: usize = 3;
    let mut stem = word.to_lowercase();
    for suffixes in [&["s"][..], &["ing", "ed", "e"], &["i", "y"]] {
        let shorter = suffixes.iter().find_map(|suffix| stem.strip_suffix(suffix));
        if let Some(length) = shorter.map(str::len)
            && length >= STEM_BYTES_MIN
        {
            stem.truncate(length);
        }
    }
    // "Running" has lost its suffix, but still has the doubled consonant.
    if let [_, _, .., previous, last] = stem.as_bytes()
        && previous == last
        && last.is_ascii_alphabetic()
    {
        stem.pop();
    }
    stem
}

/// The first line below the heading that has the most terms, shortened around its first match.
fn excerpt(text: &str, terms: &[String], phrase: &str) -> String {
    let matched_terms = |text: &str| WordCounts::new(text, terms).matched_terms();
    let lines: Vec<&str> = text
        .lines()
        .skip(1)
        .filter(|line| words(line).next().is_some() && !line.trim_start().starts_with("```"))
        .collect();
    // `max_by_key` returns the last of equal lines.
    let best = lines
        .into_iter()
        .rev()
        .max_by_key(|line| (matched_terms(line), line.to_lowercase().contains(phrase)));
    let line: Vec<&str> = best.unwrap_or_default().split_whitespace().collect();
    let whole = line.join(" ");
    if whole.chars().count() <= EXCERPT_CHARS_MAX {
        return whole;
    }
    let first_match = line.iter().position(|word| matched_terms(word) > 0);
    let start = first_match
        .unwrap_or(0)
        .saturating_sub(EXCERPT_LEADING_WORDS);
    let rest = line[start..].join(" ");
    let shown: String = rest.chars().take(EXCERPT_CHARS_MAX).collect();
    let prefix = if start > 0 { "…" } else { "" };
    let suffix = if shown.len() < rest.len() { "…" } else { "" };
    format!("{prefix}{shown}{suffix}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: &[ManualPage] = &[
        ManualPage {
            path: INDEX,
            text: "# Index\nSecrets, forks and hosts\n",
        },
        ManualPage {
            path: "network",
            text: "# Network\nAllow a host, and the net is open.\n## Rules\nPass `--allow-net`. A secret needs a rule.\n\
                   ## Secrets\nCode never sees the value.\n```sh\n# not a heading\n```\n",
        },
        ManualPage {
            path: "reference/sessions",
            text: "# Sessions\n## Copies\nA fork, a fork and a fork.\n## Limits\nA session is forked on any host.\n",
        },
    ];

    fn references(query: &str) -> Vec<String> {
        let matches = search(MANUAL, query, 10);
        matches.into_iter().map(|found| found.reference).collect()
    }

    #[test]
    fn a_heading_outranks_a_mention() {
        assert_eq!(references("SECRET"), ["network#secrets", "network#rules"]);
    }

    #[test]
    fn an_exact_heading_outranks_a_longer_one() {
        let text = "# Page\n## Rotating the cluster secret\nA secret.\n## Secrets\nCode sees only placeholders.\n";
        let manual = [ManualPage { path: "page", text }];
        assert_eq!(search(&manual, "secret", 1)[0].reference, "page#secrets");
    }

    #[test]
    fn all_words_outrank_a_repeated_one() {
        let found = references("how do I fork to a host?");
        assert_eq!(found[0], "reference/sessions#limits");
        assert_eq!(found.len(), 3);
    }

    #[test]
    fn a_verbatim_flag_outranks_its_words() {
        assert_eq!(references("--allow-net"), ["network#rules", "network"]);
    }

    #[test]
    fn unknown_words_and_punctuation_match_nothing() {
        for query in ["zebra", "", "--", "日本語"] {
            assert!(references(query).is_empty(), "{query}");
        }
    }

    #[test]
    fn the_number_of_matches_is_limited() {
        assert_eq!(search(MANUAL, "a", 2).len(), 2);
    }

    #[test]
    fn inflections_have_one_stem() {
        for forms in [
            "fork forks forked forking",
            "run runs running",
            "retry retries retried",
            "restore restores restored restoring",
            "process processes",
            "key keys",
            "cancel cancelled",
        ] {
            assert_eq!(query_terms(forms).len(), 1, "{forms}");
        }
    }

    #[test]
    fn a_match_shows_its_title_and_its_best_line() {
        assert_eq!(
            search(MANUAL, "value", 1)[0].to_string(),
            "network#secrets  (Network: Secrets)\n    Code never sees the value."
        );
    }

    #[test]
    fn a_long_line_is_shortened_around_the_match() {
        let text = format!("# Title\n{0}needle {0}", "äöü ".repeat(60));
        let shown = excerpt(&text, &query_terms("needle"), "needle");
        assert!(shown.starts_with("…äöü äöü äöü äöü needle"), "{shown}");
        assert_eq!(shown.chars().count(), EXCERPT_CHARS_MAX + 2);
    }
}
