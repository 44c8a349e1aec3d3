// The attributes of a node, and the form that sets or deletes one.

import { commandOn } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { openEditor } from "../../forms/editor.js";
import { checkbox, field, h, table } from "../../widgets/index.js";
import { editableCard } from "../groups/details.js";

function editAttribute(node) {
  const load = async () => {
    const name = h("input.mono", { autocomplete: "off", required: true, pattern: "[^=]+" });
    const [value, transient] = [h("input.mono", { autocomplete: "off" }), h("input")];
    const commands = () => {
      const key = name.value.trim();
      const [verb, values] = value.value ? ["set", { setting: `${key}=${value.value}` }] : ["delete", { name: key }];
      return key ? [commandOn("node", node, `${verb}-attribute`, { ...values, transient: transient.checked })] : [];
    };
    const content = [
      field("Name", name),
      field("Value", value, "If it is empty, the attribute is deleted."),
      checkbox("Transient", transient, "The attribute lasts until the node goes down."),
    ];
    return { content, commands };
  };
  return openEditor(`Change an attribute of ${node}`, load, { done: "The attribute was changed" });
}

export function attributesCard(node, attributes) {
  const rows = attributes.map(({ name, value, lifetime }) => [name, h("span.lines", value), capitalized(lifetime)]);
  const shown = table(["Name", "Value", "Lifetime"], rows, { empty: "No attributes are set." });
  return editableCard("Attributes", () => editAttribute(node), shown);
}
