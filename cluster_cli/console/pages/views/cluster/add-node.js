// Adding a node: issues a join token, and shows the command to run on the new machine.

import { command, may } from "../../core/api.js";
import { duration } from "../../core/format.js";
import { button, choice, codeBlock, confirm, field, h, notice, showDialog } from "../../widgets/index.js";

const VALIDITY = [["10m", "10 minutes"], ["1h", "1 hour"], ["1d", "1 day"], ["7d", "7 days"]];

const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

export function showJoinCommand({ node, token, valid_s: validS }, addresses) {
  const words = ["cluster", "join", token, "--node", node, "--address", addresses];
  const line = codeBlock(words.map(quoted).join(" "));
  showDialog(`Join ${node} to the cluster`, () => [
    h(
      "ol.steps",
      h("li", "Install the same release of clussvc on the new machine."),
      h(
        "li",
        "Only if the machine was a node before, stop its service and remove its old cluster state:",
        codeBlock("systemctl stop clussvc; clussvc forcecleanup"),
      ),
      h("li", `Run this command there as root, within ${duration(validS * 1_000)}:`, line),
      h("li", "Start the service there:", codeBlock("systemctl enable --now clussvc")),
    ),
    notice("warn", "The token works once and is not shown again. Anyone who has it can join the cluster."),
  ]);
}

function addNode([{ name: peer, addresses: example }]) {
  const name = h("input", {
    required: true,
    autocomplete: "off",
    pattern: "\\s*[^,\\s]+\\s*",
    title: "One name, without commas or spaces",
  });
  const addresses = h("input.mono", {
    required: true,
    autocomplete: "off",
  });
  const validity = choice(VALIDITY, "1h");
  const listed = () => addresses.value.split(/[, ]+/).filter(Boolean).join(",");
  const call = () => command("node add", { name: name.value.trim(), "valid-for": validity.value, address: listed() });
  confirm("Add a node", call, {
    intro: "This issues a join token. The cluster changes only when the new machine uses it.",
    inputs: [
      field("Node name", name),
      field("Addresses", addresses, `One for each network, in the same order as on ${peer}: ${example.join(", ")}.`),
      field("The token is valid for", validity),
    ],
    label: "Issue token",
    done: "The join token was issued",
    then: ({ data }) => showJoinCommand(data[0], listed()),
  });
}

export function addNodeButton(state) {
  if (!may("administrator")) return null;
  return button("Add node", () => addNode(state.health.nodes), { icon: "plus", kind: "primary" });
}
