// The types that the console's modules share. The API types list only the fields that the console reads.

/** A JSON value whose shape the console does not know in advance. */
type Json = any;
type Child = Node | string | number | false | null | undefined | Child[];
type Attributes = Record<string, string | number | boolean | null | undefined | ((event: Event) => void)>;
type Query = Record<string, string | number | boolean | null | undefined>;

interface RequestOptions {
  method?: string;
  query?: Query;
  json?: unknown;
  body?: Blob;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** Makes a write safe to retry, and so enables retries. */
  idempotencyKey?: string;
  /** Marks a `POST` that changes nothing. */
  isRead?: boolean;
}

/** What a view receives. `signal` aborts when the reader leaves the view. */
interface View {
  root: HTMLElement;
  id: string;
  query: URLSearchParams;
  signal: AbortSignal;
  me: Me;
}

interface Quota { quota: string; used: number; max?: number }
interface Me { principal: string; owner: string; role: "viewer" | "user" | "admin"; proof: string; quotas: Quota[]; python?: { packages: string[] } }
interface Holding { owner: string; sessions: number; tasks: number; stored_bytes: number }

interface Call { method: string; host: string; status?: number; error?: string; duration_ms: number; bytes_received: number }
interface RunError { name: string; message: string; stack?: string; line?: number; hint?: string }
interface Picture { media_type: string; base64: string }
type FileContents = string | { base64: string };

/** The fields that executions, commits and task reports have in common. */
interface Outcome {
  status: string;
  output: string;
  result?: Json;
  result_text?: string;
  exit_code?: number;
  error?: RunError;
  warnings?: string[];
  calls?: Call[];
  picture?: Picture;
  pictures?: Picture[];
  result_file?: string;
  files?: Record<string, FileContents>;
}
interface Execution extends Outcome { session?: string; heap?: string; parent?: string; duration_ms?: number }
interface Commit extends Outcome {
  heap: string;
  parent?: string;
  number: number;
  code: string;
  language: string;
  input?: Json;
  limits?: Record<string, number>;
  called_out?: boolean;
  returned_files?: Record<string, number>;
  step_of?: string;
  delta_bytes: number;
  committed_at: string;
}

/** `owner` is set if the session belongs to an owner other than the caller's. */
interface SessionRef { name: string; owner?: string }
interface Session {
  name: string;
  session_id: string;
  belongs_to?: string;
  labels?: Record<string, string>;
  heap?: string;
  commits: number;
  restore_bytes?: number;
  history_bytes?: number;
  created_at: string;
  last_used_at?: string;
}
/** The state that the parts of a session's view share. */
interface OpenSession extends SessionRef {
  signal: AbortSignal;
  hasPython: boolean;
  canWrite: boolean;
  latest: Session;
  /** The selected run. Without one, the view follows the latest. */
  run?: number;
  select(run: number | undefined): void;
}
interface KeptProcess { pid: number; name: string; ports: number[] }
interface Variable { name: string; text: string; bytes: number }
interface DatabasePreview { tables: string[]; table?: string; columns: string[]; rows: (string | null)[][]; truncated: boolean }
interface ForkTree { sessions: { name: string; commits: number; forked_from?: string; forked_at?: number }[]; complete: boolean }
interface Entry { name: string; kind: string; bytes?: number; modified_at: string }
interface VariableChange {
  name: string;
  before?: { text: string; bytes: number };
  after?: { text: string; bytes: number };
  excerpt?: { before: string; after: string };
  hidden?: boolean;
}
interface SessionDiff {
  differences: VariableChange[];
  files?: { path: string; change: string; before_bytes?: number; after_bytes?: number; before_mode?: string; after_mode?: string; patch?: string }[];
  files_omitted?: number;
  tool_directories?: Record<string, number>;
  warnings?: string[];
}

