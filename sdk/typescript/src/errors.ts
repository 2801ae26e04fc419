import { decodeRun } from "./encoding.ts";
import type { Problem, Run, RunResult } from "./types.ts";

/** The code ran and did not complete. */
export class RunError extends Error {
  override name = "RunError";
  readonly run: RunResult;

  constructor(run: Run) {
    super(run.error ? `${run.error.name}: ${run.error.message}` : run.status);
    this.run = "text" in run ? (run as RunResult) : decodeRun(run);
  }
}

/** A request failed. `code` is a stable error code, and `problem` is the server's whole response. */
export class ApiError extends Error {
  // The names are literals, because a minifier renames classes.
  override name = "ApiError";
  readonly code: string;
  readonly problem: Problem;

  constructor(problem: Problem, options?: ErrorOptions) {
    super(`${problem.code}: ${problem.detail}${problem.hint ? ` (${problem.hint})` : ""}`, options);
    this.code = problem.code;
    this.problem = problem;
  }
}

/** The request is malformed or too large. */
export class InvalidRequestError extends ApiError {
  override name = "InvalidRequestError";
}
/** The key is missing or invalid, or its role does not allow the operation. */
export class AccessError extends ApiError {
  override name = "AccessError";
}
/** The session, file, task, agent or template does not exist. */
export class NotFoundError extends ApiError {
  override name = "NotFoundError";
}
/** The resource's state does not allow the operation. */
export class ConflictError extends ApiError {
  override name = "ConflictError";
}
/** No node could accept the request, so it had no effect. */
export class UnavailableError extends ApiError {
  override name = "UnavailableError";
}
/** The server's TLS certificate is untrusted, expired or for another host, so the request was not sent. */
export class CertificateError extends UnavailableError {
  override name = "CertificateError";
}
/** The response was lost, so the request may have taken effect. */
export class OutcomeUnknownError extends ApiError {
  override name = "OutcomeUnknownError";
}

const BY_STATUS: Record<number, typeof ApiError | undefined> = {
  400: InvalidRequestError,
  401: AccessError,
  403: AccessError,
  404: NotFoundError,
  409: ConflictError,
  413: InvalidRequestError,
  422: InvalidRequestError,
  429: UnavailableError,
  503: UnavailableError,
  504: OutcomeUnknownError,
};

export function fromProblem(problem: Problem): ApiError {
  return new (BY_STATUS[problem.status ?? 0] ?? ApiError)(problem);
}

export function outcomeUnknown(detail: string, cause?: unknown): OutcomeUnknownError {
  return new OutcomeUnknownError({ code: "outcome_unknown", detail }, { cause });
}

export function isTransient(error: unknown): error is ApiError {
  return error instanceof UnavailableError || error instanceof OutcomeUnknownError;
}
