// Conversion between property values, the text of a form field, and the settings of a command.

import { capitalized, exactly } from "./format.js";

export const MASK = "***";
export const PRIVATE = "Parameters/";
const UNSET = 4_294_967_295;

// A list has one item on each line.
export function textOf(value) {
  if (Array.isArray(value)) return value.join("\n");
  return value === UNSET ? "-1" : String(value ?? "");
}

// The entries of a list, each as the items that are stored for it. An entry of an access list has three.
export function entriesOf({ triples }, value) {
  const items = Array.isArray(value) ? value : [];
  const size = triples ? 3 : 1;
  return items.flatMap((_, index) => (index % size ? [] : [items.slice(index, index + size)]));
}

// The text of a field for a stored value: with its unit, and with a word instead of -1.
export function fieldText({ unit, unset, signed, triples }, value) {
  if (triples && Array.isArray(value)) return entriesOf({ triples }, value).map((entry) => entry.join(",")).join("\n");
  const text = textOf(value);
  if (unset && text === "-1") return unset;
  if (!unit || !(signed ? /^-?\d+$/ : /^\d+$/).test(text)) return text;
  return exactly(signed ? Number(text) | 0 : Number(text), unit);
}

// The settings of a command for what was entered into these controls; see console/calls.py.
export function settingsOf(controls) {
  const changes = controls.flatMap((control) => control.changes());
  return changes.filter(({ value }) => value !== null).map(({ name, value }) => ({ name, value }));
}

// A value that a form showed. The service refuses the form's change if it is no longer the same.
export const shown = (kind, object, name, value) => ({ kind, object, name, value });

// Formats a value for reading.
export function displayed(spec, value) {
  const text = textOf(value);
  if (["secret", "entries"].includes(spec.control)) return text ? "Hidden" : "Not set";
  if (spec.control === "flag") return text === "1" ? "On" : "Off";
  if (spec.control === "choice") return spec.choices.find(([each]) => String(each) === text)?.[1] ?? text;
  if (text === "" || (text === "-1" && spec.default === -1)) return capitalized(spec.unset || "not set");
  return fieldText(spec, value);
}

// Describes a property that has no declaration, such as a parameter of a script.
export function undeclared({ name, kind, value }) {
  const control = value === MASK ? "secret" : { M: "list", D: "number" }[kind] ?? "text";
  return { name, control, help: "", unit: "", default: null, required: false, choices: [] };
}
