use common::config::PythonRequirement as Requirement;

use super::*;

const MARKER: &str = "python_version >= '3.9' and (os_name == \"nt\" or extra == 'Fast_IO')";

fn platform() -> Platform {
    Platform {
        python: "3.14.0".to_owned(),
        abi_version: "2026_0".to_owned(),
    }
}

fn page() -> String {
    let hash = "ab".repeat(32);
    let links = [
        ("a_b-1.0-py2.py3-none-any.whl", ""),
        (
            "a_b-1.10-cp314-cp314-pyemscripten_2026_0_wasm32.whl",
            "data-requires-python='>=3.9,<4'",
        ),
        ("a_b-1.10-py3-none-any.whl", ""),
        ("a_b-2.0rc1-1-py3-none-any.whl", ""),
        ("a_b-3-py3-none-any.whl", "data-yanked"),
        (
            "a_b-4-py3-none-any.whl",
            "data-requires-python=\"&gt;&#61;3.15\"",
        ),
        ("a_b-5-cp314-cp314-manylinux_2_28_x86_64.whl", ""),
        ("a_b-6-cp314-cp314-pyodide_2025_0_wasm32.whl", ""),
        ("a_b-7-py2-none-any.whl", ""),
        ("a_b-8.tar.gz", ""),
        ("other-9-py3-none-any.whl", ""),
    ];
    let links =
        links.map(|(file, more)| format!("<a {more} href=\"../{file}#sha256={hash}\">é</a>"));
    links.concat() + "<A HREF=a_b-10-py3-none-any.whl>no hash</A>"
}

fn wheel() -> Vec<u8> {
    let metadata = "Name: a\r\nRequires-Dist: b\r\n >=1\r\n\r\nRequires-Dist: text";
    let mut zip = Vec::new();
    let mut directory = Vec::new();
    for (path, text) in [
        ("a/x.py", ""),
        ("_b.abi3.so", ""),
        ("a.libs/c.so", ""),
        ("a-1.dist-info/METADATA", metadata),
    ] {
        let mut entry = [0; 46];
        entry[..4].copy_from_slice(b"PK\x01\x02");
        entry[20] = text.len() as u8;
        entry[28] = path.len() as u8;
        entry[42] = zip.len() as u8;
        directory.extend(entry.into_iter().chain(path.bytes()));
        zip.extend(b"PK\x03\x04");
        zip.extend([0; 26].into_iter().chain(text.bytes()));
    }
    let mut end = vec![0; 22];
    end[..4].copy_from_slice(b"PK\x05\x06");
    end[16] = zip.len() as u8;
    [zip, directory, end].concat()
}

#[test]
fn matches_requirements() {
    for (text, accepted, rejected) in [
        ("a==1.0", "1", "1.post1"),
        ("a ==1.0.*", "1.0.9", "1.1"),
        ("a[x, y] (>=1, !=1.5.*)", "1.6", "1.5.2"),
        ("a~=1.4.0", "1.4.7", "1.5"),
        ("a~=1.4", "1.9", "2"),
        ("a<2", "1.9rc1", "2rc1"),
        ("a>2", "2.0.1", "2.post1"),
    ] {
        let requirement = Requirement::parse(text).expect(text);
        assert!(
            requirement.accepts(accepted) && !requirement.accepts(rejected),
            "{text}"
        );
    }
    for text in [
        "",
        "a @ https://a.example/a.whl",
        "a=1",
        "a>1,b",
        "a[x",
        "a[x-]",
        "a->1",
        "a~=1",
    ] {
        assert_eq!(Requirement::parse(text), None, "{text}");
    }
}

#[test]
fn evaluates_markers() {
    for (marker, extra, expected) in [
        (MARKER, "", Some(false)),
        (MARKER, "fast-io", Some(true)),
        (
            "os_name=='posix' or os_name=='nt' and extra=='x'",
            "",
            Some(true),
        ),
        ("'linux' not in sys_platform", "", Some(true)),
        ("python_full_version < '3.8.1'", "", Some(false)),
        ("colour == 'red'", "", None),
        ("(os_name == 'nt'", "", None),
    ] {
        assert_eq!(platform().evaluate(marker, extra), expected, "{marker}");
    }
    assert_eq!(platform().evaluate(&"(".repeat(100_000), ""), None);
}

#[test]
fn lists_usable_wheels_by_preference() {
    let links = usable_wheels(&page(), "a-b", &platform());
    let addresses: Vec<_> = links.iter().map(|link| &link.address).collect();
    assert_eq!(
        addresses,
        [
            "../a_b-1.10-cp314-cp314-pyemscripten_2026_0_wasm32.whl",
            "../a_b-1.0-py2.py3-none-any.whl",
            "../a_b-2.0rc1-1-py3-none-any.whl",
            "../a_b-3-py3-none-any.whl",
        ]
    );
    assert_eq!(links.iter().position(|link| link.is_yanked), Some(3));
}

#[test]
fn reads_wheel_metadata() {
    let metadata = WheelMetadata::read(&wheel()).unwrap();
    assert_eq!(metadata.imports, ["_b", "a"]);
    assert_eq!(metadata.requires, ["b >=1"]);
}

/// Replaces, removes or repeats a few bytes.
fn mutated(original: &[u8], seed: u64) -> Vec<u8> {
    let mut state = seed;
    let mut below = |bound: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) as usize % bound
    };
    let mut bytes = original.to_vec();
    for _ in 0..=below(4) {
        let at = below(bytes.len());
        match below(3) {
            0 => bytes[at] = below(256) as u8,
            1 => bytes.insert(at, original[below(original.len())]),
            _ => {
                bytes.remove(at);
            }
        }
    }
    bytes
}

#[test]
fn damaged_input_never_panics_or_yields_unsafe_names() {
    let check = |seed| {
        let text = |original: &str| {
            String::from_utf8_lossy(&mutated(original.as_bytes(), seed)).into_owned()
        };
        for link in usable_wheels(&text(&page()), "a-b", &platform()) {
            assert!(!link.file_name.contains('/'));
            assert_eq!(link.sha256.len(), 64);
        }
        if let Some(metadata) = WheelMetadata::read(&mutated(&wheel(), seed)) {
            assert!(!metadata.imports.concat().contains(['/', '.']));
        }
        let lines = [text(&format!("a.b[x]>=1.0rc1,!=2.*; {MARKER}"))];
        for requirement in platform()
            .requirements(&lines, "fast-io")
            .unwrap_or_default()
        {
            assert!(!requirement.name.contains(['/', '.']));
        }
        if let Some(parsed) = Requirement::parse(&text("a.b[x-y,z] ~=1!2.30rc4.post5, !=3.*")) {
            assert_eq!(Requirement::parse(&parsed.to_string()), Some(parsed));
        }
    };
    for seed in 0..2000 {
        assert!(
            std::panic::catch_unwind(|| check(seed)).is_ok(),
            "seed {seed}"
        );
    }
}
