// The slider that selects a point in a session's history.

import { h } from "../../lib/dom.js";
import { formatCount } from "../../lib/format.js";
import { button } from "../actions.js";
import { openForkDialog, openResetDialog } from "./forks.js";

/** @param {OpenSession} session */
export function historySlider(session) {
  const slider = h("input", { type: "range", min: 0, step: 1, "aria-label": "Point in history" });
  slider.addEventListener("input", () => session.select(slider.valueAsNumber));
  const position = h("h2", "grow");
  const toLatest = () => {
    session.select(undefined);
    slider.focus();
  };
  const latest = button("Latest", toLatest, { kind: "quiet small" });
  const fork = button("Fork from here", () => openForkDialog(session, slider.valueAsNumber), { icon: "fork", kind: "small" });
  const reset = button("Reset to here", () => openResetDialog(session, slider.valueAsNumber, session.latest.heap), { icon: "undo", kind: "small" });
  return {
    element: h("div", "history-slider", h("div", "row", position, latest), slider, session.canWrite && h("div", "actions", fork, reset)),
    update() {
      const { commits } = session.latest;
      const run = session.run ?? commits;
      const text = run === 0 ? "Before the first run" : `After run ${formatCount(run)} of ${formatCount(commits)}`;
      position.textContent = text;
      slider.max = String(commits);
      slider.valueAsNumber = run;
      slider.disabled = commits === 0;
      slider.setAttribute("aria-valuetext", text);
      latest.hidden = reset.disabled = run === commits;
    },
  };
}
