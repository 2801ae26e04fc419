export type { Agent } from "./agents.ts";
export { type Client, connect } from "./client.ts";
export {
  AccessError,
  ApiError,
  ConflictError,
  InvalidRequestError,
  NotFoundError,
  OutcomeUnknownError,
  RunError,
  UnavailableError,
} from "./errors.ts";
export type { RunControls } from "./execution.ts";
export type { Files, Session } from "./sessions.ts";
export type { Task, WaitOptions } from "./tasks.ts";
export type { Tool, Tools } from "./tools.ts";
export type { ConnectOptions } from "./transport.ts";
export type * from "./types.ts";
