//! Checks that `edit` changes only the text that a call names.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::*;

/// The file after the edit, or `None` if the edit is refused.
fn edited(contents: &[u8], old: &str, new: &str, replace_all: bool) -> Option<Vec<u8>> {
    let input = EditInput {
        file_path: "a".to_owned(),
        old_string: old.to_owned(),
        new_string: new.to_owned(),
        replace_all: Some(replace_all),
    };
    let limit = TimeLimit::start(Duration::MAX, CancellationToken::new());
    edit("a", contents, &input, &limit)
        .ok()
        .map(|file| file.contents)
}

#[track_caller]
fn check(text: &str, old: &str, new: &str, expected: Option<&str>, replace_all: bool) {
    let actual = edited(text.as_bytes(), old, new, replace_all)
        .map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(
        actual.as_deref(),
        expected,
        "{old:?} to {new:?} in {text:?}"
    );
}

#[test]
fn refuses_text_that_is_absent_or_ambiguous() {
    for all in [false, true] {
        check("let d = a - b; i--;", "—", ",", None, all);
        check("a - b", "a —", "a +", None, all);
        check("a b\n\n", "\u{a0}", "", None, all);
        check("a\nb", " \n", "", None, all);
        check("-\n", "—", "", None, all);
        check("it's", "’", "", None, all);
        assert_eq!(edited(b"a\xe9", "a", "b", all).unwrap(), b"b\xe9");
        assert_eq!(edited(b"a\xe9", "a", "😀", all), None);
        let western = edited(b"Zo\xe9;\xe9tat", "Zoé", "Noël", all);
        assert_eq!(western.unwrap(), b"No\xebl;\xe9tat");
        let wide = edited(b"\xff\xfea\0b\0", "ab", "é", all);
        assert_eq!(wide.unwrap(), b"\xff\xfe\xe9\0");
        let damaged = edited(b"\xef\xbb\xbf a\xff", "a", "b", all);
        assert_eq!(damaged.unwrap(), b"\xef\xbb\xbf b\xff");
        assert_eq!(edited(b"\x83A", "A", "b", all), None);
    }
    check("a - b\n", "a — b", "c", None, true);
    check("aaa", "aa", "b", None, false);
    check("ééé", "éé", "b", None, false);
    check("a\nb a\r\nb", "a\nb", "c", None, false);
}

#[test]
fn refuses_a_huge_result() {
    check(&"a".repeat(10_000), "a", &"b".repeat(10_000), None, true);
}

#[test]
fn keeps_line_endings_and_punctuation() {
    for all in [false, true] {
        check(
            "\u{FEFF}a\rb\r\n",
            "a",
            "$&$'$`$$",
            Some("\u{FEFF}$&$'$`$$\rb\r\n"),
            all,
        );
        check("a\r\nb\r\n", "\nb", "", Some("a\r\n"), all);
    }
    check("a\nb a\r\nb", "a\nb", "c\nd", Some("c\nd c\r\nd"), true);
    check("a\r\nb\n", "\r\n", "\n", Some("a\nb\n"), true);
    check("a\r\nb\n", "\n", "\r\n", Some("a\r\nb\r\n"), true);
    check(
        "“a”  \r\nz",
        "\"a\"",
        "\"a\"\nb",
        Some("“a”  \r\nb\r\nz"),
        false,
    );
    check("“a” ", "\"a\"", "\"a\"\nb", Some("“a” \nb"), false);
    check("“a”", "\"a\"", "\"a\"\n", Some("“a”\n"), false);
    check(
        "x \n“a”\ny \n",
        "x\n\"a\"\ny\n",
        "x\ny\n",
        Some("x \ny \n"),
        false,
    );
}

struct Random(u32);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (self.0 as usize * bound) >> 32
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len())]
    }
}

/// A line as a careless model copies it.
fn retype(line: &str) -> String {
    line.trim_end()
        .replace(['“', '”'], "\"")
        .replace('’', "'")
        .replace('—', "-")
        .replace('\u{a0}', " ")
}

#[test]
fn random_edits_change_only_the_named_words() {
    const PUNCTUATION: &[&str] = &[
        " ", "“", "”", "\"", "’", "—", "-", "\u{a0}", "😀", "$&", "\\", "\t",
    ];
    let mut random = Random(getrandom::u32().unwrap());
    println!("seed {}", random.0);
    for _ in 0..2000 {
        let count = 1 + random.below(8);
        let is_exact = random.below(2) == 0;
        let mut text = random.pick(&["", "\u{FEFF}"]).to_owned();
        let mut copied = Vec::new();
        for row in 0..count {
            let [left, right] = [(); 2].map(|()| random.pick(PUNCTUATION));
            let line = format!(
                "a{row}{left}b{row}{right}c{row}{}",
                random.pick(&["", "", "  ", "\t"])
            );
            text += &line;
            text += random.pick(if row + 1 < count {
                &["\n", "\r\n"]
            } else {
                &["\n", "\r\n", ""]
            });
            copied.push(if is_exact { line } else { retype(&line) });
        }
        let first = random.below(count);
        let quoted = &copied[first..count.min(first + 1 + random.below(5))];
        let words = [(); 2].map(|()| {
            format!(
                "{}{}",
                random.pick(&["a", "b", "c"]),
                first + random.below(quoted.len())
            )
        });
        let rename = |text: &str| text.replace(&words[0], "x").replace(&words[1], "renamed");
        let old = quoted.join("\n");
        check(
            &text,
            &old,
            &rename(&old),
            Some(&rename(&text)),
            is_exact && random.below(2) == 0,
        );
    }
}
