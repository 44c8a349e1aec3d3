// Links, times, commands, explanations and findings.

import { h } from "../core/dom.js";
import { timeText } from "../core/format.js";
import { badge } from "./badges.js";
import { button } from "./buttons.js";
import { table } from "./tables.js";

export const hrefOf = (page, argument = "") => `#${page}${argument && `=${encodeURIComponent(argument)}`}`;
export const link = (page, argument, label = argument) => h("a", { href: hrefOf(page, argument) }, h("bdi", label));
export const groupLink = (name) => link("group", name);
export const nodeLink = (name) => link("node", name);
export const resourceLink = (name) => link("resource", name);
export const moment = (ms) => h("time.muted", { datetime: new Date(ms).toISOString() }, timeText(ms));
export const none = (text = "None") => h("span.muted", text);

// The name of a property, after its readable label if it has one.
export const propertyName = ({ name, label }) =>
  label && label !== name ? [label, " ", h("span.property-name", name)] : name;

// Puts a separator between elements.
export const joined = (parts, separator = ", ") => parts.map((each, at) => [at > 0 && separator, each]);

// Marks the words of a search in a text.
export function highlighted(text, words) {
  if (!words.length) return text;
  const pattern = new RegExp(`(${words.map((each) => each.replace(/[.*+?^${}()|[\]\\]/g, "\\$&")).join("|")})`, "i");
  return text.split(pattern).map((part, at) => (at % 2 ? h("mark", part) : part));
}

export function codeBlock(text) {
  const copy = async ({ currentTarget }) => {
    globalThis.getSelection().selectAllChildren(currentTarget.previousSibling);
    await navigator.clipboard.writeText(text).catch(() => {}); // If this is refused, the text is at least selected.
  };
  return h("div.code", h("pre", text), button("Copy", copy, { icon: "copy", iconOnly: true, kind: "ghost" }));
}

// Shows an answer of Insight.explain. Parts with a title are collapsed; shown(line) formats the lines of the others.
export function sentences({ parts }, shown = (line) => line) {
  const part = ([title, lines]) => {
    if (!title) return lines.map((line) => h("p", shown(line)));
    const items = lines.map((line) => h("li", line));
    return h("details", h("summary", title.replace(/:$/, "")), h("ul.plain", items));
  };
  return parts.filter(([, lines]) => lines.length).map(part);
}

// remedyOf(finding) may add the controls of its next step.
export function findings(found, remedyOf = (finding) => finding.remedy) {
  const line = (each) => [badge(each.level), [each.text, each.remedy && h("div.muted", remedyOf(each))]];
  return table(["Result", "Finding"], found.map(line), { empty: "Nothing was found." });
}
