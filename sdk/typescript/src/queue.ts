// Runs jobs in order, even if the runtime discards one of them.
//
// When a request ends, workerd drops its timers and never settles its promises. A job therefore does not await its
// predecessor: it polls, and removes one whose timer has stopped.

import { sleep } from "./time.ts";

const POLL_MS = 10;
const HEARTBEAT_MS = 100;
/** A count and not a duration, because a blocked event loop delays the heartbeats too. */
const SILENT_POLLS_MAX = 100;

interface Ticket {
  heartbeats: number;
}

const queues = new Map<string, Set<Ticket>>();

/** Runs a job after the earlier ones with the same key. */
export async function exclusively<T>(key: string, signal: AbortSignal | undefined, job: () => Promise<T>): Promise<T> {
  signal?.throwIfAborted();
  const ticket = { heartbeats: 0 };
  const queue = queues.get(key) ?? new Set();
  const predecessors = [...queue];
  queues.set(key, queue.add(ticket));
  const timer = setInterval(() => ticket.heartbeats++, HEARTBEAT_MS);
  try {
    for (const predecessor of predecessors) await outlast(predecessor, queue, signal);
    return await job();
  } finally {
    clearInterval(timer);
    if (queue.delete(ticket) && queue.size === 0) queues.delete(key);
  }
}

async function outlast(ticket: Ticket, queue: Set<Ticket>, signal: AbortSignal | undefined): Promise<void> {
  for (let silentPolls = 0; queue.has(ticket) && silentPolls < SILENT_POLLS_MAX; ) {
    const { heartbeats } = ticket;
    await sleep(POLL_MS);
    signal?.throwIfAborted();
    silentPolls = ticket.heartbeats === heartbeats ? silentPolls + 1 : 0;
  }
  queue.delete(ticket);
}
