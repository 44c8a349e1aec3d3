// The next step of a problem or a message. A link or a button replaces each command that it declares.
//
// A command that only shows something leads to the page that shows it. Any other runs through its `offer`, which the
// server derives from the command's declaration; see console/next_steps.py.

import { command, may, run } from "../../core/api.js";
import { mayRun } from "../../core/roles.js";
import { action, button, h, hrefOf, link, showDialog } from "../../widgets/index.js";
import { showStepsWith } from "../../widgets/outcome.js";
import { confirmDown } from "../cluster/node-actions.js";
import { undoChange } from "../operations/undo.js";
import { openAction } from "./package-actions.js";

export function outputLink(kind, name) {
  const href = kind === "group" ? `${hrefOf(kind, name)}&tab=logs` : hrefOf(kind, name);
  return mayRun("resource logs") && h("a", { href }, "Output of ", h("bdi", name));
}

function explainButton({ name }) {
  const load = async () => h("p.lines", (await run(command("explain", { name }))).text);
  return button(`Explain ${name}`, () => showDialog(`Explanation of ${name}`, load));
}

const operationLink = ({ number }) => link("operations", number, `Operation ${number}`);
const patchingLink = () => link("patching", "", "Patching");
const farmsLink = () => link("load-balancing", "", "Load balancing");

// The commands that have a page or a dialog of their own.
const CONTROLS = {
  explain: explainButton,
  status: () => link("overview", "", "Overview"),
  validate: ({ group }) => link("validation", group, "Validation"),
  "resource logs": ({ resource }) => outputLink("resource", resource),
  "resource get": ({ resource }) => link("resource", resource, `Settings of ${resource}`),
  "events list": ({ object }) => link("history", object, "History"),
  "log show": () => mayRun("log show") && link("logs", "", "Logs"),
  "nlb status": farmsLink,
  "replica status": ({ group }) => link("group", group),
  "patch report": patchingLink,
  "patch wait": patchingLink,
  "patch run": patchingLink,
  "patch continue": patchingLink,
  "operation abandon": operationLink,
  "operation cancel": operationLink,
  "operation wait": operationLink,
  "quorum set-witness-credential": () => link("quorum", "", "Quorum and fencing"),
  "node replace": ({ node }) => link("node", node),
  "config undo": ({ event }) => mayRun("config undo") && button(`Undo change ${event}`, () => undoChange(event)),
  "node confirm-down": ({ node }) =>
    mayRun("node confirm-down") && button(`Confirm that ${node} is down`, confirmDown(node).run),
  "nlb resume": ({ farm, node }) =>
    action(`Resume ${node}`, { nlb: "resume", values: { farm, host: node } }, { label: "Resume" }),
};

// Returns the link or the button for a declared command; nothing if the console or the user's role cannot run it.
export function controlOf({ command: words, values, offer }) {
  if (Object.hasOwn(CONTROLS, words)) return CONTROLS[words](values);
  const subject = values.group ?? values.resource ?? values.node ?? "";
  return offer && may(offer.role) && button(offer.title, () => openAction(offer, subject, offer.title));
}

// Without a control, the command stays, for somebody who may run it.
const withControl = (step) => [step.intro, " ", controlOf(step) || h("code", step.line), " "];

// The words and the controls of a next step, or its text if it declares no command.
export function stepsOf({ next_action: last, steps = [] }, text) {
  return last ? (steps.length ? steps : [last]).map(withControl) : text;
}

export const nextStep = (problem) => h("p.next-step", h("strong", "Next: "), stepsOf(problem, problem.next_step));

showStepsWith({ controlOf, nextStep, outputLink });
