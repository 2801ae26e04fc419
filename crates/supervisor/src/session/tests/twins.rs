//! Differential tests: two sessions (twins) run the same random program, and one of them is repeatedly moved to a new
//! process. Their output must be identical, byte for byte.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use process_image::fold::{DeltaFolder, StateRestorer};
use process_image::{Delta, Extents, ImageError, StateId, TokenDelta};
use tokio_util::sync::CancellationToken;

use super::programs::{OPENING, Program, Random};
use super::{ConsoleRecorder, EVERYTHING, outcome_text, remap_heap, request, workers};
use crate::session::capture::ANY_DELTA;
use crate::session::{HeapFile, Origin, Session, StateLimits};
use crate::{DeterministicInputs, Engine, VirtualClock, Workers};

/// Number of ways to move a session.
const WAYS: u64 = 4;

/// Reads a setting from an environment variable, for the long runs of the suite `twins`.
pub fn setting(name: &str, usual: u64) -> u64 {
    std::env::var(name).map_or(usual, |text| text.parse().expect("parse a number"))
}

/// A movable session, and the deltas that lead to it from the base image.
pub struct MovableSession {
    pub session: Session,
    pub deltas: Vec<(StateId, Delta)>,
}

/// Everything observable about a run.
#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct RunObservation {
    pub said: String,
    console: Vec<String>,
    pub refused: Option<String>,
}

pub fn limits() -> StateLimits {
    StateLimits {
        verify: true,
        // A timeout on a busy machine must not show up as a difference between the twins.
        capture_timeout: Duration::from_secs(600),
        ..StateLimits::default()
    }
}

fn state(number: u64) -> StateId {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&number.to_le_bytes());
    StateId(bytes)
}

impl MovableSession {
    async fn open(workers: &Workers) -> Self {
        let session = Session::open(workers, Origin::Base, limits()).await;
        Self {
            session: session.expect("open the session"),
            deltas: Vec::new(),
        }
    }

    pub async fn run(&mut self, code: &str, number: u64) -> RunObservation {
        let mut request = request(code);
        request.limits.array_buffer_bytes_max = 1 << 30;
        request.limits.memory_bytes_max = 1 << 30;
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&number.to_le_bytes());
        request.reproducible = Some(DeterministicInputs {
            seed,
            clock: VirtualClock {
                realtime_ns: 1_770_000_000_000_000_000 + number as i64 * 1_000_000_000,
                step_ns: 1_000,
            },
        });
        let console = ConsoleRecorder::default();
        let attempt = self
            .session
            .run(request, &console, CancellationToken::new())
            .await
            .expect("a worker is available");
        let delta = attempt.delta().cloned();
        let said = outcome_text(&attempt.ended().outcome);
        let refused = match attempt.commit(state(number)) {
            Ok(_) => {
                // Only a session with verification decodes its deltas.
                self.deltas.extend(delta.map(|it| (state(number), it)));
                None
            }
            Err(refused) => Some(format!("{refused:?}")),
        };
        RunObservation {
            said,
            console: console.into_lines(),
            refused,
        }
    }

    /// Moves to a new process in one of [`WAYS`] ways: from the deltas (read or mapped), or from the old process's
    /// memory (mapped, or read from an image).
    async fn move_to(&mut self, workers: &Workers, way: u64) {
        let file = Engine::heap_file().expect("open a file");
        let origin = match way {
            0 => {
                self.squash();
                Origin::Folded(HeapFile::new(self.fold(|it| it.write(file, Extents::NONE))))
            }
            1 => {
                let encoded: Vec<_> = self.deltas.iter().map(|it| (it.0, it.1.encode())).collect();
                let engine = self.session.engine();
                let base = engine.base().with_engine(engine.id());
                let image = engine.image_file().expect("open the base image");
                let mut restoring =
                    StateRestorer::new(DeltaFolder::new(&base, &image, engine.bounds()));
                for (index, (state, bytes)) in encoded.iter().enumerate() {
                    // Every other delta takes the form that it has in a history pack.
                    let added = if index % 2 == 1
                        && let Some(streams) = TokenDelta::streams_of(bytes)
                    {
                        restoring
                            .add_tokens(*state, TokenDelta(streams.each_ref().map(Vec::as_slice)))
                    } else {
                        restoring.add(*state, bytes, &ANY_DELTA)
                    };
                    added.expect("the deltas form a chain");
                }
                Origin::Folded(HeapFile::new(
                    restoring.write(file, EVERYTHING).expect("write succeeds"),
                ))
            }
            2 => return remap_heap(&mut self.session).await,
            _ => {
                let out = file.try_clone().expect("open a file");
                self.session.save(out).await.expect("save the image");
                Origin::Image(file)
            }
        };
        let session = Session::open(workers, origin, limits()).await;
        let old = std::mem::replace(&mut self.session, session.expect("open the session"));
        old.close().await;
    }

    /// Merges all deltas into one.
    fn squash(&mut self) {
        if !self.deltas.is_empty() {
            let one = self.fold(|folding| folding.squash());
            self.deltas = vec![(self.session.state(), one)];
        }
    }

    fn fold<T>(&self, end: impl FnOnce(DeltaFolder<'_>) -> Result<T, ImageError>) -> T {
        let engine = self.session.engine();
        let base = engine.base().with_engine(engine.id());
        let image = engine.image_file().expect("open the base image");
        let mut folding = DeltaFolder::new(&base, &image, engine.bounds());
        for (state, delta) in &self.deltas {
            folding
                .add(*state, delta.clone())
                .expect("the deltas form a chain");
        }
        end(folding).expect("write succeeds")
    }
}

