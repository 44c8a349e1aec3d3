// Form controls, generated from the field descriptions of console/forms/fields.py.

import { capitalized } from "../core/format.js";
import { MASK, displayed, entriesOf, fieldText, textOf } from "../core/values.js";
import { checkbox, choice, field, fill, h, notice, propertyName } from "../widgets/index.js";
import { Entries } from "./entries.js";
import { Files } from "./files.js";
import { selectionControl } from "./selection.js";

const EXAMPLES = { ms: "30 s or 10 min", s: "30 s or 10 min", min: "2 h or -30 min", h: "6 h or 2 d" };
const ON = ["1", "true", "yes", "on"];
const LINE_BREAK = "⏎"; // It stands for a line break inside an item of a list.

let listCount = 0;

const lineOf = (entry) => entry.join(",").replace(/\r\n?|\n/g, LINE_BREAK);
const linesOf = (spec, value) => entriesOf(spec, value).map(lineOf);

function inputFor(spec, stored) {
  const placeholder = fieldText(spec, spec.default);
  const shared = { name: spec.name, spellcheck: "false", autocapitalize: "off", placeholder };
  switch (spec.unit || spec.unset ? "text" : spec.control) {
    case "flag":
      return h("input", { name: spec.name });
    case "choice":
      return Object.assign(choice(spec.choices.map(([value, label]) => [value, capitalized(label)])), {
        name: spec.name,
      });
    case "list":
      return h("textarea.mono", shared, { rows: 3 });
    case "secret":
      return h("input", shared, { type: "password", autocomplete: "new-password" });
    case "number":
      return h("input", shared, { pattern: "\\s*(-?\\d+|0[xX][0-9a-fA-F]+)\\s*", title: "A whole number" });
    default:
      // A single-line input would drop the line breaks.
      return textOf(stored).includes("\n") ? h("textarea.mono", shared) : h("input", shared, { autocomplete: "off" });
  }
}

// Returns the field for a value. `names` are those of the items of a secret list.
export function controlFor(spec, stored = null, { label = propertyName(spec), names = [] } = {}) {
  if (spec.control === "selection") return selectionControl(spec, label);
  if (spec.control === "list" && spec.multiline) return new Files(spec, stored, label);
  return spec.control === "entries" ? new Entries(spec, names, label) : new Control(spec, stored, label);
}

// One field of a form. `stored` is the value in the cluster, or null if it has none.
export class Control {
  remark = h("div");
  unit = h("span.unit");

  constructor(spec, stored = null, label = propertyName(spec)) {
    Object.assign(this, { spec, stored, input: inputFor(spec, stored) });
    const { input } = this;
    const isList = spec.control === "list";
    const help = [
      spec.help,
      isList && " One item on each line.",
      isList && stored === MASK && " The list is secret, so what you enter replaces all its items.",
    ];
    input.required = spec.required && stored === null && spec.control !== "flag";
    if (stored === MASK || (spec.control === "secret" && stored !== null)) input.placeholder = "Unchanged";
    if (spec.unit) input.addEventListener("input", () => this.showUnit());
    const described = help.some(Boolean) && help;
    const body = spec.control === "flag" ? checkbox(label, input, described) : field(label, this.box(), described);
    this.element = h("div", body, this.remark);
    this.showStored();
  }

  // The browser may normalise the text, so an edit is a difference from what the field then has.
  showStored() {
    const { input, storedText } = this;
    if (input.options && ![...input.options].some((option) => option.value === storedText)) {
      input.append(h("option", { value: storedText }, storedText));
    }
    this.text = storedText;
    this.untouchedText = this.text;
  }

  box() {
    const { spec, input } = this;
    const suggests = spec.control === "text" && spec.choices.length > 0;
    const list = suggests && h("datalist", { id: `list-${++listCount}` });
    if (list) {
      fill(list, spec.choices.map(([value]) => h("option", { value })));
      input.setAttribute("list", list.id);
    }
    const width = spec.control === "number" || spec.unit ? "short" : "";
    return h(`div.control.${width}`, input, spec.unit && this.unit, list);
  }

  // A number without a unit is in the unit in which it is stored.
  showUnit() {
    const { unit } = this.spec;
    const examples = unit.endsWith("B") ? "512 MiB or 2 GiB" : EXAMPLES[unit];
    fill(this.unit, /^-?[1-9]\d*$/.test(this.value) ? unit : `such as ${examples}`);
  }

  // The text that stands for the stored value. A stored secret is never sent to the browser.
  get storedText() {
    const { control, default: fallback } = this.spec;
    if (control === "flag") return ON.includes(textOf(this.stored ?? fallback).toLowerCase()) ? "1" : "0";
    if (control === "choice") return textOf(this.stored ?? fallback ?? this.spec.choices[0][0]);
    if (control === "secret" || this.stored === MASK) return "";
    return Array.isArray(this.stored) ? linesOf(this.spec, this.stored).join("\n") : fieldText(this.spec, this.stored);
  }

  get text() {
    return this.spec.control === "flag" ? String(Number(this.input.checked)) : this.input.value;
  }

  set text(text) {
    if (this.spec.control === "flag") this.input.checked = text === "1";
    else this.input.value = text;
    if (this.spec.unit) this.showUnit();
  }

  // What a command gets: a text, or a list of them. Spaces around a text come from pasting; in a secret they may be meant.
  get value() {
    if (this.spec.control === "list") return this.items();
    return this.spec.control === "secret" ? this.text : this.text.trim();
  }

  // One line is one entry. A line that was not touched gives exactly the stored items.
  items() {
    const stored = new Map(entriesOf(this.spec, this.stored).map((entry) => [lineOf(entry), entry]));
    const hasBreaks = [...stored].some(([line, entry]) => line !== entry.join(","));
    const typedItem = (text) => (hasBreaks ? text.trim().replaceAll(LINE_BREAK, "\n") : text.trim());
    const typed = (line) => (this.spec.triples ? line.split(",") : [line]).map(typedItem);
    return this.text.split("\n").flatMap((line) => stored.get(line) ?? typed(line)).filter(Boolean);
  }

  get edited() {
    return this.text !== this.untouchedText;
  }

  // Returns [{ name, value, before }] for what was edited. The value is null if the field was emptied.
  changes() {
    const { spec, value, stored } = this;
    return this.edited ? [{ name: spec.name, value: value.length ? value : null, before: stored }] : [];
  }

  // Takes over a value that someone else has stored meanwhile. What the user typed stays, and lists are merged.
  rebase(stored) {
    if (JSON.stringify(stored) === JSON.stringify(this.stored)) return;
    const { edited, text } = this;
    const [before, now] = [this.stored, stored].map((value) => linesOf(this.spec, value));
    this.stored = stored;
    this.showStored();
    if (!edited) return;
    const kept = text.split("\n").filter((line) => now.includes(line) || !before.includes(line));
    const added = now.filter((line) => !before.includes(line) && !kept.includes(line));
    this.text = [...kept, ...added].join("\n");
    fill(this.remark, notice("warn", "Changed by someone else to: ", h("code", displayed(this.spec, stored))));
  }
}

// Shows the required and stored fields first, and the others collapsed if there are many.
export function arranged(controls) {
  const isMain = ({ spec, stored }) => !spec.automatic && (spec.required || spec.prominent || stored !== null);
  const [main, others] = [controls.filter(isMain), controls.filter((each) => !isMain(each))];
  const elements = (some) => some.map((each) => each.element);
  if (!main.length || others.length < 4) return elements([...main, ...others]);
  return [elements(main), h("details", h("summary", `More settings (${others.length})`), elements(others))];
}
