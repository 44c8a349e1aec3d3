// Conversion between property values, the text of a form field, and the settings of a command.

import { capitalized, exactly } from "../core/format.js";

export const MASK = "***";
const UNSET = 4_294_967_295;

// A list has one item on each line.
export function textOf(value) {
  if (Array.isArray(value)) return value.join("\n");
  return value === UNSET ? "-1" : String(value ?? "");
}

// The text of a field for a stored value: with its unit, and with a word instead of -1.
export function fieldText({ unit, unset, signed }, value) {
  const text = textOf(value);
  if (unset && text === "-1") return unset;
  if (!unit || !(signed ? /^-?\d+$/ : /^\d+$/).test(text)) return text;
  return exactly(signed ? Number(text) | 0 : Number(text), unit);
}

// Returns the setting NAME=VALUE for the text of a field.
export function assignment({ name, control }, text) {
  if (control !== "list") return `${name}=${text}`;
  const items = text.split("\n").map((each) => each.trim()).filter(Boolean);
  return `${name}=${items.map((each) => (each.includes(",") && !each.includes('"') ? `"${each}"` : each)).join(",")}`;
}

// Sorts the private settings of a new object. One that has the name of a common property needs the option --parameter.
export function privateSettings(assignments, commonSpecs) {
  const isCommon = (text) => commonSpecs.some(({ name }) => text.toLowerCase().startsWith(`${name.toLowerCase()}=`));
  return { settings: assignments.filter((text) => !isCommon(text)), parameter: assignments.filter(isCommon) };
}

// Formats a value for reading.
export function displayed(spec, value) {
  const text = textOf(value);
  if (spec.control === "secret") return text ? "Hidden" : "Not set";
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
