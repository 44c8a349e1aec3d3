// The fencing part of the Quorum page: the devices of each node, and what a user can do with them.

import { command, commandOn, may, query } from "../../core/api.js";
import { editProperties } from "../../forms/properties.js";
import { actionBar, button, cardWith, entry, h, nodeLink, notice, showDialog, table } from "../../widgets/index.js";
import { addFenceDevice, editFenceParameters } from "./fence-forms.js";
import { confirmDown, fenceNow } from "./node-actions.js";

// The name of a device, with the reason if it is not used.
export function fenceDeviceName({ name, enabled, usable }) {
  return h("span", h("bdi", name), !usable && h("span.muted", enabled ? " (level disabled)" : " (disabled)"));
}

function test(name) {
  showDialog(`Test of ${name}`, async () => {
    const { problem, from } = await query("Fence", "test", name);
    return [
      problem ? notice("bad", `${name} does not work: ${problem}.`) : notice("good", `${name} responds to ${from}.`),
      h("p.muted", "Nothing was powered off. Validation tests the devices from every node."),
    ];
  });
}

function deviceActions(device, nodes, local) {
  if (!may("operator")) return [];
  const { name } = device;
  const target = nodes.find((each) => each.name === device.node);
  const testing = { label: "Test", icon: "check", run: () => test(name) };
  if (!may("administrator")) return [testing];
  const verb = device.enabled ? "Disable" : "Enable";
  const toggle = commandOn("fence", name, "set", { settings: `Enabled=${Number(!device.enabled)}` });
  const canFence = device.usable && target?.runs && target.name !== local;
  return [
    testing,
    { label: "Edit", icon: "edit", run: () => editFenceParameters(device) },
    { label: "Action, order and timeout", icon: "edit", run: () => editProperties("fence", name) },
    entry(verb, "edit", `${verb} ${name}`, toggle),
    canFence && { ...fenceNow(target.name), label: `Fence ${target.name}` },
    entry("Delete", "trash", `Delete ${name}`, commandOn("fence", name, "delete"), { danger: true }),
  ];
}

function policy(isRequired) {
  const text = isRequired
    ? "Fencing is required: the groups of an unreachable node with fence devices fail over only after it was fenced."
    : "Fencing is not required: only groups with unprotected disks wait until an unreachable node was fenced.";
  const label = isRequired ? "Stop requiring fencing" : "Require fencing";
  const { run } = entry("Apply", "", label, command("config set", { settings: `FencingRequired=${+!isRequired}` }));
  return h("div.setting", h("p", text), may("administrator") && button(label, run));
}

function waitingNode({ name }) {
  const { label, run } = confirmDown(name);
  const text = `${name} is unreachable and has not been fenced, so its groups cannot fail over.`;
  const confirming = may("administrator") && button(label, run, { subject: name });
  return notice("bad", h("div.setting", h("p", text), confirming));
}

// `nodes` come from nodesOf(), and `local` is the node that serves the console.
export function fencingCard(devices, nodes, local, isRequired) {
  const line = (device) => [
    [fenceDeviceName(device), h("div.muted", h("bdi", device.description))],
    nodeLink(device.node),
    h("span.mono", device.agent),
    device.action === "off" ? "Power off" : "Reboot",
    String(device.order),
    actionBar(device.name, deviceActions(device, nodes, local), ["Test", "Edit"]),
  ];
  const names = nodes.map((each) => each.name);
  const without = names.filter((name) => !devices.some((each) => each.node === name));
  const add = button("Add fence device", () => addFenceDevice(names, without[0]), { icon: "plus" });
  const empty = "There is no fence device. With one, the cluster can power off a node that hangs.";
  return cardWith(
    { title: "Fencing", actions: may("administrator") && add, flush: true },
    h("div.card-summary", nodes.filter((each) => each.unreachable).map(waitingNode), policy(isRequired)),
    table(["Device", "Node", "Agent", "Action", "Order", ""], devices.map(line), { empty }),
    devices.length > 0 && without.length > 0 && h("p.card-footer", `Without a fence device: ${without.join(", ")}.`),
  );
}
