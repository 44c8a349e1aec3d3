// Asking the cluster, and changing it: always with the consequence and the command first.

import { alarm, button, choice, dialog, field, fill, form, h } from "./parts.js";

const ROLES = ["read-only", "operator", "administrator"];

export const visit = () => JSON.parse(sessionStorage.visit ?? "null");
export const may = (role) => ROLES.indexOf(visit()?.role) >= ROLES.indexOf(role);
export const ask = (...question) => post({ ask: question });

export async function post(body, { path = "/ask", signal = AbortSignal.timeout(90_000) } = {}) {
  const headers = { Authorization: `Bearer ${visit()?.pass}` };
  const response = await fetch(path, { method: "POST", headers, signal, body: JSON.stringify(body) }).catch(() => {
    throw new Error(`This node does not answer${body.words && !body.whatif ? "; the change may have been made" : ""}.`);
  });
  const answer = await response.json();
  if (response.status === 401) dispatchEvent(new CustomEvent("shut-out", { detail: answer }));
  if ("error" in answer) throw new Error(answer.error);
  return answer.ok;
}

// A name that the command would take for an option.
export const named = (name) => (/^[-/]/.test(name) ? `"${name}"` : name);

// words(): the command by what the inputs say now. typed: what must be typed to go on.
export function confirm(title, words, { inputs = [], shown = [], typed = "", then = () => {} } = {}) {
  const [reason, proof, command] = [h("input", { maxlength: 500 }), h("input"), h("pre")];
  const [outcome, yes] = [h("div", { "aria-live": "polite" }), h("button.first", { disabled: "" }, "Do it")];
  const line = () => [...words(), ...(reason.value ? [`/reason:${reason.value}`] : [])];
  let asked = 0;

  async function suppose() {
    const turn = ++asked;
    const said = await post({ words: line(), shown, whatif: true }).catch((error) => error);
    if (turn !== asked) return;
    yes.disabled = said instanceof Error;
    fill(outcome, yes.disabled ? alarm(said.message) : h("pre", said.text.replace("Nothing was changed.", "").trim()));
    fill(command, said.command);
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

  const open = dialog(title, form(act, { oninput: suppose }, inputs, outcome, field("Reason", reason, "For the history."),
    typed && field(`Type ${typed} to go on`, proof), h("p.quiet", "The same in a terminal:"), command,
    h("div.row", yes, button("Cancel", () => open.close()))));
  suppose();
}

export function action(label, kind, name, ...options) {
  return may("operator") && button(label, () => confirm(`${label} ${name}`, () => [kind, named(name), ...options]), name);
}

export function move(name, now) {
  return may("operator") && button("Move", () => {
    const to = choice(["the best node", ...now.page.nodes]);
    const words = () => ["group", named(name), to.selectedIndex ? `/moveto:${to.value}` : "/moveto"];
    confirm(`Move ${name}`, words, { inputs: field("To", to) });
  }, name);
}
