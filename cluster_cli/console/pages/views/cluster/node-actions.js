// What a user can do with a node.

import { command, may } from "../../core/api.js";
import { editPrivateProperties, editProperties, loadSettingSpecs } from "../../forms/properties.js";
import { choice, codeBlock, confirm, entry, field, h, hrefOf, showDialog } from "../../widgets/index.js";
import { showJoinCommand } from "./add-node.js";

const MAINTENANCE_TIMES = [["30m", "30 minutes"], ["1h", "1 hour"], ["4h", "4 hours"], ["24h", "24 hours"]];
const RESTART = { intro: "The cluster service restarts in place. The machine is not rebooted." };

const call = (node, verb) => command(`node ${verb}`, { node });

// Counts the instances of parallel groups on a node that a drain leaves there, because no other node is free for them.
function fixedInstances({ name }, groups) {
  const isFixed = ({ instances, places }) => instances.some((each) => each.node === name) && !places.includes("ready");
  return groups.filter(isFixed).length;
}

// Adds to each node of the health report what its problems and groups say about it.
export function nodesOf({ nodes, problems, groups }) {
  const has = (node, ...codes) =>
    problems.some((each) => each.kind === "node" && each.object === node.name && codes.includes(each.code));
  return nodes.map((each) => ({
    ...each,
    runs: ["Up", "Paused"].includes(each.state),
    drained: each.state === "Paused" && each.groups <= fixedInstances(each, groups),
    maintenance: has(each, "maintenance-mode"),
    unreachable: has(each, "node-unreachable", "fencing-pending", "fencing-failed"),
    quarantined: has(each, "node-quarantined"),
  }));
}

function beginMaintenance(name) {
  const time = choice(MAINTENANCE_TIMES, "1h");
  confirm(`Maintenance mode for ${name}`, () => command("maintenance on", { node: name, for: time.value }), {
    intro: "In maintenance mode the groups of this node are neither restarted nor moved, even if the node fails.",
    inputs: field("Duration", time),
  });
}

function explainStart(name) {
  showDialog(`Start ${name}`, () => [
    h("p", `The cluster cannot reach a stopped node. Power ${name} on, or run this command on it as root:`),
    codeBlock("systemctl start clussvc"),
    h("p.muted", "The node then joins by itself, and this page shows it as up."),
  ]);
}

function operations({ name, state, runs, drained, maintenance, avoided }) {
  const drain = { intro: "The node is paused, and its groups move to other nodes. They return when you resume it." };
  const pause = { intro: "The node keeps its groups and accepts no others." };
  return [
    state === "Down" && { label: "Start", icon: "play", run: () => explainStart(name) },
    runs && !drained && entry("Drain", "move", `Drain ${name}`, call(name, "drain"), drain),
    state === "Up" && entry("Pause", "pause", `Pause ${name}`, call(name, "pause"), pause),
    state === "Paused" && entry("Resume", "play", `Resume ${name}`, call(name, "resume")),
    avoided && entry("Clear failures", "check", `Clear the failures of ${name}`, call(name, "clear-failures")),
    maintenance
      ? entry("End maintenance mode", "wrench", `End maintenance mode of ${name}`, command("maintenance off", { node: name }))
      : runs && { label: "Maintenance mode", icon: "wrench", run: () => beginMaintenance(name) },
  ];
}

export function confirmDown(name) {
  return entry("Confirm down", "warning", `Confirm that ${name} is down`, call(name, "confirm-down"), {
    intro: `Do this only after you have made sure that ${name} is powered off. The cluster cannot check it. If the
      node still runs, its groups run twice and can destroy their data.`,
    typed: name,
    danger: true,
  });
}

export function fenceNow(name) {
  return entry("Fence", "error", `Fence ${name}`, call(name, "fence"), {
    intro: `The fence devices cut the power of ${name} at once, without stopping its groups first. The groups then fail
      over. This cannot be undone.`,
    typed: name,
    danger: true,
  });
}

function stop(name, isLocal) {
  const local = isLocal ? " This node serves the console, so continue on the console of another node." : "";
  return entry("Stop", "stop", `Stop ${name}`, call(name, "stop"), {
    intro: `The groups move away, and the cluster service stops. It can be started only on that machine.${local}`,
    danger: true,
    done: `${name} has stopped`,
  });
}

function evict(name) {
  return entry("Evict", "trash", `Evict ${name}`, call(name, "evict"), {
    intro: "The node is removed from the cluster. To return, it must be cleaned up and added as a new node.",
    typed: name,
    danger: true,
    done: `${name} was evicted`,
    then: () => location.hash === hrefOf("node", name) && (location.hash = hrefOf("nodes")),
  });
}

function replace({ name, addresses }) {
  return entry("Replace", "restart", `Replace ${name}`, call(name, "replace"), {
    intro: "The old machine is evicted for good. A new one joins with a token, and gets the node's name and settings.",
    typed: name,
    danger: true,
    done: "The join token was issued",
    then: ({ data }) => data?.[0] && showJoinCommand(data[0], addresses.join(",")),
  });
}

export const editSite = (name) =>
  editPrivateProperties("node", name, () => loadSettingSpecs("node"), { extensible: true });

// `node` comes from nodesOf(), `local` is the node that serves the console, and `devices` are all fence devices.
export function nodeActions(node, local, devices) {
  if (!may("operator")) return [];
  if (!may("administrator")) return operations(node);
  const { name, state, runs } = node;
  return [
    ...operations(node),
    node.quarantined &&
      entry("End quarantine", "check", `End the quarantine of ${name}`, call(name, "clear-quarantine")),
    { label: "Properties", icon: "edit", run: () => editProperties("node", name) },
    { label: "Site and private properties", icon: "edit", run: () => editSite(name) },
    runs && name !== local && entry("Restart service", "restart", `Restart ${name}`, call(name, "restart"), RESTART),
    runs && stop(name, name === local),
    runs && name !== local && devices.some((each) => each.node === name && each.usable) && fenceNow(name),
    node.unreachable && confirmDown(name),
    ["Down", "Joining"].includes(state) && replace(node),
    state === "Down" && evict(name),
  ];
}
