//! Tests that stateless runs share neither state nor random numbers.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use serde_json::{Value, json};

use crate::support::Node;

/// The forks of one zygote each get a distinct value from every source of randomness.
#[tokio::test(flavor = "multi_thread")]
async fn forks_get_distinct_random_numbers() {
    let runs = crate::support::repetitions(300, 3_000);
    let server = Node::start(&["--runs-max", "16", "--runs-ready", "8"]).await;
    let drawn: Vec<Value> = stream::iter(0..runs)
        .map(async |_| {
            let code = "[Math.random(), crypto.randomUUID(), crypto.getRandomValues(new Uint32Array(2)).join(),
                require('crypto').randomUUID(), require('crypto').randomBytes(8).join()]";
            server.run(code).await["result"].take()
        })
        .buffer_unordered(8)
        .collect()
        .await;
    for source in 0..5 {
        let different: BTreeSet<String> = drawn
            .iter()
            .map(|values| values[source].to_string())
            .collect();
        assert!(!different.contains("null"));
        assert_eq!(different.len(), runs, "source {source}");
    }
    assert_eq!(server.execution_stats().await["zygote_starts"], 1);
}

/// Changes to the global object, built-in prototypes or prelude prototypes are invisible to later runs. Only one
/// process is pre-forked, so the runs are sequential.
#[tokio::test(flavor = "multi_thread")]
async fn state_does_not_leak_between_runs() {
    let server = Node::start(&["--runs-ready", "1"]).await;
    let dirty = "globalThis.leak = 1; var leakedVar = 1; let leakedLet = 1; \
                 Object.prototype.polluted = 1; Array.prototype.map = () => 'bad'; \
                 JSON.stringify = () => '\"bad\"'; URL.prototype.toString = () => 'bad'; \
                 console.log = () => {}; Promise.prototype.then = null; Math.random = () => 4; \
                 Symbol.for('leak').description";
    let clean = "console.log('seen'); [typeof leak, typeof leakedVar, typeof leakedLet, \
                 'polluted' in {}, [1].map(x => x + 1), JSON.stringify({a: 1}), \
                 String(new URL('http://a/')), Math.random() < 1, typeof input]";
    for _ in 0..20 {
        let got = server
            .exec_ok(json!({"code": dirty, "input": "secret"}))
            .await;
        assert!(got["status"] != "crashed", "{got}");
        let got = server.run(clean).await;
        let expected = json!([
            "undefined",
            "undefined",
            "undefined",
            false,
            [2],
            "{\"a\":1}",
            "http://a/",
            true,
            "undefined"
        ]);
        assert_eq!(got["result"], expected, "{got}");
        assert_eq!(got["output"], "seen\n");
    }
}

/// Buffers and objects of many sizes reuse the huge page pool and overflow it. With 24 MiB, a run has no pool.
#[tokio::test(flavor = "multi_thread")]
async fn reused_memory_is_zeroed_and_does_not_overlap() {
    let server = Node::start(&[]).await;
    let code = "const live = [];
        const isAll = (bytes, value) => bytes[0] === value && Buffer.compare(bytes.subarray(1), bytes.subarray(0, -1)) === 0;
        for (let mark = 1; mark < 200; mark++) {
            const bytes = new Uint8Array(200_000 + mark * 377_911 % input);
            if (!isAll(bytes, 0)) throw new Error(`buffer ${mark} has old data`);
            live.push({ mark, bytes: bytes.fill(mark), array: Array(input / 100).fill(mark) });
            if (live.length < 8) continue;
            const [old] = live.splice(mark % 7, 1);
            if (!isAll(old.bytes, old.mark) || old.array.some((value) => value !== old.mark)) throw new Error(`${old.mark} changed`);
            old.bytes.buffer.transfer(0);
        }
        live.length";
    for (memory_mb, bytes_max) in [(256, 4_500_000), (64, 900_000), (24, 100_000)] {
        let request = json!({"code": code, "input": bytes_max, "memory_mb": memory_mb});
        let execution = server.wait(&server.submit(request).await).await;
        assert_eq!(execution["result"], 7, "{memory_mb} MiB: {execution}");
    }
}

/// The warm-up leaves no variable, match or locale setting behind. The expected values are those of Node.js.
#[tokio::test(flavor = "multi_thread")]
async fn warm_up_is_invisible() {
    let server = Node::start(&[]).await;
    let code = "[typeof rows, typeof date, RegExp.lastMatch, new Date(0).getHours(), 1234.5.toLocaleString('de'),
        new Date(0).toLocaleTimeString('en-GB', { timeZone: 'Asia/Tokyo' })]";
    let expected = json!(["undefined", "undefined", "", 0, "1.234,5", "09:00:00"]);
    assert_eq!(server.run(code).await["result"], expected);
}
