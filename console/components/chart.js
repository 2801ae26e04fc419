// A small line chart of one value over time.

import { h, svg } from "../lib/dom.js";

const WIDTH = 300;
const HEIGHT = 64;
/** The first samples are spread over the whole width, so that the chart is readable within seconds. */
const SAMPLES_SPANNED_MIN = 5;

/**
 * @param {string} title
 * @param {(value: number) => string} format
 * @param {number} samplesMax The number of samples that the chart retains.
 */
export function liveChart(title, format, samplesMax) {
  /** A sample is undefined if there was nothing to measure. @type {(number | undefined)[]} */
  const samples = [];
  const current = h("p", "figure", "–");
  const peak = h("span", "muted");
  const area = svg("path", { class: "area" });
  const line = svg("path", { class: "curve" });
  const graph = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, area, line);
  return {
    element: h("div", "card chart", h("div", "row", h("h2", "label grow", title), peak), current, graph),
    /** @param {number | undefined} value */
    add(value) {
      if (samples.push(value) > samplesMax) samples.shift();
      const highest = Math.max(...samples.map((sample) => sample ?? 0));
      const points = samples.flatMap((sample, index) => {
        const x = WIDTH - ((samples.length - 1 - index) * WIDTH) / Math.max(samples.length - 1, SAMPLES_SPANNED_MIN);
        return sample === undefined ? [] : [[x, HEIGHT - 1 - (sample / (highest || 1)) * (HEIGHT - 6)]];
      });
      const curve = points.length ? `M${points.join("L")}` : "";
      line.setAttribute("d", curve);
      area.setAttribute("d", curve && `${curve}V${HEIGHT}H${points[0][0]}Z`);
      current.textContent = value === undefined ? "–" : format(value);
      peak.textContent = highest ? `peak ${format(highest)}` : "";
    },
  };
}
