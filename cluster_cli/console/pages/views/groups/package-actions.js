// The card with the actions of packages, grouped by task, from the data of console/forms/action_forms.py.

import { command, may, run } from "../../core/api.js";
import { state } from "../../core/live.js";
import { arranged, controlFor as fieldFor } from "../../forms/controls.js";
import { openEditor } from "../../forms/editor.js";
import {
  button, cardWith, codeBlock, confirm, dialog, dialogButtons, form, h, menu, row, show, submitButton,
} from "../../widgets/index.js";

const DESTRUCTIVE = "Destructive";

// The server takes a secret as the text of a file.
function secretFiles(control) {
  if (control.spec.control === "entries") return control.edits().map(([name, text]) => ({ name, text }));
  return { name: "FILE", text: control.value };
}

function typed({ spec, value }) {
  return spec.kind ? value : value === "1";
}

function controlFor(spec) {
  const choices = spec.kind === "node" ? state.health.nodes.map(({ name }) => [name, name]) : spec.choices;
  const control = fieldFor({ ...spec, choices }, null, { label: spec.label });
  if ("initial" in spec) control.text = typeof spec.initial === "string" ? spec.initial : String(Number(spec.initial));
  return control;
}

function callOf(action, controls) {
  const valueOf = (control) => (control.spec.kind === "secret" ? secretFiles(control) : typed(control));
  const given = controls.filter((control) => control.edited).map((control) => [control.spec.name, valueOf(control)]);
  return command(action.command, { ...action.values, ...Object.fromEntries(given) });
}

function openQuery(title, action, controls) {
  const output = h("div.terminal");
  const submit = () => show(output, async () => codeBlock((await run(callOf(action, controls))).text));
  const buttons = dialogButtons(button("Close", () => open.close()), submitButton(controls.length ? "Run" : "Refresh"));
  const open = dialog(title, form(submit, h("p", action.help), arranged(controls), output, buttons));
  if (!controls.length) submit();
}

export function openAction(action, name, title = `${name}: ${action.label}`) {
  const { label, help, destructive } = action;
  const controls = action.fields.map(controlFor);
  if (!action.changes) return openQuery(title, action, controls);
  const commands = () => [callOf(action, controls)];
  const options = { intro: help, label, danger: destructive, typed: destructive && name };
  if (!controls.length) return confirm(title, commands, options);
  return openEditor(title, () => Promise.resolve({ content: [h("p", help), arranged(controls)], commands }), options);
}

function section(title, actions, name) {
  const entry = (action) => ({ label: action.label, danger: action.destructive, run: () => openAction(action, name) });
  const usual = actions.filter((action) => !action.rare).map(entry);
  const rare = actions.filter((action) => action.rare).map(entry);
  const asButton = ({ label, run: open }) => button(label, open);
  return actions.length > 0 && h(
    `div.action-section.${title === DESTRUCTIVE ? "bad" : ""}`,
    { role: "group", "aria-label": title, "data-key": title },
    h("h3", title),
    usual.length ? row(usual.map(asButton), menu(title, rare)) : row(rare.map(asButton)),
  );
}

export function actionsCard(actions, name) {
  const offered = actions.filter((action) => may(action.role));
  const titleOf = (action) => (action.destructive ? DESTRUCTIVE : action.section);
  const titles = [...new Set([...offered.map((action) => action.section), DESTRUCTIVE])];
  const sections = titles.map((title) => section(title, offered.filter((action) => titleOf(action) === title), name));
  return offered.length > 0 && cardWith({ title: "Actions", flush: true }, sections);
}
