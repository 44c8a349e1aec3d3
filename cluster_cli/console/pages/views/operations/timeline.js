// The timeline: a time axis, and a lane with the outages of each node and group.

import { query } from "../../core/api.js";
import { duration, plural, timeText } from "../../core/format.js";
import { facts, h, link, sentences, showDialog } from "../../widgets/index.js";

const [SECOND, MINUTE, HOUR, DAY] = [1_000, 60_000, 3_600_000, 86_400_000];
const STEPS_MS = [
  ...[1, 2, 5, 10, 15, 30].map((each) => each * SECOND),
  ...[1, 2, 5, 10, 15, 30].map((each) => each * MINUTE),
  ...[1, 2, 3, 4, 6, 12].map((each) => each * HOUR),
  ...[1, 2, 7, 14, 30, 61, 183, 365, 3_650].map((each) => each * DAY),
];
const TICKS_MAX = 7;
const TICK_MARGIN = 0.04; // A label nearer to an end of the axis would stick out.
const MERGE_SHARE = 0.008; // Outages that are closer together could not be selected separately.
const SECTIONS = { cluster: "Cluster", node: "Nodes", group: "Groups" };

// The length of an outage, with what is known about its accuracy.
export function lengthText(gap, nowMs) {
  const since = (ms) => Math.max((gap.ended_ms ?? nowMs) - ms, 0);
  const [least, most] = [gap.latest_ms, gap.earliest_ms].map((ms) => duration(since(ms)));
  if (gap.at_least && gap.earliest_ms === gap.began_ms) return `at least ${most}`;
  if (gap.latest_ms - gap.earliest_ms < SECOND || least === most) return duration(since(gap.began_ms));
  return since(gap.latest_ms) ? `${least} to ${most}` : `up to ${most}`;
}

export function explainOutage({ kind, name }, gap, nowMs) {
  showDialog(`Outage of ${name}`, async () => [
    facts([
      ["Began", timeText(gap.began_ms)],
      ["Ended", gap.ended_ms === null ? "Not yet" : timeText(gap.ended_ms)],
      ["Duration", lengthText(gap, nowMs)],
      ["Cause", gap.cause],
    ]),
    h("h3", "Explanation"),
    sentences(await query("Insight", "explain", kind === "cluster" ? "" : name, "", gap.began_ms, "", kind)),
  ]);
}

export class Axis {
  constructor(sinceMs, untilMs) {
    Object.assign(this, { sinceMs, untilMs, spanMs: Math.max(untilMs - sinceMs, 1) });
    this.stepMs = STEPS_MS.find((each) => this.spanMs / each <= TICKS_MAX) ?? STEPS_MS.at(-1);
    const firstMs = Math.ceil(sinceMs / this.stepMs) * this.stepMs;
    this.ticks = Array.from({ length: TICKS_MAX + 1 }, (_, at) => firstMs + at * this.stepMs).filter(
      (ms) => this.share(ms) > TICK_MARGIN && this.share(ms) < 1 - TICK_MARGIN,
    );
  }

  share(ms) {
    return Math.min(Math.max(((ms ?? this.untilMs) - this.sinceMs) / this.spanMs, 0), 1);
  }

  // The content policy forbids style attributes, so positions are set through the object model.
  place(element, fromMs, toMs = fromMs) {
    element.style.setProperty("--from", `${(100 * this.share(fromMs)).toFixed(3)}%`);
    element.style.setProperty("--width", `${(100 * (this.share(toMs) - this.share(fromMs))).toFixed(3)}%`);
    return element;
  }

  label(ms) {
    if (ms % DAY === 0)
      return new Date(ms).toLocaleDateString("en", { month: "short", day: "numeric", timeZone: "UTC" });
    return timeText(ms).slice(11, this.stepMs < MINUTE ? 19 : 16);
  }
}

export function axisRow(axis, totalTitle) {
  return h(
    "div.timeline-row.timeline-axis",
    h("div.timeline-name", "UTC"),
    h("div.timeline-ticks", axis.ticks.map((ms) => axis.place(h("span", axis.label(ms)), ms))),
    h("div.timeline-total", totalTitle),
  );
}

// Splits a lane's outages into runs of those that are too short and too close together to be drawn separately.
function runsOf(gaps, axis) {
  const runs = [];
  for (const gap of gaps) {
    const last = runs.at(-1)?.at(-1);
    if (last && axis.share(gap.ended_ms) - axis.share(last.began_ms) < MERGE_SHARE) runs.at(-1).push(gap);
    else runs.push([gap]);
  }
  return runs;
}

function mark(lane, run, axis, { nowMs, zoom }) {
  const [first, endedMs] = [run[0], run.at(-1).ended_ms];
  const what = run.length > 1 ? `${plural(run.length, "outage")}; select to zoom in` : first.cause;
  const label = `${lane.label ?? lane.name}, ${timeText(first.began_ms)}${run[1] ? "" : `, ${lengthText(first, nowMs)}`}: ${what}`;
  const onclick = () => (run[1] ? zoom(first.began_ms, endedMs ?? nowMs) : explainOutage(lane, first, nowMs));
  const attributes = { type: "button", title: label, "aria-label": label, "data-key": first.began_ms, onclick };
  const tone = run.every((each) => each.planned) ? "warn" : "bad";
  return axis.place(h(`button.outage-mark.${tone}.${run[1] ? "several" : ""}`, attributes), first.began_ms, endedMs);
}

function laneRow(lane, axis, options) {
  const { kind, gaps, remark } = lane;
  const name = lane.label ?? lane.name;
  const downMs =
    gaps.reduce((sum, each) => sum + axis.share(each.ended_ms) - axis.share(each.began_ms), 0) * axis.spanMs;
  const total = gaps.length ? `${plural(gaps.length, "outage")}, ${duration(downMs)}` : "No outage";
  return h(
    "div.timeline-row",
    { "data-key": `${kind} ${name}`, role: "group", "aria-label": `Timeline of ${name}` },
    h("div.timeline-name", { title: name }, lane.linked ? link(kind, name) : h("bdi", name)),
    h(
      `div.timeline-lane.${remark ? "idle" : "good"}`,
      axis.ticks.map((ms) => axis.place(h("i"), ms)),
      runsOf(gaps, axis).map((run) => mark(lane, run, axis, options)),
    ),
    h("div.timeline-total.muted", remark || total),
  );
}

// Each lane is { kind, name, gaps, linked, remark }. A lane with a remark is grey, because "no outage" would mislead.
// options.zoom(sinceMs, untilMs) shows a shorter period.
export function timeline(lanes, sinceMs, untilMs, options) {
  const axis = new Axis(sinceMs, untilMs);
  const section = ([kind, title]) => {
    const own = lanes.filter((each) => each.kind === kind);
    return own.length > 0 && [h("div.caption", title), own.map((each) => laneRow(each, axis, options))];
  };
  const key = (classes, text) => h("span", h(`i.${classes}`), text);
  return h(
    "div.timeline",
    axisRow(axis, "Downtime"),
    Object.entries(SECTIONS).map(section),
    h(
      "div.timeline-legend.muted",
      key("good", "No outage"),
      key("bad", "Unplanned"),
      key("warn", "Planned"),
      key("idle.several", "Several"),
      h("span", `${timeText(sinceMs)} to ${timeText(untilMs)}`),
    ),
  );
}
