// Additional properties, for types that accept any name: the parameters of scripts and OCF agents.

import { button, checkbox, field, h } from "../widgets/index.js";

function extraRow(removed) {
  const name = h("input", { required: true, pattern: "[^=\\s\\-\\/][^=]*", title: "A name without '='" });
  const [value, secret] = [h("input", { autocomplete: "off" }), h("input")];
  secret.onchange = () => (value.type = secret.checked ? "password" : "text");
  const remove = button("Remove parameter", () => removed(made), { icon: "trash", iconOnly: true, kind: "ghost" });
  const fields = [field("Parameter name", name), field("Value", value), checkbox("Secret", secret)];
  const made = { name, value, secret, element: h("div.extra", fields, remove) };
  return made;
}

export function extraProperties() {
  const [rows, list] = [new Set(), h("div")];
  const add = () => {
    const made = extraRow((row) => rows.delete(row) && row.element.remove());
    rows.add(made);
    list.append(made.element);
    made.name.focus();
  };
  const nameOf = (row) => row.name.value.trim();
  const valueOf = ({ secret, value }) => (secret.checked ? value.value : value.value.trim());
  return {
    element: h("div", list, h("p", button("Add parameter", add, { icon: "plus" }))),
    changes: () => [...rows].map((row) => ({ name: nameOf(row), value: valueOf(row) })),
    secrets: () => [...rows].filter((row) => row.secret.checked).map(nameOf),
  };
}