/// Runs code in both sessions and asserts that their output and their deltas are identical.
async fn run_both(
    stays: &mut MovableSession,
    moves: &mut MovableSession,
    code: &str,
    number: u64,
) -> RunObservation {
    let seen = stays.run(code, number).await;
    let moved = moves.run(code, number).await;
    assert_eq!(seen, moved, "run {number}: {code}");
    if seen.refused.is_none() {
        // Equal deltas mean that both states are identical in every byte.
        let [ours, theirs] =
            [stays, moves].map(|it| &it.deltas.last().expect("the run is committed").1);
        assert!(
            ours == theirs,
            "run {number}: {code}: {}",
            difference(ours, theirs)
        );
    }
    seen
}

/// Describes the first words in which two deltas differ.
fn difference(ours: &Delta, theirs: &Delta) -> String {
    let words = |delta: &Delta| -> BTreeSet<(u64, u64)> {
        let words = delta.pages().flat_map(|(page, bytes)| {
            let words = bytes.as_chunks().0.iter().map(|it| u64::from_le_bytes(*it));
            (page << 12..).step_by(8).zip(words)
        });
        words.filter(|(_, xor)| *xor != 0).collect()
    };
    let (ours, theirs) = (words(ours), words(theirs));
    let first: Vec<_> = ours.symmetric_difference(&theirs).take(12).collect();
    format!("the deltas differ, (address, XOR): {first:x?}")
}

struct Count {
    runs: u64,
    moves: u64,
    refused: u64,
}

