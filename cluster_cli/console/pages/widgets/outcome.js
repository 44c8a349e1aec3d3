// Follows a confirmed action to its result, and reports that with its cause and its next steps.

import { operationEnded, resultOf } from "../core/api.js";
import { h } from "../core/dom.js";
import { capitalized } from "../core/format.js";
import { link } from "./text.js";
import { toast } from "./toasts.js";

const STILL_RUNNING = 997;
const OUTPUTS_MAX = 3;

// The controls of next steps open pages and forms, so the views provide them: { controlOf, nextStep, outputLink }.
let steps = null;
export const showStepsWith = (provided) => (steps = provided);

// `first` is the first reply to the action. The options are those of confirm().
export async function followToResult(title, first, options) {
  const reply = await whileShown(first.following && `${title}: in progress`, {}, resultOf(first));
  if (reply instanceof Error) return reportError(title, reply);
  if (reply.operation) return followOperation(title, reply, options);
  reportCommand(title, reply, options);
  options.then?.(reply);
}

// Shows a toast until the promise has settled, and returns its value or its error.
async function whileShown(text, parts, promise) {
  const shown = text && toast(text, { tone: "info", ...parts });
  const result = await promise.catch((error) => error);
  if (shown) shown.remove();
  return result;
}

// Shows how an action has ended, in place of its previous result.
export const showResult = (title, result, options) => toast(`${title}: ${result}`, { ...options, action: title });

// Without a code, the console has lost its connection to the node or to the service, and the action may have succeeded.
function reportError(title, { code, message }) {
  const isUnknown = !code || ["outcome-unknown", "session-ended"].includes(code);
  if (!isUnknown) return showResult(title, "failed", { tone: "bad", notes: [message] });
  showResult(title, "result unknown", { tone: "warn", notes: [message], controls: [link("history", "", "History")] });
}

function causeOf(problem) {
  const { summary, cause, error, output, next_step: step } = problem;
  return h(
    "div",
    h("p", h("bdi", summary), ": ", error || cause),
    output && h("p", "Output: ", h("code", output)),
    step && steps.nextStep(problem),
  );
}

// `data` is the row of an operation, if the action was one. A deployment succeeds even if nothing has run its values.
function reportSuccess(title, done, data, { notes, controls = [] }) {
  const notRun = data?.result?.untested?.filter((name) => data.groups.includes(name)) ?? [];
  if (!notRun.length) return toast(done ?? `${title}: done`, { notes, controls, action: title });
  const links = notRun.map((group) => link("group", group));
  showResult(title, "stored, but not run", { tone: "warn", notes, controls: links });
}

function reportCommand(title, { data, status, problem, notes, next = [], causes = [] }, { done }) {
  const controls = next.map(steps.controlOf);
  if (!problem) return reportSuccess(title, done, data, { notes, controls });
  if (status === STILL_RUNNING) {
    return showResult(title, "still in progress", { tone: "warn", notes: [problem, ...notes], controls });
  }
  // A cause that repeats the command's message replaces it, because it has its next step as buttons.
  const explained = causes.some((cause) => cause.error && problem.includes(cause.error));
  const lines = [...(explained ? [] : [problem]), ...causes.map(causeOf), ...notes];
  showResult(title, "failed", { tone: "bad", notes: lines, controls });
}

// An operation continues in the cluster, also if this node restarts, and the pages show its progress.
async function followOperation(title, reply, { done, then }) {
  const { operation: number, notes } = reply;
  const details = () => link("operations", number, `Operation ${number}`);
  const started = `${title}: started as operation ${number}`;
  const operation = await whileShown(started, { notes, controls: [details()] }, operationEnded(number));
  if (operation instanceof Error) return reportError(title, { message: operation.message });
  if (operation.status !== "succeeded") {
    const outputs = operation.groups.slice(0, OUTPUTS_MAX).map((group) => steps.outputLink("group", group));
    return showResult(title, operation.status.replace("-", " "), {
      tone: operation.cancelled_by ? "warn" : "bad",
      notes: [operation.error?.message, operation.left_behind].filter(Boolean),
      controls: [details(), !operation.cancelled_by && outputs],
    });
  }
  const summary = operation.result?.summary;
  reportSuccess(title, done, operation, { notes: [...(summary ? [capitalized(summary)] : []), ...notes] });
  then?.(reply);
}
