// Tasks: work that comes up by itself, each after what ran before it and its microtasks. A run waits for those that are
// queued. Rust knows of them through the functions for timers, which this adds to.

const { list } = internal.primordials;
const { LEFT, asCleanup, checkpoint, clearTimers, isInCleanup, nextTimerMs, pauseHooks, pending, runTimers } = internal;
const { shared, stopping } = host;

// One-shot timers and timers of any kind, as `pending` tells them.
const LIKE_A_TIMER = 2 | 4;

/**
 * Work that can be queued again and again.
 * @typedef {{ run: () => void, isQueued: boolean, isCleanup: boolean }} Task
 */

/** @type {Prelude.Batch<Task>} */
let queue = list();

/**
 * @param {() => void} run
 * @returns {Task}
 */
internal.createTask = (run) => ({ run, isQueued: false, isCleanup: false });

/** @param {Task} task @param {boolean} isCleanup */
const enqueue = (task, isCleanup) => {
  if (task.isQueued) return;
  shared[LEFT] = 1;
  queue[queue.length] = task;
  task.isQueued = true;
  task.isCleanup = isCleanup;
};

/** Does it soon; once, however often it is queued until then. @param {Task} task */
internal.queueTask = (task) => enqueue(task, isInCleanup());

const runTasks = () => {
  if (queue.length === 0) return;
  const tasks = queue;
  // What these tasks queue comes after the timers that are due by then.
  queue = list();
  for (let i = tasks.start ?? 0; i < tasks.length; i++) {
    // A listener may still handle the rejection that stops the loop, so the remaining tasks keep their places.
    if (stopping()) {
      queue = internal.requeue(tasks, i, queue);
      return;
    }
    const task = tasks[i];
    task.isQueued = false;
    try {
      if (task.isCleanup) asCleanup(task.run, task, []);
      else task.run();
    } catch (error) {
      internal.reportException(error);
    }
    checkpoint();
  }
};

internal.runTimers = (lateMs) => {
  runTasks();
  runTimers(lateMs);
};
internal.nextTimerMs = () => (queue.length > 0 ? 0 : nextTimerMs());
internal.pending = () => pending() | (queue.length > 0 ? LIKE_A_TIMER : 0);
// A run that failed may have left some.
internal.clearTimers = () => {
  clearTimers();
  for (let i = queue.start ?? 0; i < queue.length; i++) queue[i].isQueued = false;
  queue = list();
};
pauseHooks[pauseHooks.length] = () => {
  const aside = queue;
  queue = list();
  for (let i = aside.start ?? 0; i < aside.length; i++) aside[i].isQueued = false;
  return () => {
    for (let i = aside.start ?? 0; i < aside.length; i++) enqueue(aside[i], aside[i].isCleanup);
  };
};
