// The Nodes page: all nodes with their problems and measurements.

import { query } from "../../core/api.js";
import { actionBar, cardWith, h, nodeLink, none, pageHeader, patch, table } from "../../widgets/index.js";
import { addNodeButton } from "./add-node.js";
import { chartsCard } from "./charts.js";
import { fenceDeviceName } from "./fencing.js";
import { incidentsCard } from "./incidents.js";
import { nodeActions, nodesOf } from "./node-actions.js";
import { addressList, problemsWhere, stateBadges } from "./parts.js";

const QUORUM_CODES = ["no-quorum", "quorum-unstable"];
const PROMINENT = ["Start", "Drain", "Resume", "Confirm down"];

export function rolesOf(name, { node, coordinator, holds_quorum: isCurrent }) {
  const roles = [isCurrent && name === coordinator && "Coordinator", name === node && "Serves this console"];
  return roles.filter(Boolean).join(" · ");
}

function nodeTable({ cluster, health }, statuses, devices) {
  const hasSites = health.nodes.some((each) => each.site);
  const line = (node) => {
    const { name, state, addresses, groups } = node;
    const fenced = devices?.filter((each) => each.node === name).map((each) => h("div", fenceDeviceName(each)));
    return [
      [nodeLink(name), h("div.muted", rolesOf(name, cluster))],
      ...(hasSites ? [node.site ? h("bdi", node.site) : none()] : []),
      stateBadges({ ...node, stopping: statuses.find((each) => each.name === name)?.stopping }),
      addressList(addresses),
      cluster.holds_quorum && state !== "Unknown" ? groups.toLocaleString("en") : none("Unknown"),
      fenced && (fenced.length ? fenced : none()),
      actionBar(name, nodeActions(node, cluster.node, devices ?? []), PROMINENT),
    ];
  };
  const heads = ["Node", ...(hasSites ? ["Site"] : []), "State", "Addresses", "Groups", "Fence devices", ""];
  return table(heads, nodesOf(health).map(line));
}

export function nodes(state) {
  const [live, charts] = [h("div"), chartsCard()];
  const incidents = incidentsCard(state);
  let [statuses, devices] = [[], null];
  const draw = () =>
    patch(
      live,
      problemsWhere(state.health, (each) => ["node", "link"].includes(each.kind) || QUORUM_CODES.includes(each.code)),
      cardWith({ flush: true }, nodeTable(state, statuses, devices)),
    );
  return {
    content: [pageHeader("Nodes", { actions: addNodeButton(state) }), live, incidents.element, charts.element],
    draw,
    async refresh() {
      incidents.refresh();
      // If the node does not answer, the frame says so, and the last details stay.
      const asked = Promise.all([query("Node", "status"), query("Fence", "status")]);
      [statuses, devices] = await asked.catch(() => [statuses, devices]);
      draw();
    },
    close: charts.close,
  };
}
