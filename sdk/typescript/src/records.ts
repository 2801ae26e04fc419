// The smaller parts of requests and responses.

export interface AgentImage {
  base64: string;
}

export interface AgentOutput {
  turn: number;
  call_id: string;
  offset: number;
  text: string;
}

export interface AgentToolCall {
  id: string;
  name: string;
  input: unknown;
}

export interface AgentWarning {
  code: string;
  message: string;
  configuration?: string;
}

export interface CallRecord {
  method: string;
  host: string;
  status?: number;
  error?: string;
  duration_ms: number;
  bytes_sent: number;
  bytes_received: number;
}

export interface FailedAttempt {
  attempt: number;
  node?: string;
  started_at: string;
  finished_at: string;
  code: string;
  message: string;
}

export interface ForkOrigin {
  agent_id: string;
  turn: number;
}

export interface KeptProcess {
  pid: number;
  name: string;
  ports: number[];
}

export interface LimitOverrides {
  timeout_ms?: number;
  heap_mb?: number;
  array_buffer_mb?: number;
  memory_mb?: number;
  stack_kb?: number;
  result_bytes?: number;
  output_bytes?: number;
}

export interface ModelReply {
  text: string;
  is_error: boolean;
  images: Picture[];
}

export interface ChangedFile {
  path: string;
  bytes: number;
  url?: string;
}

export interface Picture {
  media_type: string;
  base64: string;
}

export interface Purged {
  sessions: number;
  heaps: number;
  freed_bytes: number;
  retained_heaps: number;
}

export interface ScheduledRun {
  task_id: string;
  status: string;
  run_at: string;
  finished_at?: string;
  duration_ms?: number;
  result_text?: string;
  error?: string;
}

export interface Skipped {
  count: number;
  last_at: string;
  code: string;
}

export interface TokenUsage {
  input_tokens?: number;
  cache_read_tokens?: number;
  cache_write_tokens?: number;
  output_tokens?: number;
}

export interface WaitingClientCall {
  call_id: string;
  tool: string;
  state: string;
  attempt: number;
}
