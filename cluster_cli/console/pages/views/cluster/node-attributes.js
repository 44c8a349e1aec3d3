// The attributes of a node, and the form that sets or deletes one.

import { named } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { openEditor } from "../../forms/editor.js";
import { checkbox, field, h, table } from "../../widgets/index.js";
import { editableCard } from "../groups/details.js";

function editAttribute(node) {
  const load = async () => {
    const name = h("input.mono", { autocomplete: "off", required: true, pattern: "[^=]+" });
    const [value, transient] = [h("input.mono", { autocomplete: "off" }), h("input")];
    const lines = () => {
      const key = name.value.trim();
      const change = value.value ? `/setattribute:${key}=${value.value}` : `/deleteattribute:${key}`;
      return key ? [["node", named(node), change, ...(transient.checked ? ["/transient"] : [])]] : [];
    };
    const content = [
      field("Name", name),
      field("Value", value, "If it is empty, the attribute is deleted."),
      checkbox("Transient", transient, "The attribute lasts until the node goes down."),
    ];
    return { content, lines };
  };
  return openEditor(`Change an attribute of ${node}`, load, { done: "The attribute was changed" });
}

export function attributesCard(node, attributes) {
  const rows = attributes.map(({ name, value, lifetime }) => [name, h("span.lines", value), capitalized(lifetime)]);
  const shown = table(["Name", "Value", "Lifetime"], rows, { empty: "No attributes are set." });
  return editableCard("Attributes", () => editAttribute(node), shown);
}
