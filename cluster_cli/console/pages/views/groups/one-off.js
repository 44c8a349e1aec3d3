// The dialog that runs a one-off command with the settings of a resource, and follows its output.

import { post, query } from "../../core/api.js";
import { state } from "../../core/live.js";
import {
  alarm, button, choice, dialog, dialogButtons, field, fill, form, h, notice, submitButton,
} from "../../widgets/index.js";

const PROGRAM_TYPES = ["Generic Application", "Container", "Scheduled Task"];
const POLL_MS = 250;
const UNREACHABLE_MS = 30_000;
const OUTPUT_LENGTH_MAX = 200_000;

export const runsCommands = (type) => PROGRAM_TYPES.includes(type);
export const runCommand = (resource) => new OneOffDialog(resource);

function outcomeOf({ phase, node, reason }) {
  if (phase === "succeeded") return notice("good", `The command on ${node} exited with status 0.`);
  if (phase === "failed") return notice("bad", `The command on ${node} ${reason.replace(/\.$/, "")}.`);
  const cause = phase === "unreachable" ? "the node does not answer" : `it ${reason}`;
  return notice("warn", `The outcome of the command on ${node} is unknown: ${cause}.`);
}

class OneOffDialog {
  line = h("input.mono", { required: true, spellcheck: "false", autocapitalize: "off", autocomplete: "off" });
  node = choice([["", "A node that has the resource"], ...state.health.nodes.map(({ name }) => name)]);
  output = h("pre.command-output", { tabindex: 0, role: "region", "aria-label": "Output" });
  outcome = h("div", { role: "status" });
  submit = submitButton("Run");
  stop = button("Stop", () => (this.stopping = true));
  stopping = false;

  constructor(resource) {
    this.resource = resource;
    const content = form(
      () => this.run(),
      h("p", "It runs with the resource's user, directory and environment. Closing this dialog stops it."),
      field("Command", this.line, "It gets no input and no shell. For pipes or variables, use sh -c '...'."),
      field("Node", this.node),
      h("div.terminal", this.output, this.outcome),
      dialogButtons(button("Close", () => this.dialog.close()), this.stop, this.submit),
    );
    this.dialog = dialog(`Run a command for ${resource}`, content);
    this.setRunning(false);
  }

  setRunning(running) {
    this.stopping = false;
    this.stop.hidden = !running;
    this.submit.disabled = running;
    this.submit.classList.toggle("busy", running);
  }

  async run() {
    const id = crypto.randomUUID().replaceAll("-", "");
    this.setRunning(true);
    fill(this.output);
    fill(this.outcome);
    try {
      const started = await post({ run: [this.resource, this.line.value, id, this.node.value] }, { changes: true });
      fill(this.outcome, outcomeOf(await this.follow(id, started)));
    } catch (error) {
      fill(this.outcome, alarm(error.message));
    }
    this.setRunning(false);
    this.outcome.scrollIntoView({ block: "nearest" });
  }

  // Returns the last state. The service may restart meanwhile, which the command survives.
  async follow(id, started) {
    let latest = started;
    let answeredMs = performance.now();
    for (;;) {
      const { phase, node, offset, stdout = "", stderr = "" } = latest;
      this.append(stdout + stderr);
      if (phase === "running") answeredMs = performance.now();
      else if (phase !== "unreachable" || performance.now() - answeredMs > UNREACHABLE_MS) return latest;
      if (!stdout && !stderr) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      const stop = this.stopping || !this.dialog.open;
      const unreachable = { phase: "unreachable", node, offset };
      latest = await query("Deployment", "command_state", node, id, offset, stop).catch(() => unreachable);
    }
  }

  append(text) {
    if (!text) return;
    const { output } = this;
    const atEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 24;
    output.append(text);
    if (output.textContent.length > OUTPUT_LENGTH_MAX) {
      output.textContent = `[Earlier output is omitted.]\n${output.textContent.slice(-OUTPUT_LENGTH_MAX)}`;
    }
    if (atEnd) output.scrollTop = output.scrollHeight;
  }
}
