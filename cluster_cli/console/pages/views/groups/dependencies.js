// The dependencies of a group on other groups, and theirs on it.

import { commandOn, may, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { openEditor } from "../../forms/editor.js";
import { action, badge, button, cardWith, checkbox, choice, field, groupLink, h, table } from "../../widgets/index.js";

function addDependency(name) {
  const load = async () => {
    const others = (await query("Group", "status")).map((each) => each.name).filter((each) => each !== name);
    const provider = Object.assign(choice([["", "Choose a group"], ...others]), { required: true });
    const [local, soft] = [h("input"), h("input")];
    const values = () => ({ provider: provider.value, local: local.checked, soft: soft.checked });
    const commands = () => (provider.value ? [commandOn("group", name, "add-dependency", values())] : []);
    const content = [
      field("Provider", provider, `${name} starts after this group, and stops before it stops or moves.`),
      checkbox("Same node", local, `${name} runs on the node of that group.`),
      checkbox("Soft", soft, `Only a preference: ${name} also runs without that group.`),
    ];
    return { content, commands };
  };
  return openEditor(`Add a dependency of ${name}`, load, { done: "The dependency was added" });
}

function line(relation, other, dependent, provider) {
  const options = { role: "administrator", subject: `the dependency of ${dependent} on ${provider}`, label: "Remove" };
  const remove = action("Remove", commandOn("group", dependent, "remove-dependency", { provider }), options);
  return [[`${relation} `, groupLink(other.name)], badge(other.state), capitalized(other.kind), remove];
}

export function dependenciesCard({ name, providers, dependents }) {
  const rows = [
    ...providers.map((each) => line("Depends on", each, name, each.name)),
    ...dependents.map((each) => line("Needed by", each, each.name, name)),
  ];
  const actions = may("administrator") && button("Add dependency", () => addDependency(name), { icon: "plus" });
  const shown = table(["Group", "State", "Kind", ""], rows, { empty: "This group has no providers or dependents." });
  return cardWith({ title: "Group dependencies", actions, flush: true }, shown);
}
