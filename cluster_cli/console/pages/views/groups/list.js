// The list of groups, as a table or as the placement matrix, with its search field.

import { command } from "../../core/api.js";
import { plural } from "../../core/format.js";
import { mayRun } from "../../core/roles.js";
import {
  action, actionBar, badge, button, cardWith, empty, groupLink, h, hrefOf, icon, nodeLink, none, pageHeader, patch,
  table,
} from "../../widgets/index.js";
import { groupActions } from "./actions.js";
import { deployButton } from "./deploy.js";
import {
  addressesOf, byNode, descriptionOf, marks, nodesOf, replicationOf, stateBadge, stateBadges,
} from "./status.js";

const MATRIX_NODES_MAX = 6;
const WIDE = matchMedia("(min-width: 1000px)");
const STANDBY = { ready: "ready", "not allowed": "not allowed", "-": "–" };

const openNewGroup = () => (location.hash = hrefOf("new"));

export function newGroupButton() {
  return mayRun("group create") && button("New group", openNewGroup, { icon: "plus", kind: "primary" });
}

function rowActions(group, nodes) {
  const needsStart = group.desired !== "Online" || group.observed === "Failed";
  const usual = group.restart_pending ? "Restart" : "Move";
  return actionBar(group.name, groupActions(group, nodes), [needsStart ? "Start" : usual]);
}

function replicas({ instances }) {
  const replicated = byNode(instances).filter((each) => each.role);
  return replicated.map((each) => h("div.muted", `${each.node}: ${replicationOf(each)}`));
}

function plainTable({ groups, nodes }) {
  const line = (group) => [
    [groupLink(group.name), descriptionOf(group)],
    stateBadges(group),
    [nodesOf(group), replicas(group)],
    addressesOf(group),
    rowActions(group, nodes),
  ];
  return table(["Group", "State", "Node", "Address", ""], groups.map(line));
}

function matrixCell(group, node, place) {
  if (Object.hasOwn(STANDBY, place)) return none(STANDBY[place]);
  if (place === "not ready") return badge(place);
  const instance = group.instances.find((each) => each.node === node.name);
  return [stateBadge(place, (instance ?? group).health), instance?.role && h("div.muted", replicationOf(instance))];
}

function matrix({ groups, nodes }) {
  const head = (node) => h("span.badges", nodeLink(node.name), badge(node.state));
  const line = (group) => [
    [
      groupLink(group.name),
      h("div.muted", addressesOf(group)),
      isPlaced(group) ? h("span.badges", marks(group)) : stateBadges(group),
    ],
    ...nodes.map((node, at) => matrixCell(group, node, group.places[at])),
    rowActions(group, nodes),
  ];
  return table(["Group", ...nodes.map(head), ""], groups.map(line));
}

const isPlaced = ({ places }) => places.some((each) => each !== "not ready" && !Object.hasOwn(STANDBY, each));

function listing(state, asMatrix) {
  const { health, matching } = state;
  if (!health.groups.length) {
    if (matching) return empty(`No group's name contains "${matching}".`);
    const first = mayRun("group create") && button("Create the first group", openNewGroup, { icon: "plus" });
    return empty("There are no groups yet. A group holds the resources of one service, which move together.", first);
  }
  const shown = `Showing ${health.groups.length} of ${plural(health.group_count, "group")}`;
  return [
    asMatrix && WIDE.matches && health.nodes.length <= MATRIX_NODES_MAX ? matrix(health) : plainTable(health),
    health.group_count > health.groups.length && h("p.card-footer", `${shown}, problems first. Search for others.`),
  ];
}

// Returns the card with the list, as a part of a view: { element, draw, close }.
export function groupList(state, title, { asMatrix = false } = {}) {
  const body = h("div");
  const search = (text) => {
    state.matching = text;
    state.reload();
  };
  const draw = () => patch(body, listing(state, asMatrix));
  const input = h("input", { type: "search", "aria-label": "Find a group", placeholder: "Find a group" });
  input.oninput = () => search(input.value);
  WIDE.addEventListener("change", draw);
  return {
    element: cardWith({ title, actions: h("div.search", icon("search"), input), flush: true }, body),
    draw,
    close() {
      WIDE.removeEventListener("change", draw);
      if (state.matching) search("");
    },
  };
}

export function groups(state) {
  const { element, draw, close } = groupList(state, "All groups");
  const subtitle = "A group holds the resources of one service. They start, stop and fail over together.";
  const intro = "Moves running groups to better nodes. Each move interrupts the group and its firm dependents.";
  const rebalance = action("Rebalance", command("rebalance"), { icon: "move", intro, label: "Move" });
  const actions = [rebalance, deployButton(), newGroupButton()];
  return { content: [pageHeader("Groups", { subtitle, actions }), element], draw, close };
}
