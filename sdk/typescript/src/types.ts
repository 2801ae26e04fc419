// Options and responses. Each field has the name and the meaning that it has in the HTTP API.

import type {
  AgentImage,
  AgentOutput,
  AgentToolCall,
  AgentWarning,
  CallRecord,
  ChangedFile,
  FailedAttempt,
  ForkOrigin,
  KeptProcess,
  LimitOverrides,
  ModelReply,
  Picture,
  ScheduledRun,
  Skipped,
  TokenUsage,
  WaitingClientCall,
} from "./records.ts";

/** In a response, a string unless the data is binary. */
export type Contents = string | Uint8Array;
/** The default language of a session's handle. The server does not store it. */
export type SessionLanguage = "auto" | "javascript" | "typescript" | "python";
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
  language?: "auto" | "javascript" | "typescript" | "bash" | "python";
  input?: unknown;
  files?: Record<string, Contents>;
  heap?: string;
}

export interface RunOptions extends CodeOptions {
  template?: string;
  return_files?: string[];
  idempotency_key?: string;
  separate_output?: boolean;
}

export interface CommandOptions extends RunOptions {
  stdin?: Contents;
  env?: Record<string, string>;
  cwd?: string;
  keep_processes?: boolean;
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
  images?: AgentImage[];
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
  column?: number;
  line?: number;
  title?: string;
  type?: string;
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
  processes?: KeptProcess[];
  phases?: Phases;
  belongs_to?: string;
  calls?: CallRecord[];
  created_at?: string;
  duration_ms?: number;
  execution_id?: string;
  finished_at?: string;
  output_bytes?: number;
  parent?: string;
  picture?: Picture;
  pictures?: Picture[];
  picture_png?: Picture;
  changed_files?: ChangedFile[];
  changed_files_omitted?: number;
  result_truncated?: boolean;
  session?: string;
  started_at?: string;
  model_reply?: ModelReply;
}

/** A run with the fields that the library derives from it. */
export type RunResult = Run & {
  /** The output, the result or error, and the warnings, as a console shows them. A model needs `model_reply`. */
  text: string;
  /** The chart or image that the code returned, if the server has it as a PNG file. */
  png?: Uint8Array;
};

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
  called_out?: boolean;
  calls?: CallRecord[];
  delta_bytes?: number;
  files_kept?: boolean;
  input?: unknown;
  language?: string;
  limits?: LimitOverrides;
  parent?: string;
  picture?: Picture;
  pictures?: Picture[];
  replies_kept?: boolean;
  step_of?: string;
  returned_files?: Record<string, number>;
  result_file?: string;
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
  belongs_to?: string;
  engine?: string;
  history_bytes?: number;
  /** Only in the reply that creates a fork. */
  warnings?: string[];
  last_used_at?: string;
  left?: string;
  node?: string;
  persist_tmp?: boolean;
  restore_bytes?: number;
  warm?: boolean;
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
  belongs_to?: string;
  changed_at?: string;
  engine?: string;
  engine_current?: boolean;
  memory_bytes?: number;
  shared?: boolean;
  warm?: boolean;
}

export interface Approval {
  approval_id: string;
  task_id: string;
  kind: string;
  tool: string;
  arguments?: unknown;
  requested_at: string;
  belongs_to?: string;
  can_decide?: boolean;
  requested_by?: string;
  /** Set if the session has changed since the task started. */
  warning?: string;
  session?: string;
  task_name?: string;
}

export interface AwaitedSignal {
  id: string;
  name: string;
  question?: string;
  schema?: unknown;
  until?: string;
}

export interface TaskWait {
  signals?: AwaitedSignal[];
  approvals?: Approval[];
  until?: string;
  calls?: string[];
  client_calls?: WaitingClientCall[];
  has_result?: boolean;
  hindrance?: string;
  line?: number;
  note?: string;
  parked?: boolean;
}

export interface TaskInfo {
  task_id: string;
  status: string;
  language?: string;
  session?: string;
  labels?: Labels;
  attempts: number;
  waiting?: TaskWait;
  report?: RunResult;
  created_at: string;
  belongs_to?: string;
  called_out?: boolean;
  cancelling?: boolean;
  code?: string;
  cron?: string;
  deadline?: string;
  duration_ms?: number;
  failed_attempts?: FailedAttempt[];
  failures?: number;
  finished_at?: string;
  heap?: string;
  name?: string;
  node?: string;
  parent?: string;
  paused?: boolean;
  requires?: string[];
  retries?: number;
  run_at?: string;
  runs?: ScheduledRun[];
  session_moved_on?: boolean;
  signals_kept?: number;
  skipped?: Skipped;
  started_at?: string;
  steps?: number;
  summary?: string;
  time_zone?: string;
  unknown_calls?: string[];
  warnings?: string[];
  model_reply?: ModelReply;
}

export interface AgentWait {
  reason: string;
  message: string;
  task_id?: string;
  until?: string;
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
  belongs_to?: string;
  budget?: Budget;
  created_at?: string;
  events?: number;
  forked_from?: ForkOrigin;
  model?: string;
  output?: AgentOutput;
  project?: string;
  task_id?: string;
  updated_at?: string;
  usage?: TokenUsage;
  warnings?: AgentWarning[];
}

export interface AgentEvent {
  seq: number;
  type: string;
  time: string;
  call_id?: string;
  heap?: string;
  image_types?: string[];
  is_error?: boolean;
  name?: string;
  sender?: string;
  text?: string;
  tool_calls?: AgentToolCall[];
  turn?: number;
  usage?: TokenUsage;
  [field: string]: unknown;
}

export interface AppliedChanges {
  project: string;
  files_changed: string[];
  files_omitted?: string[];
  files_omitted_count?: number;
}
