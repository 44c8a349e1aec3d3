// Operations, such as a rolling restart: the card of the running ones, and the page that lists them or shows one.

import { command, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import {
  action, badge, card, cardWith, facts, groupLink, h, joined, link, moment, notice, pageHeader, patch, show, table,
} from "../../widgets/index.js";

const TONES = { running: "info", succeeded: "good", cancelled: "idle", failed: "bad" };

const statusBadge = ({ status }) => badge(capitalized(status.replace("-", " ")), TONES[status] ?? "warn");
const stepCount = ({ steps, steps_done: done }) => `${done} of ${steps.length} steps`;

function progressOf(operation) {
  if (operation.ended) return h("span.muted", operation.error?.message ?? stepCount(operation));
  const bar = h("progress", { max: operation.steps.length, value: operation.steps_done, "aria-hidden": true });
  return [h("div.share", bar, stepCount(operation)), h("div.muted", operation.progress)];
}

function cancelButton({ number, description, can_cancel: canCancel, required_role: role }) {
  return canCancel && action("Cancel", command("operation cancel", { number }), {
    role,
    subject: `operation ${number}`,
    intro: `The ${description} stops, and those of its steps that can be undone are rolled back.`,
    label: "Cancel the operation",
    back: "Keep it running",
    danger: true,
    done: `Operation ${number} was cancelled`,
  });
}

function abandonButton({ number, description, ended }) {
  return !ended && action("Abandon", command("operation abandon", { number }), {
    role: "administrator",
    subject: `operation ${number}`,
    intro: `The ${description} ends at once, and nothing is rolled back. Use this only if it is stuck.`,
    label: "Abandon the operation",
    back: "Keep it running",
    danger: true,
    done: `Operation ${number} was abandoned`,
  });
}

// The command "operation cancel" also ends the problem about what a finished operation has left behind.
function dismissButton({ number, ended, left_behind: leftBehind, required_role: role }) {
  return ended && leftBehind && action("Dismiss", command("operation cancel", { number }), {
    role,
    subject: `the problem of operation ${number}`,
    intro: "The cluster stops reporting what this operation has left behind. Nothing is repaired.",
    label: "Dismiss",
  });
}

function operationTable(operations) {
  const line = (operation) => [
    link("operations", operation.number, `${operation.number}: ${capitalized(operation.description)}`),
    statusBadge(operation),
    progressOf(operation),
    [moment(operation.started_ms), h("div.muted", "by ", h("bdi", operation.author))],
    cancelButton(operation),
  ];
  const heads = ["Operation", "Status", "Progress", "Started", ""];
  return table(heads, operations.map(line), { empty: "There are no operations." });
}

// The card of the running operations, or of those that work on one of these groups.
export function runningCard({ operations }, groups = null) {
  const shown = operations.filter((operation) => !groups || operation.groups.some((name) => groups.includes(name)));
  return h("div", shown.length > 0 && cardWith({ title: "Running operations", flush: true }, operationTable(shown)));
}

function stepState({ status, steps_done: done, failed_step: failed, ended }, at) {
  if (at === failed) return badge("Failed");
  if (at < done) return h("span.muted", "(done)");
  if (at === done && status === "running") return badge("Running", "info");
  return ended && at > done && h("span.muted", "(not run)");
}

function errorLines({ error, facts: known }) {
  const fact = known?.["error/message"];
  if (fact?.code !== "failure-report") return error.message;
  const { error: problem, output, result, next_step: step } = fact.fields;
  return Object.entries({ Error: problem, Output: output, Result: result, Next: step })
    .map(([label, part]) => part && h("p", h("strong", `${label}: `), part.text ?? part));
}

function details(operation) {
  const { number, lines, steps, error, left_behind: leftBehind } = operation;
  const step = (name, at) => h("li", capitalized(name.replaceAll("_", " ")), " ", stepState(operation, at));
  return [
    pageHeader(`Operation ${number}`, {
      parent: ["Operations", "#operations"],
      subtitle: capitalized(operation.description),
      badges: statusBadge(operation),
      actions: [cancelButton(operation), abandonButton(operation), dismissButton(operation)],
    }),
    error && notice(operation.cancelled_by ? "idle" : "bad", errorLines(operation)),
    leftBehind && notice("warn", leftBehind),
    card("Details", facts([
      ["Started", [moment(operation.started_ms), " by ", h("bdi", operation.author)]],
      operation.reason && ["Reason", h("bdi", operation.reason)],
      operation.ended ? ["Ended", moment(operation.ended_ms)] : ["Progress", progressOf(operation)],
      operation.cancelled_by && ["Cancelled by", h("bdi", operation.cancelled_by)],
      operation.groups.length > 0 && ["Groups", joined(operation.groups.map(groupLink))],
    ])),
    card("Steps", h("ol.owners", steps.map(step))),
    lines.length > 0 && card("Messages", h("ul.plain", lines.map((line) => h("li", line)))),
  ];
}

async function listing() {
  const all = await query("Operation", "list");
  const subtitle = "Changes with several steps. They run in the cluster, and continue if you close this page.";
  return [pageHeader("Operations", { subtitle }), cardWith({ flush: true }, operationTable(all.toReversed()))];
}

export function operations(_state, number) {
  const body = h("div");
  const load = number ? async () => details(await query("Operation", "show", Number(number))) : listing;
  return { content: [body], refresh: () => show(body, load, patch) };
}
