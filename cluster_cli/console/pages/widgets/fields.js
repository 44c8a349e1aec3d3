// Forms and their fields.

import { h } from "../core/dom.js";

const QUOTED = /(?<=^|\s)'([^']+)'(?=$|[\s.,;:)])/;

let fieldCount = 0;

// Help texts are shared with the command line, and quote their examples. In a field, the quotes would become part of
// the value, so an example is shown as code instead.
function withExamples(part) {
  if (typeof part !== "string") return part;
  return part.split(QUOTED).map((text, at) => (at % 2 ? h("code", text) : text));
}

// Links a label and a help text to a control. `input` is the control, or an element that contains it.
function labelled(label, input, help) {
  const control = input.matches("input, select, textarea") ? input : input.querySelector("input, select, textarea");
  control.id ||= `field-${++fieldCount}`;
  if (help) control.setAttribute("aria-describedby", `${control.id}-help`);
  return [
    h(`label.${control.required ? "required" : ""}`, { for: control.id }, label),
    help && h("div.help", { id: `${control.id}-help` }, [help].flat().map(withExamples)),
  ];
}

export function field(label, input, help = "") {
  const [caption, hint] = labelled(label, input, help);
  return h("div.field", caption, input, hint);
}

export function checkbox(label, input, help = "") {
  input.type = "checkbox";
  return h("div.field.checkbox", input, h("div", labelled(label, input, help)));
}

// Each option is a value, or [value, label].
export function choice(options, selected) {
  const option = (each) => {
    const [value, label] = Array.isArray(each) ? each : [each, each];
    return h("option", { value, selected: String(value) === String(selected) }, label);
  };
  return h("select", options.map(option));
}

export function form(submitted, ...parts) {
  const onsubmit = (event) => {
    event.preventDefault();
    submitted();
  };
  // The browser can only point at an invalid field that is visible.
  const reveal = (event) => event.target.closest("details")?.setAttribute("open", "");
  const made = h("form", { onsubmit }, ...parts);
  made.addEventListener("invalid", reveal, true);
  return made;
}
