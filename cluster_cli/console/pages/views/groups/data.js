// Where the data of a group are, and what a crash of its node would lose.

import { capitalized } from "../../core/format.js";
import { badge, cardWith, groupLink, h, joined, nodeLink, none, table } from "../../widgets/index.js";

const TONES = { nothing: "good", unknown: "idle", "no-other-copy": "warn", everything: "bad" };

const label = (code) => capitalized(code.replaceAll("-", " "));

export function dataCard({ name, data = [] }) {
  const line = ({ kind, group, place, nodes, loss, effect }) => [
    [h("bdi", place), h("div.muted", label(kind), group !== name && [" of ", groupLink(group)])],
    nodes.length ? joined(nodes.map(nodeLink)) : none("Unknown"),
    [badge(label(loss), TONES[loss] ?? "info"), h("div.muted", h("bdi", `${capitalized(effect)}.`))],
  ];
  const heads = ["Location", "Nodes", "Loss in a crash"];
  return data.length > 0 && cardWith({ title: "Data", flush: true }, table(heads, data.map(line)));
}
