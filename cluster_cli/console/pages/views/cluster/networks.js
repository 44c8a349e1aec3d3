// The Networks page: each network with its role and interfaces, and what its failure would do.

import { command, commandOn, may, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { shown } from "../../core/values.js";
import { openEditor } from "../../forms/editor.js";
import { editPrivateProperties, editProperties, loadSettingSpecs } from "../../forms/properties.js";
import { selection } from "../../forms/selection.js";
import {
  actionBar, badge, button, card, cardWith, confirm, facts, field, h, joined, nodeLink, none, pageHeader, patch, show,
  table,
} from "../../widgets/index.js";
import { linksCard } from "./links.js";
import { analysis, problemsWhere, reasons, unknownCard } from "./parts.js";

const ROLES = ["Not used", "Internal only (heartbeats and Raft log)", "Clients only", "Internal and clients"];
function rename(name) {
  const input = h("input", { value: name, required: true });
  const call = () => commandOn("network", name, "rename", { new_name: input.value.trim() });
  confirm(`Rename ${name}`, call, { inputs: field("New name", input), label: "Rename" });
}

function editPriorities() {
  const ask = ["Network", "priorities"];
  const help = "The first network that works carries the Raft log. Heartbeats use all of them.";
  return openEditor("Priority of the internal networks", async () => {
    const stored = await query(...ask);
    const { element, selected } = selection("Networks", stored, stored, { ordered: true, help });
    for (const input of element.querySelectorAll("input")) input.disabled = true; // The role decides which are listed.
    return {
      content: [element],
      commands: () =>
        String(selected()) === String(stored) ? [] : [command("network set-priority", { network: selected() })],
      unchanged: () => [shown("cluster", "", "NetworkPriorities", stored)],
    };
  });
}

function networkActions(name) {
  if (!may("administrator")) return [];
  const loadSpecs = () => loadSettingSpecs("network");
  const editTargets = () => editPrivateProperties("network", name, loadSpecs, { title: "Ping targets" });
  return [
    { label: "Edit", icon: "edit", run: () => editProperties("network", name) },
    { label: "Ping targets", icon: "network", run: editTargets },
    { label: "Rename", icon: "edit", run: () => rename(name) },
  ];
}

function interfaceRow({ node, state, address, adapter, because, does_not_hear: unheard }, isCurrent) {
  const remark = capitalized(because) || (unheard.length > 0 && `Cannot reach ${unheard.join(", ")}`);
  return [
    nodeLink(node),
    isCurrent ? [badge(state), remark && h("div.muted", remark)] : badge("Unknown"),
    h("span.mono", address),
    adapter || none("Not reported"),
  ];
}

function networkCard(network, { interfaces, priorities, properties }, isCurrent) {
  const { name, address, mask, subnets = [], role, ping_targets: targets } = network;
  const rank = priorities.indexOf(name) + 1;
  const description = properties.find((each) => each.object === name && each.name === "Description")?.value;
  const rows = interfaces.filter((each) => each.network === name).map((each) => interfaceRow(each, isCurrent));
  const title = h("span.titled", h("bdi", name), badge(isCurrent ? network.state : "Unknown"));
  const summary = facts([
    ["Role", ROLES[role]],
    subnets.length > 1
      ? ["Subnets", h("span.mono", subnets.join(", "))]
      : ["Subnet", address ? [h("span.mono", address), none(` mask ${mask}`)] : none("Not reported")],
    rank > 0 && priorities.length > 1 && ["Priority", `${rank} of ${priorities.length}`],
    ["Ping targets", targets.length ? joined(targets.map((each) => h("span.mono", each))) : none()],
    description && ["Description", h("bdi", description)],
  ]);
  const made = cardWith(
    { title, actions: actionBar(name, networkActions(name), ["Edit"]), flush: true },
    h("div.card-summary", summary),
    table(["Node", "Interface state", "Address", "Adapter"], rows),
  );
  made.dataset.key = network.id;
  return made;
}

async function load({ cluster, health }) {
  const methods = ["status", "interfaces", "priorities", "properties"];
  const [all, interfaces, priorities, properties] = await Promise.all(methods.map((each) => query("Network", each)));
  const reorder = may("administrator") && priorities.length > 1 && button("Change priority", editPriorities);
  return [
    pageHeader("Networks", { subtitle: "Each address of a node belongs to one network.", actions: reorder }),
    problemsWhere(health, (each) => ["network", "link"].includes(each.kind)),
    linksCard(health),
    all.map((each) => networkCard(each, { interfaces, priorities, properties }, cluster.holds_quorum)),
  ];
}

async function failureCard({ cluster }) {
  const title = "If a network fails";
  if (!cluster.holds_quorum) return unknownCard(title, cluster);
  const explain = async ({ name }) => {
    const { parts } = await query("Insight", "explain", name, "", 0, "", "network");
    const [verdict, ...rest] = parts.flatMap(([, lines]) => lines);
    return h("div.verdict", h("strong", verdict), reasons(rest));
  };
  const used = (await query("Network", "status")).filter((each) => each.role);
  return card(title, await Promise.all(used.map(explain)));
}

export function networks(state) {
  const live = h("div");
  const tolerance = analysis(state, () => failureCard(state));
  return {
    content: [live, tolerance.element],
    async refresh() {
      tolerance.refresh();
      if (!state.error || !live.firstChild) await show(live, () => load(state), patch);
    },
  };
}
