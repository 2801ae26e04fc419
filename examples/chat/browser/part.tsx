// Renders one part of a message: text, an upload, code or an approval.

import type { CodeOutput } from "mcp-v8-client/ai";
import type { Decision, Part } from "../server/protocol.ts";

export function PartView({ part, live, onDecide }: { part: Part; live: boolean; onDecide: (decision: Decision) => void }) {
  if (part.type === "text") return <p>{part.text}</p>;
  if (part.type === "data-upload") return <span className="file">{part.data}</span>;
  if (part.type !== "tool-run_js" && part.type !== "tool-confirm_call") return null;

  const status = statusOf(part, live);
  const badge = <span className={`badge ${status}`}>{status}</span>;
  return (
    <section>
      {part.type === "tool-run_js" ? (
        <details>
          <summary>JavaScript {badge}</summary>
          <pre>{part.input?.code}</pre>
        </details>
      ) : (
        <>
          <h2>
            Approval for <code>{part.input?.tool}</code> {badge}
          </h2>
          <pre>{JSON.stringify(part.input?.arguments, null, 2)}</pre>
          {part.input?.warning && <p role="alert">{part.input.warning}</p>}
        </>
      )}
      {part.state === "approval-requested" && (
        <footer>
          <button type="button" className="primary" onClick={() => onDecide({ type: "decision", id: part.approval.id, approved: true })}>
            Approve
          </button>
          <button type="button" onClick={() => onDecide({ type: "decision", id: part.approval.id, approved: false })}>
            Deny
          </button>
        </footer>
      )}
      {part.errorText && <pre>{part.errorText}</pre>}
      {part.output && part.output.status !== "waiting" && <OutputView {...part.output} />}
    </section>
  );
}

function statusOf({ state, approval, output }: Extract<Part, { type: `tool-${string}` }>, live: boolean): string {
  if (state === "approval-requested") return "waiting";
  if (approval?.approved === false) return "denied";
  if (state === "output-error") return "failed";
  if (output?.status === "waiting") return approval ? "approved" : "asked for approval";
  if (output && output.status !== "running") return output.status;
  if (live) return "running";
  return state === "approval-responded" ? "approved" : "stopped";
}

function OutputView({ text, images, files, is_error }: CodeOutput) {
  // The text is written for the model, and adds little to an image or a file.
  const showsText = is_error || images.length + Object.keys(files).length === 0;
  return (
    <>
      {showsText && <pre>{text}</pre>}
      {images.map(({ media_type, base64 }) => (
        <img key={base64} src={`data:${media_type};base64,${base64}`} alt="Chart that the code returned" />
      ))}
      {Object.entries(files).map(([name, contents]) => (
        <footer key={name}>
          <a className="file" download={name} href={dataUrl(contents)}>
            Download {name}
          </a>
        </footer>
      ))}
    </>
  );
}

function dataUrl(contents: CodeOutput["files"][string]): string {
  return `data:application/octet-stream${typeof contents === "string" ? `,${encodeURIComponent(contents)}` : `;base64,${contents.base64}`}`;
}
