// A small line chart over time. Its legend is a table of the same figures, and serves as the text alternative.

import { h, svg } from "../core/dom.js";
import { bytes, exactly } from "../core/format.js";

const STYLES = 6; // The number of line styles in style/cluster.css.
const SPAN_MIN_MS = 60_000;
const TIME_STEPS_MS = [20, 30, 60, 120, 300, 600, 900, 1_800].map((seconds) => seconds * 1_000);
const TIME_TICKS_MAX = 4;

function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 4, 6, 8, 10].find((each) => each * power >= value) * power;
}

// A unit formats a value, and chooses the top of the axis for the largest value.
export const UNITS = {
  percent: { text: (value) => `${Math.round(value)}%`, top: () => 100 },
  ms: {
    text: (value) => (value < 1 ? "< 1 ms" : exactly(Math.round(value), "ms")), // Nodes measure whole milliseconds.
    top: (most) => roundUp(Math.max(most, 2)),
  },
  bytes: { text: bytes, top: (most) => 2 ** Math.ceil(Math.log2(Math.max(most, 1_024))) },
};

const percent = (share) => `${(100 * share).toFixed(2)}%`;
const measured = ({ values }) => values.filter((each) => each !== null);

// The line is interrupted where samples are missing. A lone sample is drawn as a dot.
function pathOf({ times, values, gapMs }, x, y) {
  const step = (value, at) => {
    if (value === null) return "";
    const point = `${(1_000 * x(times[at])).toFixed(1)} ${(1_000 * y(value)).toFixed(1)}`;
    const continues = at > 0 && values[at - 1] !== null && times[at] - times[at - 1] <= gapMs;
    return continues ? `L${point}` : `M${point}h0`;
  };
  return values.map(step).join("");
}

function timeAxis(fromMs, toMs, x) {
  const spanMs = toMs - fromMs;
  const stepMs = TIME_STEPS_MS.find((each) => spanMs / each <= TIME_TICKS_MAX) ?? spanMs / TIME_TICKS_MAX;
  const ticks = [];
  for (let ms = Math.ceil(fromMs / stepMs) * stepMs; ms <= toMs; ms += stepMs) ticks.push(ms);
  return ticks.map((ms) => {
    const at = percent(x(ms));
    const label = new Date(ms).toISOString().slice(11, stepMs < 60_000 ? 19 : 16);
    return [
      svg("line", { x1: at, x2: at, y1: "100%", y2: "104%" }),
      svg("text", { x: at, y: "100%", dy: 18, "text-anchor": "middle" }, label),
    ];
  });
}

function valueAxis(top, unit) {
  return [0, 0.5, 1].map((share) => {
    const at = percent(1 - share);
    return [
      svg("line", { x1: 0, x2: "100%", y1: at, y2: at }),
      svg("text", { x: -8, y: at, dy: 4, "text-anchor": "end" }, share ? unit.text(share * top) : "0"),
    ];
  });
}

function plot(title, series, unit) {
  const toMs = Math.max(...series.map((each) => each.times.at(-1)));
  const fromMs = Math.min(toMs - SPAN_MIN_MS, ...series.map((each) => each.times[0]));
  const top = unit.top(Math.max(...series.flatMap(measured)));
  const [x, y] = [(ms) => (ms - fromMs) / (toMs - fromMs), (value) => 1 - value / top];
  const lines = series.map((each, at) => svg(`path.series-${at}`, { d: pathOf(each, x, y) }));
  return svg(
    "svg.plot",
    { role: "img", "aria-label": `${title} over time. The table that follows has the figures.` },
    valueAxis(top, unit),
    timeAxis(fromMs, toMs, x),
    svg("svg", { viewBox: "0 0 1000 1000", preserveAspectRatio: "none" }, lines),
  );
}

function legend(title, series, unit) {
  const line = (each, at) => {
    const [values, latest] = [measured(each), each.values.at(-1)];
    const mean = values.reduce((sum, value) => sum + value) / values.length;
    const key = svg("svg.key", { "aria-hidden": true }, svg(`path.series-${at}`, { d: "M1 5h20" }));
    const figures = [latest === null ? "No data" : unit.text(latest), unit.text(mean), unit.text(Math.max(...values))];
    return h("tr", h("th", { scope: "row" }, key, h("bdi", each.name)), figures.map((text) => h("td", text)));
  };
  const heads = [h("span.unseen", "Series"), "Latest", "Mean", "Peak"].map((each) => h("th", { scope: "col" }, each));
  return h("table.legend", { "aria-label": title }, h("thead", h("tr", heads)), h("tbody", series.map(line)));
}

// Each series is { name, times, values, gapMs }; a value is null where nothing was measured. If there are more series
// than line styles, those with the highest peaks are drawn.
export function chart(title, allSeries, unit, { empty = "Nothing has been measured yet." } = {}) {
  const known = allSeries.filter((each) => measured(each).length > 0);
  const peak = (each) => Math.max(...measured(each));
  const highest = [...known].sort((one, other) => peak(other) - peak(one)).slice(0, STYLES);
  const series = known.filter((each) => highest.includes(each));
  return h(
    "figure.chart",
    { "data-key": title },
    h("figcaption", title),
    series.length ? [h("div.plot-area", plot(title, series, unit)), legend(title, series, unit)] : h("p.muted", empty),
    known.length > STYLES && h("p.muted", `The ${STYLES} highest of ${known.length} series are shown.`),
  );
}
