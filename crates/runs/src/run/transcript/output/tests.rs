//! Tests of retaining, paging and following console output.

use worker_protocol::ConsoleLine;

use super::*;
use crate::run::types::Event;

fn line(level: ConsoleLevel, text: &str) -> ConsoleLine {
    ConsoleLine {
        level: level as i32,
        text: text.to_owned(),
        is_chunk: false,
    }
}

fn log(text: &str) -> ConsoleLine {
    line(ConsoleLevel::Log, text)
}

fn lines_page(output: &Output, offset: u64, limit: u64) -> OutputPage {
    output.page(OutputQuery::Lines { offset, limit })
}

fn bytes_page(output: &Output, offset: u64, limit: u64) -> OutputPage {
    output.page(OutputQuery::Bytes { offset, limit })
}

/// Reads all pages by line, as a client would.
fn read_by_lines(output: &Output, limit: u64) -> String {
    let mut text = String::new();
    let mut offset = 1;
    loop {
        let page = lines_page(output, offset, limit);
        text += &page.data;
        assert!(page.next_line_offset >= offset, "the offset moved backward");
        if !page.has_more {
            return text;
        }
        assert!(page.next_line_offset > offset, "stuck at {offset}");
        offset = page.next_line_offset;
    }
}

fn read_by_bytes(output: &Output, limit: u64) -> String {
    let mut text = String::new();
    let mut offset = 0;
    loop {
        let page = bytes_page(output, offset, limit);
        text += &page.data;
        if !page.has_more {
            return text;
        }
        assert!(page.next_byte_offset > offset, "stuck at {offset}");
        offset = page.next_byte_offset;
    }
}

#[test]
fn levels_have_prefixes() {
    let mut output = Output::new(1000);
    for level in [
        ConsoleLevel::Log,
        ConsoleLevel::Debug,
        ConsoleLevel::Info,
        ConsoleLevel::Warn,
        ConsoleLevel::Error,
    ] {
        output.push(&line(level, "x"));
    }
    assert_eq!(output.render(), "x\nx\n[INFO] x\n[WARN] x\n[ERROR] x\n");
    assert_eq!(output.bytes_dropped(), 0);
}

#[test]
fn nothing_is_dropped_up_to_the_limit() {
    let mut output = Output::new(90);
    let mut whole = String::new();
    for letter in ["a", "b", "c"] {
        output.push(&log(&letter.repeat(29)));
        whole += &letter.repeat(29);
        whole.push('\n');
    }
    assert_eq!(output.bytes_dropped(), 0);
    assert_eq!(output.render(), whole);
    output.push(&log("d"));
    assert!(output.bytes_dropped() > 0);
    assert_eq!(output.bytes_total(), 92);
}

#[test]
fn keeps_head_and_tail_and_marks_the_gap() {
    let mut output = Output::new(1000);
    for number in 0..10_000 {
        output.push(&log(&format!("line {number}")));
        assert!(output.head.len() + output.tail.len() <= 1000);
    }
    let text = output.render();
    assert!(text.starts_with("line 0\nline 1\n"));
    assert!(text.ends_with("line 9998\nline 9999\n"));
    let marker = format!("[... {} bytes left out ...]\n", output.bytes_dropped());
    assert!(text.contains(&marker));
    assert_eq!(
        text.len() - marker.len() + output.bytes_dropped() as usize,
        output.bytes_total() as usize
    );
}

#[test]
fn one_huge_line_keeps_its_start_and_its_end() {
    let mut output = Output::new(100);
    output.push(&line(
        ConsoleLevel::Info,
        &format!("first{}last", "é".repeat(5000)),
    ));
    let text = output.render();
    assert!(text.starts_with("[INFO] firsté"), "{text}");
    assert!(text.ends_with("élast\n"), "{text}");
    assert_eq!(output.bytes_total(), 7 + 5 + 10_000 + 4 + 1);
    assert_eq!(output.lines_total, 1);

    let page = lines_page(&output, 1, 10);
    assert_eq!((page.start_line, page.end_line), (1, 1));
    assert!(page.data.starts_with("[INFO] first") && page.data.ends_with("last\n"));
    assert!(page.data.contains("bytes left out"));
    assert!(!page.has_more);
    assert_eq!(page.next_line_offset, 2);
}

#[test]
fn paging_by_lines_and_bytes_gives_everything_once() {
    let mut output = Output::new(36_000);
    let mut whole = String::new();
    for number in 0..2_000_u32 {
        let text = match number % 7 {
            0 => String::new(),
            1 => "two\nlines".to_owned(),
            2 => "ünïcödé 🦀".repeat(3),
            _ => format!("line {number}"),
        };
        output.push(&log(&text));
        whole += &text;
        whole.push('\n');
    }
    assert_eq!(output.bytes_dropped(), 0);
    assert!(!output.tail.is_empty(), "both halves are in use");
    assert_eq!(output.render(), whole);
    for limit in [1, 7, 100, 5000] {
        assert!(read_by_lines(&output, limit) == whole, "by {limit} lines");
    }
    for limit in [1, 3, 4096, 1 << 22] {
        assert!(read_by_bytes(&output, limit) == whole, "by {limit} bytes");
    }

    // Any line can be found by its number.
    let by_line: Vec<_> = whole.split_inclusive('\n').collect();
    assert_eq!(output.lines_total, by_line.len() as u64);
    for number in (1..=by_line.len()).step_by(97) {
        let page = lines_page(&output, number as u64, 1);
        assert_eq!(page.data, by_line[number - 1]);
        assert_eq!(
            (page.start_line, page.end_line),
            (number as u64, number as u64)
        );
        let same = bytes_page(&output, page.start_byte, page.data.len() as u64);
        assert_eq!(same.data, page.data);
        assert_eq!(
            (same.start_line, same.end_line),
            (number as u64, number as u64)
        );
        assert_eq!(same.next_line_offset, number as u64 + 1);
    }
}

