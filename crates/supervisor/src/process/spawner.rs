//! Spawns zygotes from a dedicated thread that lives as long as the node.

use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread;

use process_image::worker_process::place_descriptors;
use rustix::process::Pid;
use tokio::sync::oneshot;

use crate::{Engine, StartError};

/// A request to spawn a zygote.
struct SpawnRequest {
    engine: Arc<Engine>,
    sockets: [OwnedFd; 3],
    started: oneshot::Sender<Result<Pid, StartError>>,
}

static THREAD_ID: AtomicI32 = AtomicI32::new(0);

/// The id of the thread that is the parent of all workers, once it has started.
pub fn thread_id() -> Option<i32> {
    match THREAD_ID.load(Ordering::Relaxed) {
        0 => None,
        id => Some(id),
    }
}

static SPAWNER: OnceLock<Mutex<mpsc::Sender<SpawnRequest>>> = OnceLock::new();

/// Spawns a zygote with its channel, hand-off socket and order socket.
///
/// This happens on a thread that lives as long as the node. The parent-death signal kills a worker when the thread that
/// spawned it exits, and runtime threads come and go.
pub async fn spawn(engine: &Arc<Engine>, sockets: [OwnedFd; 3]) -> Result<Pid, StartError> {
    let (started, pid) = oneshot::channel();
    let order = SpawnRequest {
        engine: Arc::clone(engine),
        sockets,
        started,
    };
    let sent = {
        let spawner = SPAWNER.get_or_init(start_thread);
        let spawner = spawner
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner());
        spawner.send(order).is_ok()
    };
    if !sent {
        return Err(StartError::Ended);
    }
    pid.await.map_err(|_| StartError::Ended)?
}

fn start_thread() -> Mutex<mpsc::Sender<SpawnRequest>> {
    let (sender, orders) = mpsc::channel::<SpawnRequest>();
    thread::Builder::new()
        .name("spawner".to_owned())
        .spawn(move || {
            let id = rustix::thread::gettid().as_raw_nonzero().get();
            THREAD_ID.store(id, Ordering::Relaxed);
            for order in orders {
                // If the caller gave up, the zygote exits when its sockets are closed.
                drop(order.started.send(start(&order.engine, &order.sockets)));
            }
        })
        .expect("start the spawner thread");
    Mutex::new(sender)
}

fn start(engine: &Engine, sockets: &[OwnedFd; 3]) -> Result<Pid, StartError> {
    let mut command = engine.program().command().map_err(StartError::Spawn)?;
    let sockets = sockets.each_ref().map(AsRawFd::as_raw_fd);
    command
        .arg0("mcp-v8-worker")
        .env_clear()
        .current_dir("/")
        // Use a separate process group, so that a terminal signal reaches only the node, which then drains.
        .process_group(0);
    // SAFETY: only async-signal-safe calls between fork and exec.
    unsafe { command.pre_exec(move || place_descriptors(sockets)) };
    let child = command.spawn().map_err(StartError::Spawn)?;
    Ok(Pid::from_child(&child))
}
