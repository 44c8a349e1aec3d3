// The next step of a problem. If it ends in a command that the console offers, a button or a link replaces the command.

import { command, may, run } from "../../core/api.js";
import { action, button, h, link, showDialog } from "../../widgets/index.js";
import { confirmDown } from "../cluster/node-actions.js";
import { undoChange } from "../operations/undo.js";

// The label and the role of each command that gets a button.
const ACTIONS = {
  "group start": ["Start", "operator"],
  "group move": ["Move", "operator"],
  "group clear-failures": ["Clear failures", "operator"],
  "resource start": ["Start", "operator"],
  "resource reload": ["Reload", "operator"],
  "resource restart": ["Restart", "operator"],
  "node resume": ["Resume", "operator"],
  "node clear-failures": ["Clear failures", "operator"],
  "node clear-quarantine": ["End quarantine", "administrator"],
  "maintenance off": ["End maintenance mode", "operator"],
  rebalance: ["Rebalance", "operator"],
};

// Every dialog begins with a preview, so it also stands for --dry-run.
function actionFor(words, { "dry-run": _, ...values }) {
  const [label, usualRole] = ACTIONS[words];
  const role = words === "maintenance off" && values.resource ? "administrator" : usualRole;
  const name = values.group ?? values.resource ?? values.node ?? "the cluster";
  return action(`${label}${label.includes(" ") ? " of" : ""} ${name}`, command(words, values), { role, label });
}

function explainButton(name) {
  const load = async () => h("p.lines", (await run(command("explain", { name }))).text);
  return button(`Explain ${name}`, () => showDialog(`Explanation of ${name}`, load));
}

const CONTROLS = {
  explain: ({ name }) => explainButton(name),
  validate: ({ group }) => link("validation", group, "Validation"),
  "events list": ({ object }) => link("history", object, "History"),
  "resource get": ({ resource }) => link("resource", resource, `Settings of ${resource}`),
  "resource logs": ({ resource }) => link("resource", resource, `Output of ${resource}`),
  "config undo": ({ event }) => may("administrator") && button(`Undo change ${event}`, () => undoChange(event)),
  "operation abandon": ({ number }) => link("operations", number, `Operation ${number}`),
  "operation cancel": ({ number }) => link("operations", number, `Operation ${number}`),
  "node confirm-down": ({ node }) =>
    may("administrator") && button(`Confirm that ${node} is down`, confirmDown(node).run),
};

// The command stays if the console has no equivalent of it, or if the user's role does not allow it.
function withControl({ intro, line, command: words, values }) {
  const control = words in ACTIONS ? actionFor(words, values) : CONTROLS[words]?.(values);
  return [intro, " ", control || h("code", line)];
}

export function nextStep({ next_step: text, next_action: next }) {
  return h("p.next-step", h("strong", "Next: "), next ? withControl(next) : text);
}
