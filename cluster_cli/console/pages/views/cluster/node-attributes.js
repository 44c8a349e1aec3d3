// The attributes of a node, and the form that sets or deletes one.

import { commandOn, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { shown } from "../../core/values.js";
import { openEditor } from "../../forms/editor.js";
import { action, checkbox, field, h, table } from "../../widgets/index.js";
import { editableCard } from "../groups/details.js";

function editAttribute(node) {
  const load = async () => {
    let stored = await query("Node", "attributes", node);
    const name = h("input.mono", { autocomplete: "off", required: true, pattern: "[^=]+" });
    const [value, transient] = [h("input.mono", { autocomplete: "off" }), h("input")];
    const commands = () => {
      const key = name.value.trim();
      const setting = { name: key, value: value.value };
      const [verb, values] = value.value ? ["set", { setting }] : ["delete", { name: key }];
      return key ? [commandOn("node", node, `${verb}-attribute`, { ...values, transient: transient.checked })] : [];
    };
    const unchanged = () => {
      const [prefix, lifetime] = transient.checked ? ["TransientAttributes/", "transient"] : ["Attributes/", "permanent"];
      const key = name.value.trim();
      const before = stored.find((each) => each.name.toLowerCase() === key.toLowerCase() && each.lifetime === lifetime);
      return [shown("node", node, prefix + (before?.name ?? key), before?.value ?? null)];
    };
    const rebase = async () => (stored = await query("Node", "attributes", node));
    const content = [
      field("Name", name),
      field("Value", value, "If it is empty, the attribute is deleted."),
      checkbox("Transient", transient, "The attribute lasts until the node goes down."),
    ];
    return { content, commands, unchanged, rebase };
  };
  return openEditor(`Change an attribute of ${node}`, load, { done: "The attribute was changed" });
}

export function attributesCard(node, attributes) {
  const row = ({ name, value, lifetime }) => {
    const call = commandOn("node", node, "delete-attribute", { name, transient: lifetime === "transient" });
    const subject = `${lifetime} attribute ${name}`;
    const options = { subject, role: "administrator", label: "Delete", done: "The attribute was deleted" };
    return [name, h("span.lines", value), capitalized(lifetime), action("Delete", call, options)];
  };
  const list = table(["Name", "Value", "Lifetime", ""], attributes.map(row), { empty: "No attributes are set." });
  return editableCard("Attributes", () => editAttribute(node), list);
}
