// Deleting a group together with its resources.

import { named, post, query } from "../../core/api.js";
import { confirm, hrefOf, toast } from "../../widgets/index.js";

const INSTANCES_POLL_MS = 250;
const INSTANCES_WAIT_MS = 300_000;

// Orders resources so that each comes before those that it depends on.
function dependentsFirst(resources) {
  const ordered = new Set();
  const visit = (one) => {
    if (ordered.has(one)) return;
    resources.filter((each) => each.depends_on.includes(one.name)).forEach(visit);
    ordered.add(one);
  };
  resources.forEach(visit);
  return [...ordered];
}

function leavePage(name) {
  if (location.hash === hrefOf("group", name)) location.hash = hrefOf("groups");
}

// The service refuses to delete a parallel group until its instances are gone, which follows its last resource.
async function deleteAfterInstances(name, words) {
  const endMs = Date.now() + INSTANCES_WAIT_MS;
  try {
    while ((await query("Group", "health", name)).instances.length && Date.now() < endMs) {
      await new Promise((resolve) => setTimeout(resolve, INSTANCES_POLL_MS));
    }
    await post({ words }, { changes: true });
    toast(`${name} was deleted`);
    leavePage(name);
  } catch (error) {
    toast(`${name} is empty, but was not deleted`, { tone: "bad", notes: [error.message] });
  }
}

export async function deleteGroup(name) {
  const group = await query("Group", "health", name).catch((error) => error);
  if (group instanceof Error) return toast(`${name} cannot be deleted`, { tone: "bad", notes: [group.message] });
  const lines = dependentsFirst(group.resources).map((each) => ["resource", named(each.name), "/delete"]);
  const last = ["group", named(name), "/delete"];
  const { code, message } = await post({ words: last, whatif: true }).catch((error) => error);
  if (code === "dependents-exist") return toast(`${name} cannot be deleted`, { tone: "bad", notes: [message] });
  const inTwoSteps = lines.length > 0 && group.instances.length > 0;
  const intro = [
    lines.length > 0 && "The group and its resources are removed from the cluster. Data on disks is kept.",
    inTwoSteps && "The resources are deleted first; keep this tab open until the group has followed.",
    group.replica_group && `The replicas remain until you also delete ${group.replica_group}.`,
  ];
  confirm(`Delete ${name}`, () => (inTwoSteps ? lines : [...lines, last]), {
    intro: intro.filter(Boolean).join(" "),
    typed: lines.length > 0 && name,
    label: "Delete",
    danger: true,
    done: inTwoSteps ? `The instances of ${name} are stopping` : `${name} was deleted`,
    then: () => (inTwoSteps ? deleteAfterInstances(name, last) : leavePage(name)),
  });
}
