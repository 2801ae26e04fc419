// Options and responses. Each field has the name and the meaning that it has in the HTTP API.

/** In a response, a string unless the data is binary. */
export type Contents = string | Uint8Array;
export type Labels = Record<string, string>;

export interface Allowlists {
  allow_net?: string[];
  allow_tools?: string[];
}

export interface Limits extends Allowlists {
  timeout_ms?: number;
  heap_mb?: number;
  array_buffer_mb?: number;
  memory_mb?: number;
  stack_kb?: number;
  result_bytes?: number;
  output_bytes?: number;
}

export interface CodeOptions extends Limits {
  language?: "auto" | "javascript" | "typescript" | "bash";
  input?: unknown;
  files?: Record<string, Contents>;
  heap?: string;
}

export interface RunOptions extends CodeOptions {
  template?: string;
  return_files?: string[];
  idempotency_key?: string;
}

export interface CommandOptions extends RunOptions {
  stdin?: Contents;
  env?: Record<string, string>;
  cwd?: string;
  separate_output?: boolean;
}

export interface TaskOptions extends CommandOptions {
  name?: string;
  labels?: Labels;
  run_at?: string;
  delay_ms?: number;
  cron?: string;
  time_zone?: string;
  late_ms_max?: number;
  overlap?: "allow" | "skip";
  deadline?: string;
  retries?: number;
  backoff_ms?: number;
  backoff_ms_max?: number;
}

export interface TemplateOptions extends CodeOptions {
  code?: string;
  description?: string;
  shared?: boolean;
  if_version?: number;
}

export interface SessionOptions extends Allowlists {
  template?: string;
  heap?: string;
  labels?: Labels;
  idle_secs?: number;
  persist_tmp?: boolean;
  idempotency_key?: string;
}

export interface Budget {
  turns?: number;
  tokens?: number;
  usd?: number;
}

export interface AgentOptions extends Limits {
  project?: string;
  template?: string;
  model?: string;
  title?: string;
  budget?: Budget;
  idempotency_key?: string;
}

export interface Decision {
  approve: boolean;
  reason?: string;
  outcome?: unknown;
}

export interface Problem {
  code: string;
  detail: string;
  status?: number;
  hint?: string;
  field?: string;
  errno?: string;
  retry_after_ms?: number;
}

export interface Failure {
  code: string;
  name: string;
  message: string;
  stack?: string;
  line?: number;
  column?: number;
  hint?: string;
}

export interface Outcome {
  status: string;
  result?: unknown;
  result_text?: string;
  output: string;
  error?: Failure;
  exit_code?: number;
  heap?: string;
}

export interface Run extends Outcome {
  truncated?: boolean;
  warnings?: string[];
  files?: Record<string, Contents>;
  stdout?: Contents;
  stderr?: Contents;
  streams_truncated?: boolean;
  phases?: Phases;
}

/** The time that a run spent in each phase. */
export interface Phases {
  routing_ms?: number;
  session_lock_ms?: number;
  queue_ms?: number;
  restore_ms?: number;
  run_ms?: number;
  marker_ms?: number;
  commit_ms?: number;
}

export interface Commit extends Outcome {
  number: number;
  code: string;
  committed_at: string;
}

export interface SessionInfo {
  name: string;
  session_id: string;
  heap?: string;
  commits: number;
  labels?: Labels;
  idle_secs?: number;
  allow_net?: string[][];
  allow_tools?: string[][];
  created_at: string;
}

export interface FileInfo {
  name: string;
  kind: string;
  bytes?: number;
  modified_at: string;
}

export interface Template {
  name: string;
  description: string;
  heap: string;
  version: number;
}

export interface Approval {
  approval_id: string;
  task_id: string;
  kind: string;
  tool: string;
  arguments?: unknown;
  requested_at: string;
}

export interface AwaitedSignal {
  id: string;
  name: string;
  question?: string;
}

export interface TaskWait {
  signals?: AwaitedSignal[];
  approvals?: Approval[];
  until?: string;
}

export interface TaskInfo {
  task_id: string;
  status: string;
  session?: string;
  labels?: Labels;
  attempts: number;
  waiting?: TaskWait;
  report?: Run;
  created_at: string;
}

export interface AgentWait {
  reason: string;
  message: string;
}

export interface AgentInfo {
  agent_id: string;
  status: string;
  title: string;
  session: string;
  turns: number;
  answer?: string;
  waiting?: AgentWait;
  error?: string;
  cost_usd?: number;
}

export interface AgentEvent {
  seq: number;
  type: string;
  time: string;
  [field: string]: unknown;
}

export interface AppliedChanges {
  project: string;
  files_changed: string[];
}
