// The page of one node: its state, problems, groups, interfaces and measurements, and whether it can be shut down.

import { query } from "../../core/api.js";
import { capitalized, plural } from "../../core/format.js";
import { textOf } from "../../core/values.js";
import { editProperties } from "../../forms/properties.js";
import {
  actionBar, alarm, badge, card, cardWith, columns, facts, groupLink, h, joined, link, none, notice, pageHeader, patch,
  show, stat, table,
} from "../../widgets/index.js";
import { editableCard } from "../groups/details.js";
import { addressesOf, replicationOf, stateBadge } from "../groups/status.js";
import { chartsCard } from "./charts.js";
import { fenceDeviceName } from "./fencing.js";
import { incidentsCard } from "./incidents.js";
import { isLinkOf } from "./links.js";
import { nodeActions, nodesOf } from "./node-actions.js";
import { attributesCard } from "./node-attributes.js";
import { rolesOf } from "./nodes.js";
import { addressList, analysis, problemsWhere, reasons, stateBadges, unknownCard } from "./parts.js";

const GROUPS_MAX = 200;
const PARENT = ["Nodes", "#nodes"];
const PROMINENT = ["Start", "Drain", "Pause", "Resume", "Stop", "Confirm down", "Replace", "Evict"];

async function loadDetails(name) {
  const [[status], interfaces, devices, common, own, attributes] = await Promise.all([
    query("Node", "status", name),
    query("NetInterface", "status", name),
    query("Fence", "status"),
    query("Node", "properties", name),
    query("Node", "private", name),
    query("Node", "attributes", name),
  ]);
  const properties = [...common.filter((each) => !each.read_only), ...own];
  return { status, interfaces, devices, attributes, properties };
}

function figures(node, { status, devices }, isCurrent) {
  const fenced = devices.filter((each) => each.node === node.name);
  return h(
    "div.stats",
    stat("Address", h("bdi", node.addresses[0]), { detail: node.addresses.slice(1).join(", ") }),
    stat("Groups", isCurrent ? node.groups.toLocaleString("en") : "Unknown", {
      detail: status.drained > 0 && `${status.drained} drained`,
    }),
    stat("Quorum vote", status.voter ? "Yes" : "No", { detail: status.weight === 0 && "Non-voting", href: "#quorum" }),
    stat("Fencing", fenced.length ? plural(fenced.length, "device") : "No device", {
      detail: fenced.length > 0 && joined(fenced.map(fenceDeviceName)),
      href: "#quorum",
    }),
  );
}

function groupRow(name, group) {
  const here = group.instances.find((each) => each.node === name) ?? (group.node === name && group);
  const detail = here && (here.role ? replicationOf(here) : addressesOf(group));
  return here && [groupLink(group.name), stateBadge(here.observed, here.health), detail];
}

function groupsCard(heads, rows) {
  const shown = table(heads, rows.slice(0, GROUPS_MAX), { empty: "No group is on this node." });
  const footer = rows.length > GROUPS_MAX && h("p.card-footer", `${GROUPS_MAX} of ${plural(rows.length, "group")}.`);
  return cardWith({ title: "Groups", flush: true }, h("div.scrolled", shown), footer);
}

// The live state has only the first groups of a large cluster. The node's groups are then queried separately.
async function loadGroups(name, { cluster, health }) {
  if (!cluster.holds_quorum) return unknownCard("Groups", cluster);
  if (health.group_count === health.groups.length) {
    const rows = health.groups.map((each) => groupRow(name, each)).filter(Boolean);
    return groupsCard(["Group", "State", "Address or role"], rows);
  }
  const owned = await query("Group", "status", null, name);
  return groupsCard(["Group", "State"], owned.map((each) => [groupLink(each.name), badge(each.state)]));
}

function interfacesCard(interfaces, isCurrent) {
  const line = ({ network, address, adapter, state, because }) => [
    link("networks", "", network),
    isCurrent ? [badge(state), because && h("div.muted", capitalized(because))] : badge("Unknown"),
    [addressList([address]), none(adapter)],
  ];
  return cardWith({ title: "Interfaces", flush: true }, table(["Network", "State", "Address"], interfaces.map(line)));
}

function capacityCard({ capacity }) {
  const amount = (value) => (value === null ? none("Unlimited") : value.toLocaleString("en"));
  const rows = capacity.map(({ name, limit, used, free }) => [name, ...[limit, used, free].map(amount)]);
  return rows.length > 0 && cardWith({ title: "Capacity", flush: true }, table(["Name", "Limit", "Used", "Free"], rows));
}

function propertiesCard(name, { status, properties }) {
  const set = properties.filter((each) => textOf(each.value) !== "");
  const pairs = [
    ["Node ID", status.id],
    ["Cluster port", status.port],
    ["Administration port", status.admin_port],
    ...set.map((each) => [h("bdi", each.name), h("span.lines", textOf(each.value))]),
  ];
  return editableCard("Properties", () => editProperties("node", name), facts(pairs));
}

async function shutdownCard(name, { cluster, health }) {
  const title = "Safe to shut down?";
  if (!cluster.holds_quorum) return unknownCard(title, cluster);
  if (health.nodes.find((each) => each.name === name)?.state === "Down") {
    const { parts } = await query("Insight", "explain", name, "outage", 0, "", "node");
    return card("Why it is down", reasons(parts.flatMap(([, lines]) => lines)));
  }
  const { safe, sentences: [verdict, ...rest] } = await query("Insight", "shutdown_check", name);
  return card(title, notice(safe ? "good" : "bad", h("strong", safe ? "Yes. " : "No. "), verdict), reasons(rest));
}

function topParts(node, details, { cluster, health }) {
  const { name } = node;
  const actions = actionBar(name, nodeActions(node, cluster.node, details.devices), PROMINENT);
  const badges = stateBadges({ ...node, stopping: details.status.stopping });
  return [
    pageHeader(name, { parent: PARENT, subtitle: rolesOf(name, cluster), badges, actions }),
    figures(node, details, cluster.holds_quorum),
    problemsWhere(health, (each) => each.node === name || isLinkOf(each, name)),
    capacityCard(node),
  ];
}

export function node(state, wanted) {
  const top = h("div", pageHeader(wanted, { parent: PARENT }), h("p.loading", { "aria-busy": true }, "Loading…"));
  const [groups, settings, charts] = [h("div"), h("div"), chartsCard(wanted)];
  let details = null;
  const shutdown = analysis(state, () => shutdownCard(details.status.name, state));
  const incidents = incidentsCard(state, wanted);
  const rest = h("div", { hidden: true }, columns(shutdown.element, groups), incidents.element, charts.element, settings);

  function draw() {
    const found = details && nodesOf(state.health).find((each) => each.name === details.status.name);
    if (!found) return;
    patch(top, topParts(found, details, state));
    const interfaces = interfacesCard(details.interfaces, state.cluster.holds_quorum);
    const attributes = attributesCard(found.name, details.attributes);
    patch(settings, columns(interfaces, propertiesCard(found.name, details)), attributes);
    rest.hidden = false;
  }

  async function refresh() {
    try {
      details = await loadDetails(wanted);
    } catch (error) {
      if (state.error && details) return; // The frame says that this is the last known state.
      [details, rest.hidden] = [null, true];
      return patch(top, pageHeader(wanted, { parent: PARENT }), alarm(error.message));
    }
    draw();
    shutdown.refresh();
    incidents.refresh();
    await show(groups, () => loadGroups(details.status.name, state), patch);
  }

  return { content: [top, rest], draw, refresh, close: charts.close };
}
