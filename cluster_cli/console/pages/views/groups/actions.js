// What a user can do with a group or a resource. Each function returns menu entries for the user's role.

import { may, named } from "../../core/api.js";
import { editProperties, editResourceSettings } from "../../forms/properties.js";
import { editDependencies, editPossibleOwners, editPreferredOwners } from "../../forms/relations.js";
import { button, choice, confirm, field, h, hrefOf, menu } from "../../widgets/index.js";
import { deleteGroup } from "./deletion.js";

const MAINTENANCE_TIMES = [["30m", "30 minutes"], ["1h", "1 hour"], ["4h", "4 hours"], ["24h", "24 hours"]];
const DISABLED = "The resource and its dependents stop, and are skipped when the group starts.";

const goTo = (page, name) => (location.hash = hrefOf(page, name));

function entry(label, icon, title, words, options = {}) {
  return { label, icon, danger: options.danger, run: () => confirm(title, () => words, { label, ...options }) };
}

// Shows the entries that are named in `prominent` as buttons, and the others in a menu.
export function actionBar(subject, entries, prominent) {
  const all = entries.filter(Boolean);
  const asButton = ({ label, icon, run }) => button(label, run, { icon, subject });
  return [
    all.filter((each) => prominent.includes(each.label)).map(asButton),
    menu(subject, all.filter((each) => !prominent.includes(each.label))),
  ];
}

// Starting is offered unless all is online, and stopping unless all is offline and meant to be.
function lifecycle(kind, { name, desired, observed, disabled }) {
  const words = (option) => [kind, named(name), option];
  const runs = ["Online", "Partially Online"].includes(observed);
  return [
    observed !== "Online" && !disabled && entry("Start", "play", `Start ${name}`, words("/online")),
    (desired === "Online" || observed !== "Offline") && entry("Stop", "stop", `Stop ${name}`, words("/offline")),
    runs && entry("Restart", "restart", `Restart ${name}`, words("/restart")),
  ];
}

function rename(kind, name) {
  const input = h("input", { value: name, required: true });
  const then = () => location.hash === hrefOf(kind, name) && goTo(kind, input.value.trim());
  const words = () => [kind, named(name), `/rename:${input.value.trim()}`];
  confirm(`Rename ${name}`, words, { inputs: field("New name", input), label: "Rename", then });
}

function move({ name, node, places }, nodes) {
  const label = (each, at) => {
    const why = places[at] === "-" ? each.state.toLowerCase() : places[at];
    return [each.name, why === "ready" ? each.name : `${each.name} (${why})`];
  };
  const target = choice([["", "The best available node"], ...nodes.map(label).filter(([each]) => each !== node)]);
  const words = () => ["group", named(name), target.value ? `/moveto:${target.value}` : "/moveto"];
  confirm(`Move ${name}`, words, { inputs: field("Target node", target), label: "Move" });
}

function beginMaintenance(name) {
  const time = choice(MAINTENANCE_TIMES, "1h");
  confirm(`Maintenance mode for ${name}`, () => ["group", named(name), `/hold:${time.value}`], {
    intro: "In maintenance mode the group is neither restarted nor moved, even if it fails.",
    inputs: field("Duration", time),
  });
}

export function groupActions(group, nodes) {
  if (!may("operator")) return [];
  const { name } = group;
  const words = (option) => ["group", named(name), option];
  const operations = [
    ...lifecycle("group", group),
    !group.parallel && { label: "Move", icon: "move", run: () => move(group, nodes) },
    group.maintenance
      ? entry("End maintenance mode", "wrench", `End maintenance mode of ${name}`, words("/hold:off"))
      : { label: "Maintenance mode", icon: "wrench", run: () => beginMaintenance(name) },
    group.health !== "ok" && entry("Clear failures", "check", `Clear the failures of ${name}`, words("/clearfailures")),
  ];
  if (!may("administrator")) return operations;
  return [
    ...operations,
    { label: "Preferred owners", icon: "node", run: () => editPreferredOwners(name) },
    { label: "Policies", icon: "edit", run: () => editProperties("group", name) },
    { label: "Rename", icon: "edit", run: () => rename("group", name) },
    { label: "Delete", icon: "trash", danger: true, run: () => deleteGroup(name) },
  ];
}

export function instanceActions(group, { node, observed }) {
  if (!may("operator") || !node) return [];
  const words = (option) => ["group", named(group), option, `/node:${node}`];
  return [
    observed !== "Online" && entry("Start", "play", `Start ${group} on ${node}`, words("/online")),
    observed !== "Offline" && entry("Stop", "stop", `Stop ${group} on ${node}`, words("/offline")),
    observed === "Online" && entry("Restart", "restart", `Restart ${group} on ${node}`, words("/restart")),
  ];
}

function moveResource(name, group) {
  const target = h("input", { required: true, value: group });
  confirm(`Move ${name} to another group`, () => ["resource", named(name), `/moveto:${target.value}`], {
    inputs: field("Group", target, "Resources that are tied to it by dependencies move with it."),
    label: "Move",
  });
}

// `resource.maintenance` says whether the resource itself is in maintenance mode.
export function resourceActions(resource, group) {
  if (!may("operator")) return [];
  const { name, type, maintenance } = resource;
  const words = (option) => ["resource", named(name), option];
  if (!may("administrator")) return lifecycle("resource", resource);
  const apply = { label: "Apply", intro: "In maintenance mode the failures of this resource are ignored." };
  const then = () => location.hash === hrefOf("resource", name) && goTo("group", group);
  return [
    ...lifecycle("resource", resource),
    { label: "Edit", icon: "edit", run: () => editResourceSettings(name, type) },
    { label: "Dependencies", icon: "network", run: () => editDependencies(name, group) },
    { label: "Possible owners", icon: "node", run: () => editPossibleOwners(name) },
    { label: "Policies", icon: "edit", run: () => editProperties("resource", name) },
    maintenance
      ? entry("End maintenance mode", "wrench", `End maintenance mode of ${name}`, words("/maintenance:off"))
      : entry("Maintenance mode", "wrench", `Maintenance mode for ${name}`, words("/maintenance:on"), apply),
    resource.disabled
      ? entry("Enable", "check", `Enable ${name}`, words("/enable"), { intro: "It stays offline until it is started." })
      : entry("Disable", "stop", `Disable ${name}`, [...words("/disable"), "/yes"], { intro: DISABLED }),
    { label: "Move to another group", icon: "move", run: () => moveResource(name, group) },
    { label: "Rename", icon: "edit", run: () => rename("resource", name) },
    entry("Delete", "trash", `Delete ${name}`, words("/delete"), { danger: true, done: `${name} was deleted`, then }),
  ];
}