#[test]
fn pages_jump_over_the_gap_and_keep_their_numbers() {
    let mut output = Output::new(1000);
    let mut by_line = Vec::new();
    for number in 1..=5000 {
        output.push(&log(&format!("line {number}")));
        by_line.push(format!("line {number}\n"));
    }
    let mut offset = 1;
    let mut seen = 0;
    loop {
        let page = lines_page(&output, offset, 10);
        let expected: String =
            by_line[page.start_line as usize - 1..page.end_line as usize].concat();
        assert_eq!(page.data, expected);
        seen += page.data.len() as u64;
        offset = page.next_line_offset;
        if !page.has_more {
            break;
        }
    }
    assert_eq!(seen + output.bytes_dropped(), output.bytes_total());
    assert_eq!(offset, 5001);
    assert_eq!(read_by_bytes(&output, 64).len() as u64, seen);

    // An offset in the gap yields the first line after it. An offset at the end yields nothing and does not advance.
    let page = lines_page(&output, 2000, 1);
    assert!(page.start_line > 2000);
    assert_eq!(page.data, by_line[page.start_line as usize - 1]);
    let page = lines_page(&output, 5001, 10);
    assert_eq!(
        (page.data.as_str(), page.next_line_offset, page.has_more),
        ("", 5001, false)
    );
    let page = bytes_page(&output, output.bytes_total(), 10);
    assert_eq!(
        (page.data.as_str(), page.next_byte_offset),
        ("", output.bytes_total())
    );
}

#[test]
fn polling_during_output_misses_no_lines() {
    let mut output = Output::new(1 << 16);
    let mut offset = 1;
    let mut read = String::new();
    let mut whole = String::new();
    for number in 0..1000 {
        output.push(&log(&format!("line {number}")));
        whole += &format!("line {number}\n");
        if number % 3 == 0 {
            let page = lines_page(&output, offset, 100);
            read += &page.data;
            offset = page.next_line_offset;
        }
    }
    read += &lines_page(&output, offset, 100).data;
    assert_eq!(read, whole);
}

#[test]
fn empty_lines_are_bounded_too() {
    let mut output = Output::new(4096);
    for _ in 0..100_000 {
        output.push(&log(""));
    }
    assert!(output.head.entry_count() + output.tail.entry_count() <= 4096 / ENTRY_BYTES_MIN);
    assert!(
        output.retained_bytes() < 5 * 4096,
        "{}",
        output.retained_bytes()
    );
    assert_eq!(output.bytes_total(), 100_000);
    assert_eq!(output.lines_total, 100_000);
}

#[test]
fn a_tiny_limit_works() {
    for bytes_max in 1..20 {
        let mut output = Output::new(bytes_max);
        for _ in 0..10 {
            output.push(&line(ConsoleLevel::Error, "é🦀é\n🦀"));
        }
        assert!(output.head.len() + output.tail.len() <= bytes_max as usize);
        assert_eq!(output.bytes_total(), 10 * 22);
        assert_eq!(output.lines_total, 20);
        read_by_lines(&output, 1);
        read_by_bytes(&output, 1);
        let mut cursor = Cursor::default();
        while !output.next(&mut cursor).is_empty() {}
    }
}

/// What a client makes of the events so far.
#[derive(Default)]
struct Client {
    cursor: Cursor,
    lines: Vec<(u64, ConsoleLevel, String)>,
    gaps: Vec<(u64, u64, u64)>,
    exact: String,
}

impl Client {
    fn read(&mut self, output: &Output) {
        loop {
            let mut events = output.next(&mut self.cursor);
            if events.is_empty() {
                if !output.has_partial(&self.cursor) {
                    return;
                }
                events.push(output.next_partial(&mut self.cursor));
            }
            for event in events {
                match event {
                    Event::Line {
                        seq,
                        level,
                        text,
                        rest,
                    } => {
                        self.exact += &rest.unwrap_or_else(|| format!("{text}\n"));
                        self.lines.push((seq, level, text));
                    }
                    Event::Partial { text, .. } => self.exact += &text,
                    Event::Gap {
                        seq,
                        dropped,
                        dropped_bytes,
                    } => self.gaps.push((seq, dropped, dropped_bytes)),
                    Event::End(_) => unreachable!("the record sends it"),
                }
            }
        }
    }

