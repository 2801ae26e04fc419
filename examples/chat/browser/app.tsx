import { useChat } from "@ai-sdk/react";
import { DefaultChatTransport } from "ai";
import { useState } from "react";
import { createRoot } from "react-dom/client";
import type { Decision, Message, Prompt } from "../server/protocol.ts";
import { Composer } from "./composer.tsx";
import { PartView } from "./part.tsx";

const REWOUND =
  "Rewound the conversation, variables and files, and cancelled any waiting code. " +
  "Effects outside the session, such as payments, are not undone.";

// By default, the transport would also send the history.
const transport = new DefaultChatTransport<Message>({ prepareSendMessagesRequest: ({ body = {} }) => ({ body }) });

async function fetchMessages(path = "", method = "GET"): Promise<Message[]> {
  const response = await fetch(`/api/messages${path}`, { method });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

function App({ history }: { history: Message[] }) {
  const [notice, setNotice] = useState("");
  const [busy, setBusy] = useState(false);
  const onError = (error: Error) =>
    setNotice(error instanceof TypeError ? "The server is unreachable. Start it, then reload." : error.message);
  const chat = useChat({ messages: history, transport, onError });

  /** Every action ends with the server's copy of the conversation. */
  function perform(action: Promise<unknown>) {
    setNotice("");
    setBusy(true);
    action
      .then(async () => chat.setMessages(await fetchMessages()))
      .catch(onError)
      .finally(() => setBusy(false));
  }
  const send = (body: Prompt) => perform(chat.sendMessage({ text: body.text }, { body }));
  const rewind = (id: string) => perform(fetchMessages(`/${id}/rewind`, "POST").then(() => setNotice(REWOUND)));
  async function decide(body: Decision) {
    await chat.addToolApprovalResponse(body);
    perform(chat.sendMessage(undefined, { body }));
  }

  return (
    <>
      <header>
        <h1>Invoice chat</h1> AI SDK and mcp-v8
      </header>
      <main aria-busy={busy}>
        <fieldset disabled={busy}>
          {chat.messages.length === 0 && <p className="empty">Attach a CSV, such as examples/chat/invoices.csv, and ask for a chart.</p>}
          {chat.messages.map(({ id, role, parts }) => (
            <article key={id} className={role}>
              {role === "user" && (
                <button type="button" title="Return to the state before this message" onClick={() => rewind(id)}>
                  Rewind
                </button>
              )}
              {parts.map((part, index) => (
                // biome-ignore lint/suspicious/noArrayIndexKey: parts have no id, and are only appended
                <PartView key={index} part={part} live={busy && id === chat.messages.at(-1)?.id} onDecide={decide} />
              ))}
            </article>
          ))}
          {notice && <p role="alert">{notice}</p>}
        </fieldset>
      </main>
      <Composer busy={busy} onSend={send} onStop={chat.stop} />
    </>
  );
}

createRoot(document.body).render(<App history={await fetchMessages()} />);
