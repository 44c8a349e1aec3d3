// The lower part of the History page: key figures, the timeline, availability and the list of outages.

import { command, query, run } from "../../core/api.js";
import { duration, plural } from "../../core/format.js";
import {
  badge,
  button,
  card,
  cardWith,
  download,
  empty,
  groupLink,
  h,
  moment,
  notice,
  stat,
  table,
} from "../../widgets/index.js";
import { explainOutage, lengthText, timeline } from "./timeline.js";

const GROUPS_MAX = 40;
const OUTAGES_SHOWN = 6;
const OUTAGES_MAX = 200;

const downMs = (group) => group.unplanned_ms + group.planned_ms;
const orDash = (ms) => (ms ? duration(ms) : "–");

// Rounds down, so that a group with any downtime never shows 100 %.
const percentText = (percent) => (percent === null ? "–" : `${(Math.floor(percent * 1_000) / 1_000).toFixed(3)} %`);

// The service decides what the object filter matches, by the same rule as for events.
async function load({ sinceMs, untilMs }, object) {
  const [rows, availability, oldest] = await Promise.all([
    query("Insight", "outages", sinceMs, untilMs, object),
    query("Insight", "availability", sinceMs, untilMs, "", object),
    run(command("events list", { after: 0, limit: 1 })),
  ]);
  const worstFirst = (a, b) => (a.percent ?? 101) - (b.percent ?? 101) || a.name.localeCompare(b.name);
  // Outages are kept longer than other events.
  const firstMs = Math.min(oldest.data.events[0]?.at_ms ?? 0, ...rows.map((each) => each.gaps[0].began_ms));
  return {
    object,
    rows,
    groups: availability.groups.sort(worstFirst),
    notes: availability.notes,
    sinceMs: Math.max(sinceMs, firstMs),
    untilMs: availability.until_ms,
  };
}

const nameOf = (row, { node }) => (row.instance_of && node ? `${row.instance_of} on ${node}` : row.name);

// An instance of a parallel group is named by its node, so it gets a lane for each node on which it was down.
function lanesByNode(row) {
  const byNode = Map.groupBy(row.gaps, (gap) => nameOf(row, gap));
  return [...byNode].map(([label, gaps]) => ({ ...row, label, gaps }));
}

function instancesOf({ rows, groups }) {
  const listed = new Set(groups.map((group) => group.name));
  return rows.filter((row) => row.kind === "group" && !listed.has(row.name));
}

function cutNote(count, noun, which) {
  return count > GROUPS_MAX && `The ${which} of ${plural(count, noun)} are shown. Filter by object for others.`;
}

const groupsCutNote = ({ groups }) => cutNote(groups.length, "group", `${GROUPS_MAX} least available`);

// The service lists only the objects that had outages, and for a parallel group only its instances.
function lanesOf({ rows, groups, object }, nodes, isCurrent) {
  const gapsOf = (kind, name) => rows.find((each) => each.kind === kind && each.name === name)?.gaps ?? [];
  const node = ({ name }) => ({ kind: "node", name, gaps: gapsOf("node", name), linked: true });
  const group = ({ name, percent, outages }) => {
    const gaps = gapsOf("group", name);
    // The lane of a parallel group lacks the times in which all its instances were down.
    const isWhole = gaps.length && !rows.some((each) => each.instance_of === name);
    const remark = isWhole ? "" : outages ? "See availability" : percent === null ? "Not in service" : "";
    return { kind: "group", name, gaps, remark, linked: true };
  };
  const matches = ({ name }) => !object || name.toLowerCase() === object.toLowerCase();
  return [
    ...rows.filter((each) => each.kind === "cluster"),
    ...nodes.filter(matches).map(node),
    ...groups.slice(0, GROUPS_MAX).map(group),
    ...instancesOf({ rows, groups }).slice(0, GROUPS_MAX).flatMap(lanesByNode),
  ].map((lane) =>
    isCurrent || lane.gaps.some((each) => each.ended_ms === null) ? lane : { ...lane, remark: "Unknown now" },
  );
}

