// The confirmation dialog. It previews a command, shows its impact, and runs exactly that command.

import { may, post } from "../core/api.js";
import { fill, h, patch } from "../core/dom.js";
import { mayRun } from "../core/roles.js";
import { button, submitButton } from "./buttons.js";
import { dialog, dialogButtons } from "./dialogs.js";
import { field, form } from "./fields.js";
import { impactOf, isRisky } from "./impact.js";
import { alarm, notice } from "./layout.js";
import { followToResult, showResult } from "./outcome.js";
import { codeBlock } from "./text.js";

const TYPING_PAUSE_MS = 150;

// commands() returns a command (see core/api.js), or a list of commands that are applied as one change.
//
// Options: `inputs` are fields that commands() reads, and `intro` is shown above them. `label` names the confirming
// button, `back` the other one, and `done` is the message afterwards. The user must type the text `typed` to confirm.
// `preview: false` is for changes that cannot be simulated. `unchanged` lists what the page showed (see
// core/values.js). then(reply) runs once the result is known. failed(error) may take over an error by returning true,
// which closes the dialog. `reason: false` is for commands that do not record one. accepted() runs as soon as the
// change is made or its operation has started.
export function confirm(title, commands, options = {}) {
  return new Confirmation(title, commands, options).open;
}

// A button that opens the confirmation dialog; null if the user lacks the command's role, or else `role`.
export function action(label, call, { icon, kind, subject = "", role, title, ...options } = {}) {
  if (!(call.command && !role ? mayRun(call.command) : may(role ?? "operator"))) return null;
  const onclick = () => confirm(title ?? `${label} ${subject}`.trim(), () => call, options);
  return button(label, onclick, { icon, kind, subject });
}

// A menu entry that opens the confirmation dialog; see actionBar().
export function entry(label, icon, title, call, options = {}) {
  const run = () => confirm(title, () => call, { label, ...options });
  return { label, icon, danger: options.danger, command: call.command, run };
}

class Confirmation {
  reason = h("input", { maxlength: 500, placeholder: "Optional; recorded in the history" });
  proof = h("input", { autocomplete: "off", required: true });
  problem = h("div");
  impact = h("div", { "aria-live": "polite" });
  command = h("div");
  turn = 0; // Counts previews, so that a late answer to an earlier one is ignored.
  timer = 0;
  risks = []; // Those on display. Confirming accepts these, and no others.

  constructor(title, commands, options) {
    Object.assign(this, { title, commands, options });
    const { intro, inputs, typed, label = "Apply", back = "Cancel", danger } = options;
    this.yes = submitButton(label, danger ? "danger" : "primary");
    this.no = button(back, () => this.open.close());
    this.form = form(
      () => this.apply(),
      { oninput: (event) => this.edited(event.target) },
      intro && h("p", intro),
      inputs,
      this.problem,
      this.impact,
      options.reason !== false && field("Reason", this.reason),
      typed && field(`Type ${typed} to confirm`, this.proof),
      this.command,
      dialogButtons(this.no, this.yes),
    );
    this.open = dialog(title, this.form);
    this.yes.disabled = true;
    fill(this.impact, h("p.loading", "Checking the impact…"));
    this.preview();
  }

  request() {
    const reason = this.reason.value.trim();
    return { commands: [this.commands()].flat(), reason, unchanged: this.options.unchanged ?? [] };
  }

  edited(input) {
    this.proof.setCustomValidity("");
    if (input === this.proof) return;
    // The shown impact no longer belongs to the command, unless only the reason has changed.
    if (input !== this.reason) this.yes.disabled = true;
    this.turn++;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.preview(), TYPING_PAUSE_MS);
  }

  lacksValue() {
    return [...this.form.elements].some((input) => input !== this.proof && input.validity.valueMissing);
  }

  async preview({ keepProblem = false } = {}) {
    const turn = ++this.turn;
    if (this.lacksValue()) return [this.problem, this.impact, this.command].forEach((part) => fill(part));
    const mode = this.options.preview === false ? { echo: true } : { whatif: true };
    const reply = await post({ ...this.request(), ...mode }).catch((error) => error);
    if (turn !== this.turn) return;
    this.yes.disabled = reply instanceof Error;
    if (reply instanceof Error) {
      fill(this.command);
      return this.showError(reply);
    }
    if (!keepProblem) fill(this.problem);
    if (!may(reply.role)) {
      this.yes.disabled = true;
      fill(this.problem, alarm(`This change needs the role ${reply.role}.`));
    }
    this.risks = reply.risks;
    this.yes.className = this.options.danger || isRisky(reply) ? "danger" : "primary";
    patch(this.impact, impactOf(reply));
    patch(this.command, h("div.caption", "Equivalent command"), codeBlock(reply.command));
  }

  showError(error) {
    if (this.options.failed?.(error)) return this.open.close();
    fill(this.impact);
    fill(this.problem, alarm(error.message), button("Check again", () => this.preview(), { icon: "restart" }));
  }

  // The service has found risks that the preview could not know, or that have arisen since.
  showFurtherRisks(risks) {
    this.risks = [...this.risks, ...risks];
    this.problem.append(...risks.map((risk) => notice("warn", risk.text)));
    this.problem.append(alarm("Nothing was changed yet. Confirm again to accept this."));
    this.yes.className = "danger";
    this.yes.disabled = false;
  }

  async apply() {
    const { typed } = this.options;
    if (typed && this.proof.value !== typed) {
      this.proof.setCustomValidity(`Type ${typed} exactly.`);
      return this.proof.reportValidity();
    }
    this.turn++;
    clearTimeout(this.timer);
    this.setBusy(true);
    const accept = this.risks.map((risk) => risk.id);
    const reply = await post({ ...this.request(), accept }, { changes: true }).catch((error) => error);
    this.setBusy(false);
    if (reply instanceof Error) {
      if (!this.open.open) return showResult(this.title, "failed", { tone: "bad", notes: [reply.message] });
      if (reply.risks?.length) return this.showFurtherRisks(reply.risks);
      this.showError(reply);
      if (reply.code === "session-ended") this.preview({ keepProblem: true });
      return;
    }
    this.open.close();
    this.options.accepted?.();
    followToResult(this.title, reply, this.options);
  }

  // Closing the dialog does not cancel a running command; its result then arrives as a toast.
  setBusy(busy) {
    this.yes.disabled = true;
    this.yes.classList.toggle("busy", busy);
    this.no.textContent = busy ? "Close" : (this.options.back ?? "Cancel");
    for (const input of this.form.querySelectorAll(".field")) input.inert = busy;
  }
}