async fn program(seed: u64, runs: u64, homes: &[Workers; 2]) -> Count {
    println!("starting seed {seed}");
    let mut random = Random(seed);
    let kinds = Program::new(&mut random);
    let mut stays = MovableSession::open(&homes[0]).await;
    let mut moves = MovableSession::open(&homes[1]).await;
    let mut count = Count {
        runs: 0,
        moves: 0,
        refused: 0,
    };
    let mut next_move = 3;
    for number in 1..=runs {
        let code = match number {
            1 => OPENING.to_owned(),
            _ => kinds.code(&mut random),
        };
        if number == next_move {
            next_move += 2 + random.below(20);
            count.moves += 1;
            let home = &homes[random.below(2) as usize];
            moves.move_to(home, random.below(WAYS)).await;
        }
        let seen = run_both(&mut stays, &mut moves, &code, number).await;
        if number == 1 {
            assert_eq!(seen.refused, None, "seed {seed}");
            assert_eq!(seen.said, "'open'", "seed {seed}");
        }
        count.runs += 1;
        if let Some(why) = seen.refused {
            println!("seed {seed}, run {number} was not committed: {why}; {code}");
            count.refused += 1;
        }
        if stays.deltas.len() > 64 {
            stays.deltas.drain(..32);
        }
    }
    stays.session.close().await;
    moves.session.close().await;
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn twins_stay_equal_across_idle_collections() {
    let workers = workers().await;
    let mut stays = MovableSession::open(&workers).await;
    let mut moves = MovableSession::open(&workers).await;
    let code =
        "var last = Array(200_000).fill(1); (globalThis.kept ??= []).push({ at: Date.now() })";
    let mut collections = 0;
    for number in 1..=22 {
        let seen = run_both(&mut stays, &mut moves, code, number).await;
        assert_eq!(seen.said, number.to_string());
        if stays.session.is_collection_due() {
            assert!(stays.session.collect_garbage().await && moves.session.collect_garbage().await);
            collections += 1;
        } else if number % 3 == 0 {
            moves.move_to(&workers, number % WAYS).await;
        }
    }
    assert!(collections >= 2, "{collections} collections");
    stays.session.close().await;
    moves.session.close().await;
    workers.shutdown().await;
}

/// The twins' output never differs, and after every run each twin's memory matches its deltas.
#[tokio::test(flavor = "multi_thread")]
async fn twins_stay_equal_wherever_they_go() {
    let programs = setting("TWINS_PROGRAMS", 4);
    let runs = setting("TWINS_RUNS", 80);
    let seed = setting("TWINS_SEED", 1);
    println!("seed {seed}, {programs} programs of {runs} runs");
    let homes = [workers().await, workers().await];
    let started = std::time::Instant::now();
    let (mut total, mut done) = ([0; 3], 0);
    // Twice the number of CPUs, because each program and its workers take turns waiting for each other.
    let at_once = std::thread::available_parallelism().map_or(2, |it| 2 * it.get());
    let each = (0..programs).map(|number| program(seed * 1_000_000 + number, runs, &homes));
    let mut counts = futures::stream::iter(each).buffer_unordered(at_once);
    while let Some(count) = counts.next().await {
        for (total, one) in total
            .iter_mut()
            .zip([count.runs, count.moves, count.refused])
        {
            *total += one;
        }
        done += 1;
        if done % 50 == 0 {
            let [runs, moves, _] = total;
            println!(
                "{done} programs, {runs} runs, {moves} moves in {:.0?}",
                started.elapsed()
            );
        }
    }
    let [runs, moves, refused] = total;
    println!(
        "seed {seed}: {done} programs, {runs} runs in each of both twins, 0 differences in what they \
         said and in their memory, {moves} moves, {refused} runs not kept, in {:.1?}",
        started.elapsed()
    );
    assert!(runs > 0 && (moves > 0 || runs < 10));
    drop(counts);
    for home in homes {
        home.shutdown().await;
    }
}

/// Grows a heap of buffers and objects to hundreds of megabytes, and moves it at every size.
#[tokio::test(flavor = "multi_thread")]
async fn twins_stay_equal_with_large_heaps() {
    const STEP_MB: u64 = 25;
    let heap_mb = setting("TWINS_HEAP_MB", 100);
    let home = workers().await;
    let mut stays = MovableSession::open(&home).await;
    let mut moves = MovableSession::open(&home).await;
    let mut number = 0;
    let mut run = async |moves: &mut MovableSession, code: &str| {
        number += 1;
        let seen = run_both(&mut stays, moves, code, number).await;
        assert_eq!(seen.refused, None, "{code}");
        seen.said
    };
    run(&mut moves, "var bytes = [], objects = []; 0").await;
    for step in 1..=heap_mb / STEP_MB {
        let code = "{ const b = new Uint8Array(20 << 20); for (let i = 0; i < b.length; i += 256) b[i] = i >> 8; \
             bytes.push(b); for (let i = 0; i < 5e4; i++) objects.push({ i, next: objects.at(-1) }); bytes.length }";
        assert_eq!(run(&mut moves, code).await, step.to_string());
        moves.move_to(&home, step % WAYS).await;
        let sum = "bytes.reduce((a, b) => a + b[b.length - 256], objects.at(-1).next.i)";
        let expected = step * 255 + 49_998;
        println!("{} MB", moves.session.pages() >> 8);
        assert_eq!(
            run(&mut moves, "objects.length").await,
            (step * 50_000).to_string()
        );
        assert_eq!(run(&mut moves, sum).await, expected.to_string());
    }
    assert!(moves.session.pages() >> 8 >= heap_mb * 3 / 4);
    stays.session.close().await;
    moves.session.close().await;
    home.shutdown().await;
}
