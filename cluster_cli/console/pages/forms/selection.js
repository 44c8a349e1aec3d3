// A list of checkboxes, optionally with an order.

import { button, checkbox, h } from "../widgets/index.js";

// Returns { element, selected(), select(name, checked) }. With `ordered`, the selected names come first and can be moved.
export function selection(legend, names, chosen, { ordered = false, help = "" } = {}) {
  const list = h("div.selection");
  const inputs = new Map();
  const mover = (label, icon, name, move) => {
    const onclick = ({ currentTarget }) => {
      move(currentTarget.closest(".selection > div"));
      currentTarget.focus();
      list.dispatchEvent(new Event("input", { bubbles: true }));
    };
    return button(label, onclick, { icon, iconOnly: true, kind: "ghost", subject: name });
  };
  for (const name of ordered ? new Set([...chosen, ...names]) : names) {
    const input = h("input", { checked: chosen.includes(name) });
    inputs.set(input, name);
    list.append(h("div", checkbox(h("bdi", name), input), ordered && [
      mover("Move up", "up", name, (line) => line.previousSibling?.before(line)),
      mover("Move down", "down", name, (line) => line.nextSibling?.after(line)),
    ]));
  }
  return {
    element: h("fieldset", h("legend", legend), help && h("div.help", help), list),
    selected: () => [...list.querySelectorAll("input:checked")].map((each) => inputs.get(each)),
    select(name, checked) {
      for (const [input, each] of inputs) if (each === name) input.checked = checked;
    },
  };
}

// The field of a new object that takes any number of its choices. At first, all are selected.
export function selectionControl(spec, label) {
  const names = spec.choices.map(([value]) => value);
  const { element, selected } = selection(label, names, names, { help: spec.help });
  return {
    spec,
    element,
    stored: null,
    get edited() {
      return selected().length < names.length;
    },
    get value() {
      return selected().join(",");
    },
  };
}
