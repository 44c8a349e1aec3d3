// The field for a secret list, such as SecretEnvironment. It knows only the names of the items, and changes them one
// by one.

import { MASK } from "../core/values.js";
import { button, checkbox, field, h } from "../widgets/index.js";

// Names of variables and files are exact. Those of headers and server settings are not.
const EXACT_NAMES = /(environment|files)$/i;

export class Entries {
  rows = h("div");
  listed = new Map(); // The inputs of each item that was stored while the form was open.
  added = new Set();

  constructor(spec, names, label) {
    this.spec = spec;
    const add = button("Add", () => this.addRow(), { icon: "plus", subject: `to ${spec.label || spec.name}` });
    this.element = h("fieldset", h("legend", label), spec.help && h("div.help", spec.help), this.rows, h("p", add));
    this.rebase(null, names);
  }

  get stored() {
    return this.names.length ? MASK : null;
  }

  valueInput(attributes) {
    if (this.spec.multiline) return h("textarea.mono", { rows: 3, spellcheck: "false" }, attributes);
    return h("input", { type: "password", autocomplete: "new-password" }, attributes);
  }

  listRow(name) {
    const [value, removed] = [this.valueInput({ placeholder: "Unchanged" }), h("input")];
    removed.setAttribute("aria-label", `Remove ${name}`);
    removed.onchange = () => (value.disabled = removed.checked);
    this.listed.set(name, { value, removed });
    this.rows.append(h("div.extra.listed", field(name, value), checkbox("Remove", removed)));
  }

  addRow() {
    const pattern = this.spec.multiline ? null : "\\s*[^=:\\s]+\\s*";
    const name = h("input.mono", { required: true, pattern, title: "A name without spaces, '=' or ':'" });
    const row = { name, value: this.valueInput({}) };
    const discard = () => {
      this.added.delete(row);
      element.remove();
    };
    const remove = button("Discard this entry", discard, { icon: "trash", iconOnly: true, kind: "ghost" });
    const element = h("div.extra", field("Name", name), field("Value", row.value), remove);
    this.added.add(row);
    this.rows.append(element);
    name.focus();
  }

  has(name) {
    const key = (text) => (EXACT_NAMES.test(this.spec.name) ? text : text.toLowerCase().replaceAll("-", "_"));
    return this.names.some((known) => key(known) === key(name));
  }

  // Returns [name, value] for each item that was edited. The value of a removed one is null.
  edits() {
    const edits = [];
    for (const [name, { value, removed }] of this.listed) {
      if (removed.checked && this.has(name)) edits.push([name, null]);
      if (!removed.checked && value.value) edits.push([name, value.value]);
    }
    return [...edits, ...[...this.added].map(({ name, value }) => [name.value.trim(), value.value])];
  }

  get edited() {
    return this.edits().length > 0;
  }

  // The whole list of a new object's variables.
  get value() {
    return this.edits().map(([name, value]) => `${name}=${value}`);
  }

  changes() {
    const change = ([name, value]) => ({ name: `${this.spec.name}.${name}`, value, before: this.has(name) ? MASK : null });
    return this.edits().map(change);
  }

  rebase(_, names = []) {
    this.names = names;
    for (const name of names) if (!this.listed.has(name)) this.listRow(name);
  }
}
