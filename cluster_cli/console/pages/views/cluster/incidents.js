// The timeline of the nodes: their stalls, outages, suspensions and failovers, on one axis.

import { query } from "../../core/api.js";
import { plural, timeText } from "../../core/format.js";
import { cardWith, facts, groupLink, h, joined, nodeLink, showDialog, table } from "../../widgets/index.js";
import { inBackground } from "../groups/details.js";
import { Period } from "../operations/period.js";
import { Panel, onFilterInput } from "../operations/shared.js";
import { Axis, axisRow, lengthText } from "../operations/timeline.js";

const REFRESH_GAP_MS = 3_000;
const LISTED_MAX = 100;
const SLOTS = 40; // A track has at most this many marks, so that they can be selected separately on a phone.

// A lane has three tracks, so that a pause does not hide the suspension and the failover that it causes.
const TRACKS = [["outage", "pause", "stop"], ["suspension"], ["failover"]];
const LABELS = { pause: "Stall", outage: "Outage", stop: "Planned stop", suspension: "Suspension", failover: "Failover" };

const lasted = (incident, { nowMs }) => `${lengthText(incident, nowMs)}${incident.ended_ms === null ? " so far" : ""}`;

function counts(incidents) {
  return Object.entries(LABELS).flatMap(([kind, label]) => {
    const count = incidents.filter((incident) => incident.kind === kind).length;
    return count ? [plural(count, label.toLowerCase())] : [];
  });
}

function groupsOf({ groups, group_count: count }) {
  const links = groups.map((name) => groupLink(name));
  return h("span", joined(links), count > groups.length && ` and ${count - groups.length} more`);
}

function showIncident(name, incident, view) {
  showDialog(`${LABELS[incident.kind]} on ${name}`, () =>
    facts([
      ["Began", timeText(incident.began_ms)],
      ["Duration", lasted(incident, view)],
      ...(incident.group_count ? [["Groups", groupsOf(incident)]] : []),
      ["Cause", incident.cause],
    ]),
  );
}

// Splits the incidents of a track into runs of those that begin too close together to be drawn separately.
function runsOf(incidents, axis) {
  const runs = [];
  for (const incident of incidents) {
    const first = runs.at(-1)?.[0];
    if (first && axis.share(incident.began_ms) - axis.share(first.began_ms) < 1 / SLOTS) runs.at(-1).push(incident);
    else runs.push([incident]);
  }
  return runs;
}

function mark(name, run, kinds, view) {
  const [first] = run;
  const isSingle = run.length === 1;
  const endedMs = Math.max(...run.map((incident) => incident.ended_ms ?? view.axis.untilMs));
  const what = isSingle ? `${LABELS[first.kind]}, ${lasted(first, view)}` : `${counts(run).join(", ")}; select to zoom in`;
  const label = `${name}, ${timeText(first.began_ms)}: ${what}`;
  const onclick = () => (isSingle ? showIncident(name, first, view) : view.zoom(first.began_ms, run.at(-1).began_ms));
  const kind = kinds.find((wanted) => run.some((incident) => incident.kind === wanted));
  const attributes = { type: "button", title: label, "aria-label": label, "data-key": `${kind} ${first.began_ms}`, onclick };
  return view.axis.place(h(`button.outage-mark.${kind}.${isSingle ? "" : "several"}`, attributes), first.began_ms, endedMs);
}

function lane({ name, incidents, omitted }, view) {
  const track = (kinds) => {
    const own = incidents.filter((incident) => kinds.includes(incident.kind));
    return runsOf(own, view.axis).map((run) => mark(name, run, kinds, view));
  };
  const totals = [...counts(incidents), ...(omitted ? [`${omitted} older not shown`] : [])];
  return h(
    "div.timeline-row",
    { "data-key": name, role: "group", "aria-label": `Incidents of ${name}` },
    h("div.timeline-name", { title: name }, nodeLink(name)),
    h("div.timeline-lane.idle", view.axis.ticks.map((ms) => view.axis.place(h("i"), ms)), TRACKS.map(track)),
    h("div.timeline-total.muted", joined((totals.length ? totals : ["None"]).map((text) => h("span.nowrap", text)))),
  );
}

function legend({ sinceMs, untilMs }) {
  return h(
    "div.timeline-legend.muted",
    Object.entries(LABELS).map(([kind, label]) => h("span", h(`i.${kind}`), label)),
    h("span", h("i.idle.several"), "Several"),
    h("span", `${timeText(sinceMs)} to ${timeText(untilMs)}`),
  );
}

function list(nodes, view) {
  const all = nodes.flatMap(({ name, incidents }) => incidents.map((incident) => ({ ...incident, name })));
  if (!all.length) return h("p.card-footer", "No stalls, outages, suspensions or failovers in this period.");
  const newest = all.sort((a, b) => b.began_ms - a.began_ms).slice(0, LISTED_MAX);
  const line = (incident) => [
    h("span.nowrap", timeText(incident.began_ms)),
    h("bdi.nowrap", incident.name),
    h("span.nowrap", LABELS[incident.kind]),
    h("span.nowrap", lasted(incident, view)),
    incident.cause,
  ];
  const title = `List ${all.length > LISTED_MAX ? `the newest ${LISTED_MAX} of ` : ""}${plural(all.length, "incident")}`;
  return h("details.more-rows", h("summary", title), table(["Began", "Node", "Type", "Duration", "Cause"], newest.map(line)));
}

// Returns { element, refresh }: a card with the timeline of one node or of all.
export function incidentsCard(state, only = "") {
  const period = new Period(() => state.health.at_ms);
  const panel = new Panel(load);
  panel.element.tabIndex = -1;
  panel.element.className = "outages";

  function zoom(sinceMs, untilMs) {
    period.zoom(sinceMs, untilMs);
    panel.element.focus({ preventScroll: true });
    panel.reload();
  }

  async function load() {
    const { sinceMs, untilMs } = period.span;
    const report = await query("Insight", "incidents", sinceMs, untilMs);
    const nodes = report.nodes.filter(({ name }) => !only || name.toLowerCase() === only.toLowerCase());
    const axis = new Axis(report.since_ms, report.until_ms);
    const view = { axis, zoom, nowMs: Math.max(report.until_ms, state.health.at_ms) };
    return [
      h("div.timeline.incidents", axisRow(axis, "Incidents"), nodes.map((node) => lane(node, view)), legend(axis)),
      list(nodes, view),
      report.notes.length > 0 && h("p.card-footer", report.notes.join(" ")),
    ];
  }

  const filters = h("div.filters.period", { oninput: onFilterInput(() => panel.clear(), () => panel.load()) }, period.fields);
  return {
    element: cardWith({ title: "Stalls, suspensions and failovers", flush: true }, filters, panel.element),
    refresh: inBackground(() => state.error || panel.load(), REFRESH_GAP_MS),
  };
}
