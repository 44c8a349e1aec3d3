// Editors for preferred owners, possible owners and dependencies.

import { commandOn, query } from "../core/api.js";
import { shown } from "../core/values.js";
import { field, h } from "../widgets/index.js";
import { openEditor } from "./editor.js";
import { selection } from "./selection.js";

const namesOf = (answer) => answer.map((each) => each.name ?? each);
const nodeNames = async () => namesOf(await query("Node", "status"));
const without = (names, others) => names.filter((each) => !others.includes(each));

// The name of the value that each query lists.
const VALUES = { "Group.owners": "PreferredOwners", "Resource.owners": "PossibleOwners", "Resource.dependencies": "Dependencies" };

// A form for a list of names. commandsFor(wanted, stored) returns the commands.
async function listForm(ask, legend, candidates, commandsFor, options) {
  const [object, method, name] = ask;
  let stored = namesOf(await query(...ask));
  const { element, selected, select } = selection(legend, candidates, stored, options);
  return {
    content: [element],
    commands: () => commandsFor(selected(), stored),
    unchanged: () => [shown(object.toLowerCase(), name, VALUES[`${object}.${method}`], stored)],
    async rebase() {
      // Take over what the other person added or removed, so that saving does not revert it.
      const before = stored;
      stored = namesOf(await query(...ask));
      for (const each of without(stored, before)) select(each, true);
      for (const each of without(before, stored)) select(each, false);
    },
  };
}

const addAndRemove = (resource, what, key) => (wanted, stored) => [
  ...without(wanted, stored).map((name) => commandOn("resource", resource, `add-${what}`, { [key]: name })),
  ...without(stored, wanted).map((name) => commandOn("resource", resource, `remove-${what}`, { [key]: name })),
];

export function editPreferredOwners(group) {
  const help = "The group runs on the first of these nodes that is available. It can still fail over to the others.";
  const commandsFor = (wanted, stored) => {
    const values = { node: wanted, none: !wanted.length };
    return String(wanted) === String(stored) ? [] : [commandOn("group", group, "set-owners", values)];
  };
  const load = async () =>
    listForm(["Group", "owners", group], "Nodes", await nodeNames(), commandsFor, { ordered: true, help });
  return openEditor(`Preferred owners of ${group}`, load);
}

export function editPossibleOwners(resource) {
  const help = "The resource, and therefore its group, runs only on these nodes.";
  const commandsFor = addAndRemove(resource, "owner", "node");
  const load = async () => listForm(["Resource", "owners", resource], "Nodes", await nodeNames(), commandsFor, { help });
  return openEditor(`Possible owners of ${resource}`, load);
}

export function editDependencies(resource, group) {
  const help = "The resource starts after these resources of its group, and stops before them.";
  const load = async () => {
    const [{ resources }, [status]] = await Promise.all([
      query("Group", "health", group),
      query("Resource", "status", resource),
    ]);
    const expression = h("input.mono", { value: status.alternatives ?? "" });
    const commandsFor = (wanted, stored) => {
      const text = expression.value || wanted.map((each) => `[${each}]`).join(" and ");
      if (expression.value !== expression.defaultValue && text) {
        return [commandOn("resource", resource, "set-dependencies", { expression: text })];
      }
      return addAndRemove(resource, "dependency", "provider")(wanted, stored);
    };
    const others = without(namesOf(resources), [resource]);
    const made = await listForm(["Resource", "dependencies", resource], "Depends on", others, commandsFor, { help });
    const advice = "Such as [Disk] and ([IP 1] or [IP 2]). If you change it, it replaces the selection above.";
    const alternatives = [h("summary", "Alternatives"), field("Dependency expression", expression, advice)];
    made.content.push(h("details", { open: Boolean(status.alternatives) }, alternatives));
    const basis = () => shown("resource", resource, "Alternatives", expression.defaultValue || null);
    const rebase = async () => {
      const [[present]] = await Promise.all([query("Resource", "status", resource), made.rebase()]);
      expression.defaultValue = present.alternatives ?? ""; // This also replaces a text that was not edited.
    };
    return { ...made, unchanged: () => [...made.unchanged(), basis()], rebase };
  };
  return openEditor(`Dependencies of ${resource}`, load);
}