function figures({ groups }, isCurrent) {
  const [worst] = groups.filter((each) => each.percent !== null);
  const sum = (key) => groups.reduce((total, each) => total + each[key], 0);
  const down = groups.filter((each) => each.down_now).length;
  const [longest] = groups.filter((each) => each.longest_ms).sort((a, b) => b.longest_ms - a.longest_ms);
  const bound = groups.some((each) => each.at_least && each.unplanned_ms) ? "≥ " : "";
  return h(
    "div.stats",
    stat("Lowest availability", percentText(worst?.percent ?? null), {
      detail: worst ? (downMs(worst) ? h("bdi", worst.name) : "No downtime") : "No group was in service",
    }),
    stat("Group outages", sum("outages"), {
      detail: isCurrent ? `${down || "None"} ongoing` : "Including the time without quorum",
      tone: down ? "bad" : "",
    }),
    stat("Unplanned downtime", bound + (sum("unplanned_ms") ? duration(sum("unplanned_ms")) : "None"), {
      detail: sum("planned_ms") ? `Plus ${duration(sum("planned_ms"))} planned` : "Sum of all groups",
    }),
    stat("Longest outage", longest ? duration(longest.longest_ms) : "None", {
      detail: longest && h("bdi", longest.name),
    }),
  );
}

function availabilityCard({ groups, notes, object }, period) {
  const line = (each) => [
    groupLink(each.name),
    [h("strong.nowrap", percentText(each.percent)), each.down_now && [" ", badge(each.unconfirmed_ms ? "Unknown" : "Down")]],
    `${each.at_least && each.unplanned_ms ? "at least " : ""}${orDash(each.unplanned_ms)}`,
    orDash(each.planned_ms),
    String(each.outages),
    orDash(each.longest_ms),
    orDash(each.covered_ms - each.offline_ms),
  ];
  const options = { ...period.options, object: object || null, csv: true };
  const csv = async () => `\ufeff${(await run(command("availability show", options))).text}`;
  const remarks = [groupsCutNote({ groups }), "Time in which a group was stopped on purpose is not counted.", ...notes];
  const save = button("Save as CSV", () => download("availability.csv", csv), {
    icon: "download",
    subject: "availability",
  });
  const heads = ["Group", "Available", "Unplanned", "Planned", "Outages", "Longest", "In service"];
  return cardWith(
    { title: "Availability", actions: save, flush: true },
    table(heads, groups.slice(0, GROUPS_MAX).map(line), { empty: "There is no such group with resources." }),
    h("p.card-footer", remarks.filter(Boolean).join(" ")),
  );
}

function outagesCard({ rows }, nowMs) {
  const all = rows.flatMap((row) => row.gaps.map((gap) => [row, gap])).sort(([, a], [, b]) => b.began_ms - a.began_ms);
  const line = ([row, gap]) => [
    h("span", h("bdi", nameOf(row, gap)), h("span.muted", ` ${row.kind}`)),
    moment(gap.began_ms),
    h("span.nowrap", lengthText(gap, nowMs)),
    gap.ended_ms === null ? badge("Ongoing", "bad") : gap.planned ? badge("Planned") : badge("Unplanned", "bad"),
    gap.cause,
    button("Explain", () => explainOutage(row, gap, nowMs), { subject: `outage of ${nameOf(row, gap)}` }),
  ];
  const list = (some) =>
    table(["Object", "Began", "Duration", "Type", "Cause", ""], some.map(line), {
      empty: "No outages in this period.",
    });
  const earlier = all.slice(OUTAGES_SHOWN, OUTAGES_MAX);
  return cardWith(
    { title: "Outages", flush: true },
    list(all.slice(0, OUTAGES_SHOWN)),
    earlier.length > 0 && h("details.more-rows", h("summary", plural(earlier.length, "earlier outage")), list(earlier)),
    all.length > OUTAGES_MAX &&
      h("p.card-footer", `These are the newest ${OUTAGES_MAX} of ${plural(all.length, "outage")}. Choose a shorter period for more.`),
  );
}

export async function downtime(state, period, object, zoom) {
  const found = await load(period.span, object);
  const { sinceMs, untilMs } = found;
  if (sinceMs >= untilMs)
    return card("Timeline", empty("This node's event history does not reach back to that period."));
  const [isCurrent, nowMs] = [state.cluster.holds_quorum, Math.max(untilMs, state.health.at_ms)];
  const lanes = lanesOf(found, state.health.nodes, isCurrent);
  const cutNotes = [groupsCutNote(found), cutNote(instancesOf(found).length, "instance", `first ${GROUPS_MAX}`)];
  return [
    !isCurrent && notice("warn", "This node has no quorum, so its history lacks what has happened since it lost it."),
    figures(found, isCurrent),
    card(
      "Timeline",
      lanes.length ? timeline(lanes, sinceMs, untilMs, { nowMs, zoom }) : empty("No node, group or resource has that name."),
      cutNotes.filter(Boolean).map((note) => h("p.muted", note)),
    ),
    availabilityCard(found, period),
    outagesCard(found, nowMs),
  ];
}
