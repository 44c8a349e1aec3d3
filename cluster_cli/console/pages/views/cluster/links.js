// The matrix of the links between nodes, with a cell for each direction.

import { badge, cardWith, h, nodeLink, table } from "../../widgets/index.js";

const NODES_MAX = 16;
const CHANNELS = { heartbeats: "UDP", connection: "TCP" };

export const isLinkOf = ({ kind, object }, name) => kind === "link" && object.split(" - ").includes(name);

// The health report lists only the directions that are not known to work.
function linkCell(link) {
  if (!link) return badge("Works", "good");
  if (link.heartbeats === link.connection) return badge(link.heartbeats === "failed" ? "Failed" : "Unknown");
  const channel = ([key, name]) =>
    link[key] !== "ok" && badge(`${name} ${link[key]}`, link[key] === "failed" ? "warn" : "idle");
  return h("span.badges", Object.entries(CHANNELS).map(channel));
}

// In a large cluster, the nodes with the most failed links are shown.
function shownNames(nodes, links) {
  const failures = new Map(nodes.map(({ name }) => [name, 0]));
  for (const { from, to, heartbeats, connection } of links) {
    if (![heartbeats, connection].includes("failed")) continue;
    for (const name of [from, to]) failures.set(name, failures.get(name) + 1);
  }
  const worst = [...failures.keys()].sort((one, other) => failures.get(other) - failures.get(one)).slice(0, NODES_MAX);
  return [...failures.keys()].filter((name) => worst.includes(name));
}

export function linksCard({ nodes, links, answered_by: local }) {
  if (!links || nodes.length < 2) return null;
  const names = shownNames(nodes, links);
  const byDirection = new Map(links.map((link) => [`${link.from}\n${link.to}`, link]));
  const cell = (from, to) => to !== from && linkCell(byDirection.get(`${from}\n${to}`));
  const row = (from) => [nodeLink(from), ...names.map((to) => cell(from, to))];
  return cardWith(
    { title: "Links between nodes", flush: true },
    table(["From", ...names.map((name) => `To ${name}`)], names.map(row)),
    h(
      "p.card-footer",
      `As ${local} sees them. UDP carries heartbeats, and TCP the Raft log. A one-way cut breaks TCP both ways.`,
      names.length < nodes.length && ` ${names.length} of ${nodes.length} nodes are shown, by their failed links.`,
    ),
  );
}
