// The self-fencing part of the Quorum page: the methods of each node, and the switch for the whole cluster.

import { command, may, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { button, cardWith, entry, h, nodeLink, table } from "../../widgets/index.js";

function line({ node, reachable, methods, node_file: isOfFile, watchdog, timeout_s: timeoutS, detail }) {
  const names = methods.join(", ") || (reachable ? "None" : "Unknown");
  return [
    nodeLink(node),
    isOfFile ? `${names} (node.toml)` : names,
    watchdog && `${watchdog}, ${timeoutS} s`,
    detail && capitalized(detail),
  ];
}

export async function selfFencingCard() {
  const { enabled, nodes } = await query("SelfFence", "status");
  const text = enabled
    ? "Self-fencing is on: a node that cannot stop its resources resets itself."
    : "Self-fencing is off for the cluster. Turning it on tests every node first.";
  const label = `Turn ${enabled ? "off" : "on"} self-fencing`;
  const { run } = entry(label, "", label, enabled ? command("self-fence disable") : command("self-fence enable"));
  return cardWith(
    { title: "Self-fencing", flush: true },
    h("div.card-summary", h("div.setting", h("p", text), may("administrator") && button(label, run))),
    table(["Node", "Methods", "Watchdog", "Detail"], nodes.map(line)),
  );
}
