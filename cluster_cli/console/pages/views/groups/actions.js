// What a user can do with a group or a resource. Each function returns menu entries. Each names its command, and is
// shown only to the roles that may run that.

import { command, commandOn } from "../../core/api.js";
import { editProperties, editResourceSettings } from "../../forms/properties.js";
import { editDependencies, editPossibleOwners, editPreferredOwners } from "../../forms/relations.js";
import { choice, confirm, entry, field, h, hrefOf, pageHash } from "../../widgets/index.js";
import { deleteGroup } from "./deletion.js";
import { deploySettings } from "./deploy.js";
import { runCommand, runsCommands } from "./one-off.js";

const MAINTENANCE_TIMES = [["30m", "30 minutes"], ["1h", "1 hour"], ["4h", "4 hours"], ["24h", "24 hours"]];
const DISABLED = "The resource and its dependents stop, and are skipped when the group starts.";

const goTo = (page, name) => (location.hash = hrefOf(page, name));

// Starting is offered unless all is online, and stopping unless all is offline and meant to be.
function lifecycle(kind, { name, desired, observed, disabled }) {
  const call = (verb) => commandOn(kind, name, verb);
  const runs = ["Online", "Partially Online"].includes(observed);
  return [
    observed !== "Online" && !disabled && entry("Start", "play", `Start ${name}`, call("start")),
    (desired === "Online" || observed !== "Offline") && entry("Stop", "stop", `Stop ${name}`, call("stop")),
    runs && entry("Restart", "restart", `Restart ${name}`, call("restart")),
  ];
}

function rename(kind, name) {
  const input = h("input", { value: name, required: true });
  const then = () => pageHash() === hrefOf(kind, name) && goTo(kind, input.value.trim());
  const call = () => commandOn(kind, name, "rename", { new_name: input.value.trim() });
  confirm(`Rename ${name}`, call, { inputs: field("New name", input), label: "Rename", then });
}

function move({ name, node, places }, nodes) {
  const label = (each, at) => {
    const why = places[at] === "-" ? each.state.toLowerCase() : places[at];
    return [each.name, why === "ready" ? each.name : `${each.name} (${why})`];
  };
  const target = choice([["", "The best available node"], ...nodes.map(label).filter(([each]) => each !== node)]);
  const call = () => commandOn("group", name, "move", { node: target.value || null });
  confirm(`Move ${name}`, call, { inputs: field("Target node", target), label: "Move" });
}

function beginMaintenance(name) {
  const time = choice(MAINTENANCE_TIMES, "1h");
  confirm(`Maintenance mode for ${name}`, () => command("maintenance on", { group: name, for: time.value }), {
    intro: "In maintenance mode the group is neither restarted nor moved, even if it fails.",
    inputs: field("Duration", time),
  });
}

export function groupActions(group, nodes) {
  const { name } = group;
  const call = (verb) => commandOn("group", name, verb);
  const endMaintenance = command("maintenance off", { group: name });
  return [
    ...lifecycle("group", group),
    !group.parallel && { label: "Move", icon: "move", command: "group move", run: () => move(group, nodes) },
    group.maintenance
      ? entry("End maintenance mode", "wrench", `End maintenance mode of ${name}`, endMaintenance)
      : { label: "Maintenance mode", icon: "wrench", command: "maintenance on", run: () => beginMaintenance(name) },
    group.health !== "ok" && entry("Clear failures", "check", `Clear the failures of ${name}`, call("clear-failures")),
    { label: "Preferred owners", icon: "node", command: "group set-owners", run: () => editPreferredOwners(name) },
    { label: "Policies", icon: "edit", command: "group set", run: () => editProperties("group", name) },
    { label: "Rename", icon: "edit", command: "group rename", run: () => rename("group", name) },
    { label: "Delete", icon: "trash", danger: true, command: "group delete", run: () => deleteGroup(name) },
  ];
}

export function instanceActions(group, { node, observed }) {
  if (!node) return [];
  const call = (verb) => commandOn("group", group, verb, { node });
  return [
    observed !== "Online" && entry("Start", "play", `Start ${group} on ${node}`, call("start")),
    observed !== "Offline" && entry("Stop", "stop", `Stop ${group} on ${node}`, call("stop")),
    observed === "Online" && entry("Restart", "restart", `Restart ${group} on ${node}`, call("restart")),
  ];
}

function moveResource(name, group) {
  const target = h("input", { required: true, value: group });
  confirm(`Move ${name} to another group`, () => commandOn("resource", name, "move", { group: target.value }), {
    inputs: field("Group", target, "Resources that are tied to it by dependencies move with it."),
    label: "Move",
  });
}

// `resource.maintenance` says whether the resource itself is in maintenance mode.
export function resourceActions(resource, group) {
  const { name, type, maintenance } = resource;
  const call = (verb) => commandOn("resource", name, verb);
  const setMaintenance = (state) => command(`maintenance ${state}`, { resource: name });
  const apply = { label: "Apply", intro: "In maintenance mode the failures of this resource are ignored." };
  const toggleMaintenance = maintenance
    ? entry("End maintenance mode", "wrench", `End maintenance mode of ${name}`, setMaintenance("off"))
    : entry("Maintenance mode", "wrench", `Maintenance mode for ${name}`, setMaintenance("on"), apply);
  const then = () => location.hash === hrefOf("resource", name) && goTo("group", group);
  return [
    ...lifecycle("resource", resource),
    { label: "Edit", icon: "edit", command: "resource set", run: () => editResourceSettings(name, type) },
    { label: "Deploy settings", icon: "upload", command: "deploy set", run: () => deploySettings(name, type) },
    runsCommands(type) && {
      label: "Run a command",
      icon: "play",
      command: "resource run",
      run: () => runCommand(name),
    },
    {
      label: "Dependencies",
      icon: "network",
      command: "resource set-dependencies",
      run: () => editDependencies(name, group),
    },
    { label: "Possible owners", icon: "node", command: "resource add-owner", run: () => editPossibleOwners(name) },
    { label: "Policies", icon: "edit", command: "resource set", run: () => editProperties("resource", name) },
    { ...toggleMaintenance, command: "resource set" }, // Unlike that of a group, it is a property.
    resource.disabled
      ? entry("Enable", "check", `Enable ${name}`, call("enable"), { intro: "It stays offline until it is started." })
      : entry("Disable", "stop", `Disable ${name}`, call("disable"), { intro: DISABLED }),
    { label: "Move to another group", icon: "move", command: "resource move", run: () => moveResource(name, group) },
    { label: "Rename", icon: "edit", command: "resource rename", run: () => rename("resource", name) },
    entry("Delete", "trash", `Delete ${name}`, call("delete"), { danger: true, done: `${name} was deleted`, then }),
  ];
}
