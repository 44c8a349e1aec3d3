// Operations, such as a rolling restart: the card of the running ones, and the page that lists them or shows one.

import { command, operationEnded, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import {
  action, alarm, badge, card, cardWith, facts, groupLink, h, joined, link, moment, notice, pageHeader, patch, show,
  table, toast,
} from "../../widgets/index.js";
import { stepTitle } from "../../widgets/plan.js";
import { controlOf, outputLink } from "../groups/next-step.js";

const CAUSES_MAX = 5;
const TONES = { running: "info", succeeded: "good", cancelled: "idle", failed: "bad" };
const STEP_TONES = { running: "info", cancelled: "idle", failed: "bad" };

const statusBadge = ({ status }) => badge(capitalized(status.replace("-", " ")), TONES[status] ?? "warn");
const stepCount = ({ steps, steps_done: done }) => `${done} of ${steps.length} steps`;

function progressOf(operation) {
  if (operation.ended) return h("span.muted", operation.error?.message ?? stepCount(operation));
  const bar = h("progress", { max: operation.steps.length, value: operation.steps_done, "aria-hidden": true });
  return [h("div.share", bar, stepCount(operation)), h("div.muted", operation.progress)];
}

// A cancellation is only a request. The operation may still succeed, or its rollback may fail.
async function reportEnd(number) {
  const operation = await operationEnded(number).catch((error) => ({ status: "unknown", error }));
  if (operation.status === "cancelled") return toast(`Operation ${number} was cancelled`);
  if (operation.status === "succeeded") {
    return toast(`Operation ${number} succeeded before it could be cancelled`, { tone: "warn" });
  }
  const notes = [operation.error?.message, operation.left_behind].filter(Boolean);
  toast(`Operation ${number}: ${operation.status.replace("-", " ")}`, { tone: "bad", notes });
}

// Offers to cancel an operation, and then to end the wait of its rollback for a node.
export function cancelButton(operation) {
  const { number, description, kind, awaited = [], required_role: role } = operation;
  const call = command("operation cancel", { number });
  const options = { role, danger: true, done: `Cancelling operation ${number}…`, then: () => reportEnd(number) };
  const isPatchRun = kind.startsWith("Patch.");
  if (awaited.length) {
    const consequence = isPatchRun ? "The node stays paused, and its job is not stopped." : "The rollback may stay unfinished.";
    return action("Stop waiting", call, {
      ...options,
      subject: `in operation ${number}`,
      intro: `The ${description} no longer waits for ${awaited.join(" or ")}. ${consequence}`,
      label: "Stop waiting",
      back: "Keep waiting",
    });
  }
  const consequence = isPatchRun
    ? "It waits for an update or a reboot that has begun, and returns that node to service. You can continue it later."
    : "Those of its steps that can be undone are rolled back.";
  return operation.can_cancel && !operation.cancelled_by && action("Cancel", call, {
    ...options,
    subject: `operation ${number}`,
    intro: `The ${description} stops. ${consequence}`,
    label: "Cancel the operation",
    back: "Keep it running",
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

function stepItem(step) {
  const word = step.state.replace("-", " ");
  const tone = STEP_TONES[step.state];
  const state = tone ? badge(capitalized(word), tone) : step.state !== "pending" && h("span.muted", `(${word})`);
  return h("li", stepTitle(step), " ", state, step.reason && h("span.muted", ` ${step.reason}`));
}

function errorLines({ error, facts: known }) {
  const fact = known?.["error/message"];
  if (fact?.code !== "failure-report") return error.message;
  const { error: problem, output, result, next_step: step } = fact.fields;
  return Object.entries({ Error: problem, Output: output, Result: result, Next: step })
    .map(([label, part]) => part && h("p", h("strong", `${label}: `), part.text ?? part));
}

// Leads from a failure to the explanation and the output of each group.
function causeLinks({ groups }) {
  const links = (name) => [controlOf({ command: "explain", values: { name } }), " ", outputLink("group", name), " "];
  return groups.length > 0 && h("p.next-step", groups.slice(0, CAUSES_MAX).map(links));
}

function details(operation) {
  const { number, lines, step_details: steps, error, left_behind: leftBehind } = operation;
  return [
    pageHeader(`Operation ${number}`, {
      parent: ["Operations", "#operations"],
      subtitle: capitalized(operation.description),
      badges: statusBadge(operation),
      actions: [cancelButton(operation), abandonButton(operation), dismissButton(operation)],
    }),
    error && notice(operation.cancelled_by ? "idle" : "bad", errorLines(operation)),
    error && !operation.cancelled_by && causeLinks(operation),
    leftBehind && notice("warn", leftBehind),
    card("Details", facts([
      ["Started", [moment(operation.started_ms), " by ", h("bdi", operation.author)]],
      operation.reason && ["Reason", h("bdi", operation.reason)],
      operation.ended ? ["Ended", moment(operation.ended_ms)] : ["Progress", progressOf(operation)],
      operation.cancelled_by && ["Cancelled by", h("bdi", operation.cancelled_by)],
      operation.kind.startsWith("Patch.") && ["Report", link("patching", "", "Patching")],
      operation.groups.length > 0 && ["Groups", joined(operation.groups.map(groupLink))],
    ])),
    card("Steps", h("ol.owners", steps.map(stepItem))),
    lines.length > 0 && card("Messages", h("ul.plain", lines.map((line) => h("li", line)))),
  ];
}

async function listing() {
  const all = await query("Operation", "list");
  const subtitle = "Changes with several steps. They run in the cluster, and continue if you close this page.";
  return [pageHeader("Operations", { subtitle }), cardWith({ flush: true }, operationTable(all.toReversed()))];
}

const notFound = (message) => [pageHeader("Operation not found", { parent: ["Operations", "#operations"] }), alarm(message)];

async function single(text) {
  if (!/^\d{1,15}$/.test(text)) return notFound(`“${text}” is not the number of an operation. Choose one from the list.`);
  try {
    return details(await query("Operation", "show", Number(text)));
  } catch (error) {
    if (error.code !== "operation-not-found") throw error;
    return notFound(`There is no operation ${text}, or it is no longer kept. Choose one from the list.`);
  }
}

export function operations(_state, number) {
  const body = h("div");
  const load = number ? () => single(number) : listing;
  return { content: [body], refresh: () => show(body, load, patch) };
}
