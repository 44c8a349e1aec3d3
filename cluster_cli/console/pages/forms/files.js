// The field for configuration files that are not secret. It shows the content of each, and changes them one by one.

import { checkbox, field, h, notice } from "../widgets/index.js";
import { Entries } from "./entries.js";

// A stored file has a line with its path and options, quoted as for a shell, and then its content.
function parsed(item) {
  const [word] = item.match(/^(?:'[^']*'|"'"|[^\s'])*/);
  const path = word.replace(/'([^']*)'|"(')"/g, "$1$2");
  return [path, item.slice(item.indexOf("\n") + 1)];
}

export class Files extends Entries {
  constructor(spec, items, label) {
    super(spec, [], label);
    this.rebase(items);
  }

  get stored() {
    return this.items;
  }

  listRow(path) {
    const value = this.valueInput({ rows: 8, wrap: "off" });
    const removed = h("input", { "aria-label": `Remove ${path}` });
    removed.onchange = () => (value.disabled = removed.checked);
    const element = h("div", h("div.extra.listed", field(path, value), checkbox("Remove", removed)));
    this.listed.set(path, { value, removed, element, untouched: "", content: "" });
    this.rows.append(element);
  }

  edits() {
    const edits = [];
    for (const [path, { value, removed, untouched }] of this.listed) {
      if (removed.checked && this.has(path)) edits.push([path, null]);
      if (!removed.checked && value.value !== untouched) edits.push([path, value.value]);
    }
    return [...edits, ...[...this.added].map(({ name, value }) => [name.value.trim(), value.value])];
  }

  // The form has shown all files, so each change relies on the whole list.
  changes() {
    return super.changes().map((change) => ({ ...change, before: this.items, relies: this.spec.name }));
  }

  // Shows what is stored now. A content that the user has edited stays.
  rebase(items) {
    const contents = new Map((items ?? []).map(parsed));
    this.items = items;
    super.rebase(items, [...contents.keys()]);
    for (const [path, row] of this.listed) {
      const content = contents.get(path) ?? "";
      if (content === row.content) continue;
      row.content = content;
      if (row.value.value !== row.untouched) {
        row.element.append(notice("warn", "Changed by someone else to:", h("pre", content)));
        continue;
      }
      row.value.value = content;
      row.untouched = row.value.value; // The browser may normalise line breaks.
    }
  }
}
