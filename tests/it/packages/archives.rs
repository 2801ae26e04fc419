//! Unusual archives that npm installs.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use serde_json::json;

use super::registry::{gzip, plain_tar};
use super::{Registry, assert_import_fails, result, start_node_with_registry};

#[tokio::test(flavor = "multi_thread")]
async fn archives_that_npm_accepts_are_installed() {
    // Each of these files takes a header block and a data block.
    let tar = plain_tar(&[
        ("package.json", "{}"),
        ("README.md", "text"),
        ("index.js", "exports.id = 'complete'"),
    ]);
    let mut bad_header = tar.clone();
    bad_header[1024] ^= 1;
    let registry = Registry::start().await;
    let node = start_node_with_registry(&registry, &[]).await;
    for (name, archive) in [
        ("plain", tar.clone()),
        ("members", [gzip(&tar[..1024]), gzip(&tar[1024..])].concat()),
        ("padded", [gzip(&tar), vec![0; 5000]].concat()),
        ("bad-header", gzip(&bad_header)),
    ] {
        registry.publish_archive(&format!("{name}@1.0.0"), json!({}), &archive);
        let code = format!("require('{name}').id");
        assert_eq!(result(&node, None, &code).await, "complete", "{name}");
    }
    for (name, archive, words) in [
        ("truncated", &tar[..2570], "not a complete .tgz"),
        ("text", &[b'x'; 5000][..], "no package.json"),
    ] {
        registry.publish_archive(&format!("{name}@1.0.0"), json!({}), archive);
        assert_import_fails(&node, None, name, "package_damaged", words).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn files_with_legacy_names_stay_apart() {
    let archive = |names: &[&[u8]]| {
        let mut tar = tar::Builder::new(Vec::new());
        for name in [&[&b"package.json"[..]], names].concat() {
            let mut header = tar::Header::new_gnu();
            header.set_size(2);
            let path = [b"package/", name].concat();
            tar.append_data(&mut header, OsStr::from_bytes(&path), &b"{}"[..])
                .expect("writing to memory succeeds");
        }
        tar.into_inner().expect("writing to memory succeeds")
    };
    let registry = Registry::start().await;
    let node = start_node_with_registry(&registry, &[]).await;
    registry.publish_archive(
        "legacy@1.0.0",
        json!({}),
        &archive(&[b"M\xFCller", b"M\xF6ller"]),
    );
    let code = "require('fs').readdirSync(require('path').dirname(require.resolve('legacy/package.json')))";
    assert_eq!(
        result(&node, None, code).await,
        json!(["M%F6ller", "M%FCller", "package.json"])
    );
    registry.publish_archive(
        "both@1.0.0",
        json!({}),
        &archive(&[b"M\xFCller", b"M%FCller"]),
    );
    assert_import_fails(&node, None, "both", "package_damaged", "not UTF-8").await;
}
