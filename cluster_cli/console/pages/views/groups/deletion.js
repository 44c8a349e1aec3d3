// Deleting a group together with its resources.

import { command, query } from "../../core/api.js";
import { confirm, hrefOf, pageHash, toast } from "../../widgets/index.js";

function leavePage(name) {
  if (pageHash() === hrefOf("group", name)) location.hash = hrefOf("groups");
}

export async function deleteGroup(name) {
  const group = await query("Group", "health", name).catch((error) => error);
  if (group instanceof Error) return toast(`${name} cannot be deleted`, { tone: "bad", notes: [group.message] });
  const hasResources = group.resources.length > 0;
  confirm(`Delete ${name}`, () => command("group delete", { group: name }), {
    intro: hasResources && "The group and its resources are removed from the cluster. Data on disks is kept.",
    typed: hasResources && name,
    label: "Delete",
    danger: true,
    done: `${name} was deleted`,
    then: () => leavePage(name),
  });
}
