//! Twin programs across machines. `tests/deploy/emulated/run` starts this test on two CPU models in turn.
//!
//! A program is split into *legs*. Each start of the test restores the image that the previous start saved, runs one
//! leg and saves the image. The first start also runs the whole program without a move, and records its output.

use std::fs::{self, File};
use std::path::Path;

use futures::StreamExt as _;

use super::programs::{OPENING, Program, Random};
use super::twins::{MovableSession, RunObservation, limits, setting};
use crate::session::{Origin, Session, StateLimits};
use crate::{Engine, Options, SandboxMode, Workers};

/// On the first CPU, on the second, and on the first again.
const LEGS: u64 = 3;

/// Uses the native libraries that could select code by CPU. It runs in every leg, so a selection that one CPU leaves
/// in the image is executed on the next.
const NATIVE_CODE: &str = r#"{
    const crypto = require('crypto'), zlib = require('zlib'), text = 'añb€\n'.repeat(500), bytes = Buffer.from(text);
    const encrypt = name => crypto.createCipheriv(name, Buffer.alloc(32, 1), Buffer.alloc(12)).update(bytes);
    const multiply = Floats => {
        const size = Floats.BYTES_PER_ELEMENT, values = new Floats(20000).map((_, i) => Math.sin(i));
        const left = [0, 300 * size, size], right = [6000 * size, size, 300 * size], output = [18000 * size, 37 * size, size];
        require('assert')(require('module')._multiplyMatrices(values, size, 19, 300, 37, ...left, ...right, ...output));
        return Buffer.from(values.buffer);
    };
    const parts = [
        multiply(Float32Array), multiply(Float64Array),
        ...['sha1', 'sha256', 'sha512', 'sha3-256'].map(name => crypto.createHash(name).update(bytes).digest()),
        encrypt('aes-256-gcm'), encrypt('chacha20-poly1305'), zlib.gzipSync(bytes), zlib.zstdCompressSync(bytes),
        Buffer.from(JSON.stringify([text, bytes.toString('base64'), new TextDecoder('latin1').decode(bytes)])),
        Buffer.from(new Float64Array(5000).map((_, i) => Math.sin(i) + Math.pow(i, 1.5)).fill(0, 9, 3000).buffer),
    ];
    'native ' + zlib.crc32(Buffer.concat(parts)) + ' ' + S.hot(2e5)
}"#;

/// Returns the code of each run.
fn program(seed: u64, leg_runs: u64) -> Vec<String> {
    let mut random = Random(seed);
    let kinds = Program::new(&mut random);
    let code = |number| match number {
        0 => OPENING.to_owned(),
        // It is slow under emulation, and does not vary.
        _ if seed.is_multiple_of(10) && number % leg_runs == 1 => NATIVE_CODE.to_owned(),
        _ => kinds.code(&mut random),
    };
    (0..LEGS * leg_runs).map(code).collect()
}

async fn run_leg(workers: &Workers, directory: &Path, seed: u64, leg: u64) {
    let leg_runs = setting("TWINS_LEG_RUNS", 10);
    let image = |leg: u64| directory.join(format!("{seed}.{leg}.image"));
    let output = directory.join(format!("{seed}.json"));
    let (origin, mut expected): (_, Vec<RunObservation>) = match leg {
        0 => (Origin::Base, Vec::new()),
        _ => (
            Origin::Image(File::open(image(leg - 1)).expect("the previous leg's image")),
            serde_json::from_slice(&fs::read(&output).expect("the first leg's output"))
                .expect("JSON"),
        ),
    };
    // The other twin tests verify the deltas, which is slow under emulation.
    let limits = StateLimits {
        verify: false,
        ..limits()
    };
    let mut twin = MovableSession {
        session: Session::open(workers, origin, limits)
            .await
            .expect("open the session"),
        deltas: Vec::new(),
    };
    let (codes, leg_end) = (program(seed, leg_runs), (leg + 1) * leg_runs);
    let end = if leg == 0 { LEGS * leg_runs } else { leg_end };
    for number in leg * leg_runs..end {
        let code = &codes[number as usize];
        let seen = twin.run(code, number + 1).await;
        assert_eq!(
            seen.refused, None,
            "seed {seed}, run {number}: {seen:?}: {code}"
        );
        assert!(
            code != NATIVE_CODE || seen.said.starts_with("'native "),
            "{seen:?}"
        );
        match leg {
            0 => expected.push(seen),
            _ => assert_eq!(
                seen, expected[number as usize],
                "seed {seed}, run {number}: {code}"
            ),
        }
        if number + 1 == leg_end && leg + 1 < LEGS {
            let file = File::create(image(leg)).expect("create the image");
            twin.session.save(file).await.expect("save the image");
        }
    }
    if leg == 0 {
        fs::write(output, serde_json::to_vec(&expected).expect("JSON")).expect("record the output");
    }
    twin.session.close().await;
    println!("seed {seed} passed");
}

async fn run_programs(directory: &Path, leg: u64) {
    let (programs, seed) = (setting("TWINS_PROGRAMS", 1), setting("TWINS_SEED", 1));
    println!("seed {seed}, leg {leg} of {programs} programs");
    // The base image moves too, and it comes from the first CPU.
    let path = directory.join("engine");
    if leg == 0 {
        let bytes = super::engine().to_file_bytes();
        fs::write(&path, bytes.expect("serialize the engine")).expect("save the engine");
    }
    let engine = Engine::from_file_bytes(&fs::read(path).expect("the first leg's engine"));
    let workers = Workers::start(
        engine.expect("load the engine"),
        Options::new(1, SandboxMode::Auto),
    )
    .await;
    let workers = workers.expect("start the workers");
    let seeds = futures::stream::iter((0..programs).map(|number| seed * 1_000_000 + number));
    seeds
        .for_each_concurrent(2, |seed| Box::pin(run_leg(&workers, directory, seed, leg)))
        .await;
    workers.shutdown().await;
}

/// With `TWINS_DIRECTORY`, runs the leg in `TWINS_LEG`. Otherwise runs all legs on this machine.
#[tokio::test(flavor = "multi_thread")]
async fn twins_stay_equal_across_machines() {
    if let Some(directory) = std::env::var_os("TWINS_DIRECTORY") {
        return run_programs(directory.as_ref(), setting("TWINS_LEG", 0)).await;
    }
    let directory = tempfile::tempdir().expect("a directory");
    for leg in 0..LEGS {
        run_programs(directory.path(), leg).await;
    }
}