    fn texts(&self) -> Vec<&str> {
        self.lines.iter().map(|line| line.2.as_str()).collect()
    }
}

#[test]
fn a_follower_gets_each_entry_once_with_its_level() {
    let mut output = Output::new(1 << 16);
    let mut client = Client::default();
    output.push(&line(ConsoleLevel::Warn, "a\nb"));
    output.push(&log(""));
    client.read(&output);
    client.read(&output);
    assert_eq!(
        client.lines,
        [
            (1, ConsoleLevel::Warn, "a\nb".to_owned()),
            (2, ConsoleLevel::Log, String::new()),
        ]
    );
    output.push(&log("c"));
    assert_eq!(output.cursor_after(2), client.cursor);
    client.read(&output);
    assert_eq!(client.lines[2..], [(3, ConsoleLevel::Log, "c".to_owned())]);
    assert_eq!(output.cursor_after(99), client.cursor);
}

#[test]
fn slow_follower_receives_a_gap() {
    let mut output = Output::new(1000);
    for number in 1..=1000 {
        output.push(&log(&format!("line {number}")));
    }
    let mut client = Client::default();
    client.read(&output);
    for (number, _, text) in &client.lines {
        assert_eq!(*text, format!("line {number}"));
    }
    let last = output.tail.first_entry;
    let missed = 1000 - client.lines.len() as u64;
    assert_eq!(client.gaps, [(last, missed, output.bytes_dropped())]);
    // A follower that reconnects inside the gap gets only the rest of the gap.
    let mut late = Client {
        cursor: output.cursor_after(500),
        ..Client::default()
    };
    late.read(&output);
    assert_eq!(late.gaps[0].1, last - 500);
}

#[test]
fn writes_are_visible_at_once_and_lines_stay_whole() {
    for (chunks, lines) in [
        (&["12", "50\n"][..], &["1250"][..]),
        (&["a\r", "\nb\r", "\n"], &["a\r", "b\r"]),
        (&["\r25%", "\r50%", "\n"], &["\r25%", "\r50%"]),
        (&["25%\r", "50%\rdo", "ne\n"], &["25%\r", "50%\r", "done"]),
        (&["a", "\n", "\n"], &["a", ""]),
    ] {
        let mut output = Output::new(1000);
        let mut client = Client::default();
        for (index, chunk) in chunks.iter().enumerate() {
            output.write(ConsoleLevel::Log, chunk);
            client.read(&output);
            let written = chunks[..=index].concat();
            assert_eq!(client.exact, written);
            assert_eq!(output.render(), written);
            assert_eq!(read_by_bytes(&output, 2), written);
        }
        assert_eq!(client.texts(), lines);
    }
}

#[test]
fn streams_keep_their_order() {
    let mut output = Output::new(1000);
    output.write(ConsoleLevel::Log, "Total: ");
    output.push(&log("42"));
    output.write(ConsoleLevel::Log, "a");
    output.write(ConsoleLevel::Error, "\r1");
    output.write(ConsoleLevel::Error, "\r2\n");
    output.write(ConsoleLevel::Log, "b");
    assert_eq!(read_by_lines(&output, 1), "Total: 42\na[ERROR] \r1\r2\n");
    output.end_line();
    assert_eq!(output.render(), "Total: 42\na[ERROR] \r1\r2\nb\n");
}

#[test]
fn single_bytes_are_retained_up_to_the_limit_and_bounded_beyond_it() {
    let mut output = Output::new(4096);
    for count in 1..=100_000 {
        output.write(ConsoleLevel::Log, "x");
        assert!(count > 4096 || output.bytes_dropped() == 0);
        assert!(output.retained_bytes() < 8 * 4096);
    }
    output.end_line();
    assert_eq!(output.bytes_total() - output.bytes_dropped(), 4096);
}

#[test]
fn every_reader_agrees_with_any_sequence_of_writes() {
    const CHUNKS: [&str; 7] = ["é", "\n", "\r", "a\nb", "\r🦀", "c\r\n", "long long line"];
    for mut choices in 0..CHUNKS.len().pow(4) {
        let (mut whole, mut small) = (Output::new(1000), Output::new(choices as u64 % 23 + 1));
        let (mut client, mut small_client) = (Client::default(), Client::default());
        let mut written = String::new();
        for _ in 0..4 {
            let chunk = CHUNKS[choices % CHUNKS.len()];
            choices /= CHUNKS.len();
            written += chunk;
            whole.write(ConsoleLevel::Log, chunk);
            client.read(&whole);
            assert_eq!(client.exact, written);
            assert_eq!(read_by_bytes(&whole, 3), written);
            let lines_bytes = written.rfind('\n').map_or(0, |index| index + 1);
            assert_eq!(read_by_lines(&whole, 2), written[..lines_bytes]);

            small.write(ConsoleLevel::Log, chunk);
            small_client.read(&small);
            assert_eq!(small.bytes_total(), written.len() as u64);
            read_by_bytes(&small, 3);
            let lines = read_by_lines(&small, 2);
            assert!(small.bytes_dropped() > 0 || lines == written[..lines_bytes]);
        }
    }
}
