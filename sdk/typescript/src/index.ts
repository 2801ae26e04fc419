export type { Agent } from "./agents.ts";
export { type Client, connect } from "./client.ts";
export type { Decisions } from "./code-task.ts";
export type { CallOptions, CodeTool, CodeToolOptions, ResumeOptions } from "./code-tool.ts";
export {
  AccessError,
  ApiError,
  CertificateError,
  ConflictError,
  InvalidRequestError,
  NotFoundError,
  OutcomeUnknownError,
  RunError,
  UnavailableError,
} from "./errors.ts";
export type { RunControls } from "./execution.ts";
export { type LocalOptions, local } from "./local.ts";
export type * from "./records.ts";
export type { Reply } from "./reply.ts";
export type { StandardSchema } from "./schema.ts";
export type { Files, Forward, ForwardOptions, PythonSession, Session } from "./sessions.ts";
export type { Task, WaitOptions } from "./tasks.ts";
export { type Tool, type ToolContext, type Tools, type ToolWithContext, tool } from "./tools.ts";
export type { ConnectOptions } from "./transport.ts";
export type * from "./types.ts";
export type { Worker, WorkerOptions } from "./worker.ts";
