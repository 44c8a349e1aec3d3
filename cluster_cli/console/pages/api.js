// Requests to the console server. Every change first shows its consequences and the equivalent command.

import { alarm, button, choice, dialog, field, fill, form, h } from "./widgets.js";

const ROLES = ["read-only", "operator", "administrator"];

export const session = () => JSON.parse(sessionStorage.session ?? "null");
export const may = (role) => ROLES.indexOf(session()?.role) >= ROLES.indexOf(role);
export const query = (...request) => post({ ask: request });

export async function post(body, { path = "/ask", signal = AbortSignal.timeout(90_000) } = {}) {
  const headers = { Authorization: `Bearer ${session()?.pass}` };
  const response = await fetch(path, { method: "POST", headers, signal, body: JSON.stringify(body) }).catch(() => {
    throw new Error(`This node does not answer${body.words && !body.whatif ? "; the change may have been made" : ""}.`);
  });
  const answer = await response.json();
  if (response.status === 401) dispatchEvent(new CustomEvent("signed-out", { detail: answer }));
  if ("error" in answer) throw new Error(answer.error);
  return answer.ok;
}

// Quotes a name that the command would otherwise read as an option.
export const named = (name) => (/^[-/]/.test(name) ? `"${name}"` : name);

// Opens the confirmation dialog. words() builds the command from the inputs; the user must type `typed` to confirm.
export function confirm(title, words, { inputs = [], shown = [], typed = "", then = () => {} } = {}) {
  const [reason, proof, command] = [h("input", { maxlength: 500 }), h("input"), h("pre")];
  const [outcome, yes] = [h("div", { "aria-live": "polite" }), h("button.first", { disabled: "" }, "Apply")];
  const line = () => [...words(), ...(reason.value ? [`/reason:${reason.value}`] : [])];
  let asked = 0;

  async function preview() {
    const turn = ++asked;
    const reply = await post({ words: line(), shown, whatif: true }).catch((error) => error);
    if (turn !== asked) return;
    yes.disabled = reply instanceof Error;
    fill(outcome, yes.disabled ? alarm(reply.message) : h("pre", reply.text.replace("Nothing was changed.", "").trim()));
    fill(command, reply.command);
  }

  async function act() {
    if (proof.value !== typed) return proof.focus();
    [yes.disabled, asked] = [true, asked + 1];
    try {
      await post({ words: line(), shown });
      open.close();
      then();
    } catch (error) { fill(outcome, alarm(error.message)); }
  }

  const open = dialog(title, form(act, { oninput: preview }, inputs, outcome, field("Reason", reason, "Recorded in the event history."),
    typed && field(`Type ${typed} to confirm`, proof), h("p.quiet", "Equivalent command:"), command,
    h("div.row", yes, button("Cancel", () => open.close()))));
  preview();
}

export function action(label, kind, name, ...options) {
  return may("operator") && button(label, () => confirm(`${label} ${name}`, () => [kind, named(name), ...options]), name);
}

export function move(name, now) {
  return may("operator") && button("Move", () => {
    const to = choice(["best available node", ...now.page.nodes]);
    const words = () => ["group", named(name), to.selectedIndex ? `/moveto:${to.value}` : "/moveto"];
    confirm(`Move ${name}`, words, { inputs: field("To", to) });
  }, name);
}
