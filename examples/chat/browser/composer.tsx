import type { Prompt } from "../server/protocol.ts";

const SUGGESTIONS = ["Chart the totals", "Pay the largest supplier", "Export what is unpaid", "Count for a minute"];

export function Composer({ busy, onSend, onStop }: { busy: boolean; onSend: (prompt: Prompt) => void; onStop: () => void }) {
  async function submit(form: FormData) {
    const upload = form.get("file") as File;
    const file = upload.name ? { name: upload.name, text: await upload.text() } : undefined;
    onSend({ type: "prompt", text: String(form.get("suggestion") ?? form.get("text")), file });
  }

  return (
    <form action={submit}>
      <div className="composer">
        <input name="text" aria-label="Message" placeholder="Ask about your invoices" autoComplete="off" required />
        <input name="file" aria-label="CSV file" type="file" accept=".csv" />
        <button type="submit" className="primary" hidden={busy} disabled={busy}>
          Send
        </button>
        <button type="button" hidden={!busy} onClick={onStop}>
          Stop
        </button>
      </div>
      {SUGGESTIONS.map((text) => (
        <button key={text} type="submit" name="suggestion" value={text} disabled={busy} formNoValidate>
          {text}
        </button>
      ))}
    </form>
  );
}
