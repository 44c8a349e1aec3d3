// The plan of an operation, as the confirmation dialog shows it: its steps, or the turns and commands of a patch run.

import { h } from "../core/dom.js";
import { capitalized, plural } from "../core/format.js";
import { joined } from "./text.js";

const PURPOSES = { before: "Pre-update hook", update: "Update", after: "Post-update hook" };
const REBOOTS = { always: "Every node.", "if-needed": "Only the nodes that need it.", never: "No node." };

const names = (list) => joined(list.map((name) => h("bdi", name)));

export const stepTitle = ({ label, node }) => [capitalized(label), node && [" on ", h("bdi", node)]];

function turn({ node, host, moves, stops, simulated }) {
  const updates = host.pending && (host.pending.length ? plural(host.pending.length, "update") : "No known updates");
  return [
    h("strong", h("bdi", node)),
    host.pending?.length ? h("details", h("summary", updates), names(host.pending)) : updates && h("div.muted", updates),
    moves.map(({ group, target }) => h("div.muted", "Moves ", h("bdi", group), ` to ${target}`)),
    stops.length > 0 && h("div.muted", "Stops ", names(stops)),
    !simulated && h("div.muted", "Its moves are not known yet."),
  ];
}

function rootCommand({ purpose, command, nodes }) {
  return [h("div.muted", `${PURPOSES[purpose]} on `, names(nodes)), h("div.change", command)];
}

// Returns the parts of a preview, each as [title, icon, items].
export function planSections({ steps, details }) {
  if (details.reboot) {
    const places = Object.entries(details.groups).map(([group, node]) => [h("bdi", group), ` on ${node}`]);
    return [
      ["Order", "restart", details.nodes.map(turn)],
      ["As root", "play", details.commands.map(rootCommand)],
      ["Reboots", "restart", [REBOOTS[details.reboot]]],
      ["Afterwards", "move", places],
    ];
  }
  if (details.order) {
    const checked = details.checked.length ? [`Passed on ${details.checked.join(", ")}.`] : [];
    return [["Order", "restart", details.order], ["Preflight", "check", checked]];
  }
  return [["Steps", "restart", steps.map((step, at) => [`${at + 1}. `, stepTitle(step)])]];
}
