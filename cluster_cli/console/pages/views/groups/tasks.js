// Scheduled tasks: their schedules, results and next runs.

import { command, query } from "../../core/api.js";
import { ago, capitalized, duration, plural } from "../../core/format.js";
import { action, badge, cardWith, h, moment, nodeLink, none, resourceLink, stat, table } from "../../widgets/index.js";

const TONES = { running: "info", succeeded: "good", failed: "bad" };

const isTask = ({ type }) => type === "Scheduled Task";
const outcomeBadge = ({ outcome }) => badge(capitalized(outcome), TONES[outcome] ?? "warn");
const detailOf = ({ detail }) => detail && h("div.muted", capitalized(detail));

// Returns the tasks among these resources. A group is not queried by name, because a task may have the same one.
export async function tasksAmong(resources) {
  const names = resources.filter(isTask).map(({ name }) => name);
  if (!names.length) return [];
  const tasks = await query("Task", "status", names.length === 1 ? names[0] : null);
  return tasks.filter(({ name }) => names.includes(name));
}

function nextRun({ requested, next_run_ms: nextMs }, nowMs) {
  if (requested) return { text: "Requested" };
  if (nextMs === null) return { text: "Not scheduled" };
  return { text: nextMs > nowMs ? `In ${duration(Math.ceil((nextMs - nowMs) / 1000) * 1000)}` : "Due", detail: moment(nextMs) };
}

function runButton({ name, state, running, requested }) {
  return state === "Online" && !running && !requested && action("Run now", command("task run", { resource: name }), {
    icon: "play",
    subject: name,
    title: `Run ${name} now`,
    intro: "The task runs once, in addition to its schedule.",
    label: "Run now",
  });
}

export function tasksCard(tasks, nowMs) {
  function line(task) {
    const [last] = task.runs;
    const next = nextRun(task, nowMs);
    return [
      resourceLink(task.name),
      [h("code", task.schedule), h("div.muted", task.time_zone)],
      last ? [outcomeBadge(last), " ", moment(last.started_ms), detailOf(last)] : none("It has not run yet."),
      [next.text, h("div", next.detail)],
      runButton(task),
    ];
  }
  const heads = ["Task", "Schedule", "Last result", "Next run", ""];
  return tasks.length > 0 && cardWith({ title: "Scheduled tasks", flush: true }, table(heads, tasks.map(line)));
}

export function taskDetails(task, nowMs) {
  const line = (run) => [
    moment(run.started_ms),
    [outcomeBadge(run), detailOf(run)],
    run.ended_ms !== null && duration(Math.max(run.ended_ms - run.started_ms, 0)),
    run.node && nodeLink(run.node),
    run.request ? "Request" : "Schedule",
  ];
  const next = nextRun(task, nowMs);
  const success = task.last_success_ms === null ? "None" : ago(task.last_success_ms, nowMs);
  const failures = task.failures > 0 ? { detail: plural(task.failures, "failed run"), tone: "bad" } : {};
  const heads = ["Started", "Result", "Duration", "Node", "Trigger"];
  return [
    h(
      "div.stats",
      stat("Schedule", task.schedule, { detail: task.time_zone }),
      stat("Next run", next.text, next),
      stat("Last success", capitalized(success), failures),
    ),
    cardWith({ title: "Recent runs", flush: true }, table(heads, task.runs.map(line), { empty: "It has not run yet." })),
  ];
}
