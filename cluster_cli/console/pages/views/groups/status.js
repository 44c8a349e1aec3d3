// Pieces that show the state of groups and resources, and their problems.

import { ago, bytes, capitalized, duration } from "../../core/format.js";
import { TONE_ICONS, badge, cardWith, h, hrefOf, icon, joined, nodeLink, none, toneOf } from "../../widgets/index.js";
import { nextStep } from "./next-step.js";

const PROBLEMS_OPEN = 4;
const CAUSE_LENGTH_MAX = 200;

// The observed state takes its colour from the health, so that a group that keeps failing is red while it is Pending.
export function stateBadge(observed, health) {
  return badge(observed, health === "failed" && observed !== "Online" ? "bad" : toneOf(observed));
}

export function marks({ health, maintenance, disabled, restart_pending: restartPending, awaits_turn: awaitsTurn }) {
  return [
    disabled && badge("Disabled", "info"),
    maintenance && badge("Maintenance mode", "info"),
    restartPending && badge("Restart pending", "info"),
    awaitsTurn && badge("Waiting to move", "info"),
    health === "degraded" && !maintenance && !restartPending && badge("degraded"),
  ];
}

export const stateBadges = (one) => h("span.badges", stateBadge(one.observed, one.health), marks(one));
export const descriptionOf = ({ description }) => description && h("div.muted", h("bdi", description));
export const addressesOf = ({ addresses, pending_addresses: pending = [] }) =>
  joined([
    ...addresses.map((each) => h("span.mono", each)),
    ...pending.map((each) => h("span.muted", h("span.mono", each), " (pending)")),
  ]);

const nodeOf = (instance) => instance.node || (instance.down_node ?? "");
export const byNode = (instances) =>
  instances.toSorted((first, second) => nodeOf(first).localeCompare(nodeOf(second), "en", { numeric: true }));

export function nodesOf({ node, instances }) {
  const nodes = instances.length ? byNode(instances).map((each) => each.node).filter(Boolean) : [node].filter(Boolean);
  if (nodes.length > 3) return `${nodes.length} nodes`;
  return nodes.length ? joined(nodes.map(nodeLink)) : none("No node");
}

// Describes a replica, such as "Replica, in sync, lag 0 B". Empty for an instance that does not replicate.
export function replicationOf(instance) {
  const { role, in_sync: inSync, lag_bytes: lagBytes, lag_ms: lagMs, candidate, progress } = instance;
  if (role !== "replica") return capitalized(role);
  if (progress) return `Replica ${progress}`;
  const lag = lagBytes !== null && `lag ${bytes(lagBytes)}${lagBytes && lagMs ? ` (${duration(lagMs)})` : ""}`;
  const sync = inSync ? "in sync" : (instance.exclusion_label ?? "not in sync");
  const promotion = candidate !== undefined && (candidate ? "candidate" : "not a candidate");
  return ["Replica", inSync === null ? promotion : sync, lag].filter(Boolean).join(", ");
}

function subjectHref({ kind, object, group }) {
  if (group) return hrefOf("group", group);
  return { node: hrefOf("node", object), network: hrefOf("networks"), link: hrefOf("networks") }[kind];
}

function cause(text) {
  const sentence = `${capitalized(text)}.`;
  if (sentence.length <= CAUSE_LENGTH_MAX) return h("p", sentence);
  return h("details.long", h("summary", `${sentence.slice(0, CAUSE_LENGTH_MAX - 60)}…`), h("p", sentence));
}

function labelled(label, content) {
  return h("p", h("strong", `${label}: `), content);
}

function failureLines({ error, output, result }) {
  return [labelled("Error", error), output && labelled("Output", h("code", output)), result && labelled("Result", result)];
}

function problemItem(problem, nowMs) {
  const tone = problem.health === "ok" ? "info" : toneOf(problem.health);
  const href = subjectHref(problem);
  const title = h("bdi", problem.summary.replace(/^the /, "The "));
  const where = [problem.node, problem.since_ms > 0 && `began ${ago(problem.since_ms, nowMs)}`].filter(Boolean);
  return h(
    `li.problem.${tone}`,
    { "data-key": `${problem.code} ${problem.object} ${problem.node}` },
    icon(TONE_ICONS[tone]),
    h(
      "div",
      h("div.problem-title", href && href !== location.hash ? h("a", { href }, title) : title, none(where.join(", "))),
      problem.error ? failureLines(problem) : cause(problem.cause),
      problem.next_step && nextStep(problem),
    ),
  );
}

export function problemsCard(problems, count, nowMs) {
  if (!count) return null;
  const list = (some) => h("ul.problems", some.map((each) => problemItem(each, nowMs)));
  const rest = count > PROBLEMS_OPEN && h(
    "details.more-problems",
    h("summary", `${(count - PROBLEMS_OPEN).toLocaleString("en")} more`),
    list(problems.slice(PROBLEMS_OPEN)),
    count > problems.length && h("p.card-footer", `The first ${problems.length} problems are listed.`),
  );
  return cardWith({ title: "Problems", flush: true }, list(problems.slice(0, PROBLEMS_OPEN)), rest);
}
