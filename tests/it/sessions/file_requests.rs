//! Files sent with a request to run code, and files returned in its response.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use reqwest::Client;
use serde_json::{Value, json};

use crate::support::Node;

#[tokio::test(flavor = "multi_thread")]
async fn run_accepts_and_returns_files() {
    let node = Node::start(&[]).await;
    for session in [None, Some("s")] {
        let mut request = json!({
            "code": "import fs from 'fs'; import { twice } from './lib/twice.ts'; fs.mkdirSync('out');
                fs.writeFileSync('out/bytes', fs.readFileSync('bytes').reverse());
                fs.writeFileSync('out/text', twice('ä')); fs.writeFileSync('out/large', Buffer.alloc(2e6))",
            "files": {"lib/twice.ts": "export const twice = (it: string) => it + it", "./bytes": {"base64": "AP8="}},
            "return_files": ["out", "/workspace/bytes"],
            "session": session,
            "idempotency_key": "once",
        });
        let expected =
            json!({"bytes": {"base64": "AP8="}, "out/bytes": {"base64": "/wA="}, "out/text": "ää"});
        for _ in 0..2 {
            let (_, reply) = node.exec(request.clone()).await;
            assert_eq!(reply["files"], expected, "{reply}");
            assert_eq!(reply["status"], "failed", "{reply}");
            assert_eq!(reply["error"]["code"], "result_too_large", "{reply}");
        }
        for (code, error_code) in [("1", "file_not_found"), ("throw 1", "script_error")] {
            let missing = json!({"code": code, "return_files": ["missing"], "session": session});
            assert_eq!(node.exec(missing).await.1["error"]["code"], error_code);
        }
        request["files"]["other"] = "".into();
        assert_eq!(node.exec(request).await.1["code"], "idempotency_conflict");
        for (files, code) in [
            (json!({"../a": ""}), "invalid_request"),
            (json!({"a": {"base64": "?"}}), "invalid_request"),
            (json!({"a": "", "a/b": ""}), "file_conflict"),
        ] {
            let (_, reply) = node
                .exec(json!({"code": "1", "files": files, "session": session}))
                .await;
            assert_eq!(reply["code"], code, "{reply}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn multipart_form_carries_code_files_and_options() {
    let node = Node::start(&[]).await;
    let part = |names: &str, text: &str| {
        format!("--B\r\nContent-Disposition: form-data; {names}\r\n\r\n{text}\r\n")
    };
    let form = [
        part(r#"name="file"; filename="a.txt""#, "one"),
        part(r#"name="in/b.txt"; filename="x""#, "two"),
        part(r#"name="return_files""#, "."),
        part(r#"name="code"; filename="main.js""#, "input + 1"),
        "--B--\r\n".to_owned(),
    ];
    let send = async |parts: &[String]| {
        let request = Client::new()
            .post(node.url("/api/exec?input=2"))
            .body(parts.concat());
        let reply = request
            .header("content-type", "multipart/form-data; boundary=B")
            .send()
            .await;
        reply
            .expect("a response")
            .json::<Value>()
            .await
            .expect("JSON")
    };
    let reply = send(&form).await;
    assert_eq!(reply["result"], 3, "{reply}");
    assert_eq!(reply["files"], json!({"a.txt": "one", "in/b.txt": "two"}));
    assert_eq!(send(&form[..4]).await["code"], "invalid_request");
    assert_eq!(send(&form[4..]).await["field"], "code");

    for (names, text, files) in [
        (
            r#"name=file; filename="=?utf-8?B?TcOkcnouY3N2?="; filename*=utf-8''M%C3%A4rz.csv"#,
            "x",
            json!({"März.csv": "x"}),
        ),
        (
            "name=file; filename*=UTF-8''M%C3%A4rz.csv",
            "x",
            json!({"März.csv": "x"}),
        ),
        (
            r#"name="file"; filename="a%22b.csv""#,
            "x",
            json!({"a\"b.csv": "x"}),
        ),
        (r#"name="file"; filename="""#, "", json!({})),
    ] {
        let reply = send(&[&[part(names, text)], &form[2..]].concat()).await;
        assert_eq!(reply["result"], 3, "{names}: {reply}");
        let returned = reply.get("files").cloned().unwrap_or_else(|| json!({}));
        assert_eq!(returned, files, "{names}");
    }
    for names in [
        r#"name=file; filename="""#,
        "name=file; filename*=x",
        "name=file; filename*=utf-8''..%2Fa",
    ] {
        let reply = send(&[&[part(names, "x")], &form[2..]].concat()).await;
        assert_eq!(reply["code"], "invalid_request", "{names}: {reply}");
    }
}

#[tokio::test]
async fn upload_is_decoded_by_its_content_encoding() {
    let node = Node::start(&["--workspace-mb", "1"]).await;
    let gzip = |bytes: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder
            .write_all(bytes)
            .expect("writing to memory succeeds");
        encoder.finish().expect("writing to memory succeeds")
    };
    for (encoding, body, status) in [
        ("gzip", gzip(b"text"), 201),
        ("gzip", b"not compressed".to_vec(), 400),
        ("gzip", gzip(&vec![0; 2 << 20]), 413),
        ("br", b"other".to_vec(), 415),
    ] {
        let request = Client::new().put(node.url("/api/sessions/s/files/a"));
        let reply = request
            .header("content-encoding", encoding)
            .body(body)
            .send()
            .await;
        assert_eq!(reply.expect("a response").status(), status);
    }
    let stored = node.get("/api/sessions/s/files/a").await.text().await;
    assert_eq!(stored.expect("a body"), "text");
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_links_to_the_files_that_the_code_changed() {
    let node = Node::start(&[]).await;
    let run = async |code: &str| {
        let code = format!(
            "var fs = require('fs'), write = (path) => fs.writeFileSync(path, 'ab'); {code}"
        );
        let request = json!({"code": code, "session": "s", "files": {"given": ""}});
        node.exec(request).await.1
    };
    for (code, expected) in [
        (
            "fs.mkdirSync('d'); write('d/a ?#'); write('/tmp/t'); throw 1",
            &["/tmp/t", "d/a ?#"][..],
        ),
        ("fs.readFileSync('/tmp/t'); fs.chmodSync('d', 0o700)", &[]),
        (
            "write('gone'); fs.rmSync('gone'); fs.mkdirSync('.git'); write('.git/HEAD')",
            &[],
        ),
        (
            "fs.renameSync('d', 'e'); write('given')",
            &["e/a ?#", "given"],
        ),
    ] {
        let reply = run(code).await;
        let files = reply["changed_files"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let paths: Vec<_> = files.iter().map(|file| file["path"].clone()).collect();
        assert_eq!(paths, expected, "{reply}");
        for file in files {
            let response = reqwest::get(node.url(file["url"].as_str().expect("a URL"))).await;
            let contents = response.expect("a response").text().await.expect("a body");
            assert_eq!((contents.as_str(), &file["bytes"]), ("ab", &json!(2)));
        }
    }
    let reply = run("for (let i = 0; i < 25; i++) write(`${i}`)").await;
    assert_eq!(reply["changed_files"].as_array().map(Vec::len), Some(20));
    assert_eq!(reply["changed_files_omitted"], 5);
}