interface Ask { id: string; name: string; question?: string; schema?: Json; until?: string }
interface Question { task_id: string; name?: string; belongs_to?: string; ask: Ask }
interface Approval {
  approval_id: string;
  task_name?: string;
  task_id: string;
  kind: "call" | "outcome";
  tool: string;
  arguments?: Json;
  requested_at: string;
  requested_by?: string;
  warning?: string;
  can_decide?: boolean;
}
interface Step { step: number; committed_at: string; heap: string; output: string; calls: Call[]; waits_for: string[] }
interface FailedAttempt { attempt: number; node?: string; finished_at: string; code: string; message: string }
interface ScheduledRun { task_id: string; status: string; run_at: string; duration_ms?: number; result_text?: string; error?: string }
interface TimelineEvent {
  id: string;
  kind: string;
  state: string;
  summary: string;
  subject: string;
  started_at: string;
  ended_at?: string;
  until?: string;
  line?: number;
  step?: number;
  status?: number;
  side_effect?: boolean;
  in_doubt?: boolean;
}
/** The main part of a task's page. */
interface TaskPanel { content: Child; update(task: Task): void; onOutput?(page: { start_byte: number; data: string }): void }
interface Task {
  task_id: string;
  status: string;
  language?: string;
  code?: string;
  summary?: string;
  belongs_to?: string;
  session?: string;
  run_at: string;
  cron?: string;
  time_zone?: string;
  parent?: string;
  attempts: number;
  retries: number;
  labels?: Record<string, string>;
  node?: string;
  created_at: string;
  finished_at?: string;
  steps?: number;
  deadline?: string;
  cancelling?: boolean;
  paused?: boolean;
  called_out?: boolean;
  duration_ms?: number;
  runs?: ScheduledRun[];
  name?: string;
  unknown_calls?: string[];
  session_moved_on?: boolean;
  report?: Outcome;
  failed_attempts?: FailedAttempt[];
  warnings?: string[];
  waiting?: { parked: boolean; line?: number; client_calls?: { tool: string }[]; until?: string; signals?: Ask[]; approvals?: Approval[]; calls?: string[]; hindrance?: string; note?: string };
}

interface ToolCall { id: string; name: string; input: Json }
interface AgentEvent {
  seq: number;
  type: string;
  time: string;
  text: string;
  sender?: string;
  heap?: string;
  turn?: number;
  image_types?: string[];
  tool_calls?: ToolCall[];
  call_id?: string;
  is_error?: boolean;
}
interface Agent {
  agent_id: string;
  status: string;
  title: string;
  model: string;
  project?: string;
  session: string;
  belongs_to?: string;
  forked_from?: { agent_id: string; turn: number };
  turns: number;
  events: number;
  usage: { input_tokens: number; output_tokens: number; cache_read_tokens?: number; cache_write_tokens?: number };
  cost_usd?: number;
  warnings?: { code: string; message: string; configuration?: string }[];
  waiting?: { reason: string; message: string; task_id?: string; until?: string };
  error?: string;
  updated_at: string;
}

interface Inbox { approvals: Approval[]; questions: Question[]; agents: Agent[]; count: number; isPartial: boolean }

interface NodeAddress { name: string; alive: boolean; url?: string }
interface McpServer { name: string; transport: string; state: string; tools?: number; calls: number; failures: number; last_error?: string; stderr: string[] }
interface Engine { id: string; v8_version: string; state: string; suspended: boolean; sessions: number; tasks: number; nodes: string[] }
interface Member {
  name: string;
  address: string;
  compute: boolean;
  draining: boolean;
  version: string;
  mcp_servers?: McpServer[];
  status?: {
    role: string;
    lag_entries: number;
    disk: string;
    disk_free_bytes: number;
    disk_forecast?: { summary: string };
    stored_bytes: number;
    executions_running: number;
    executions_queued: number;
    executions_finished: number;
    executions_duration_us: number;
  };
}
interface Cluster { copies_complete?: boolean; failures_tolerated?: number; answered_by: string; leader?: string; nodes: Member[]; problems: string[]; engines?: Engine[] }
