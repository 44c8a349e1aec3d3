// What packages add to the page of a group or a resource, from the data of console/details.py.

import { post } from "../../core/api.js";
import {
  alarm, badge, cardWith, codeBlock, columns, facts, h, nodeLink, patch, stat, table,
} from "../../widgets/index.js";
import { inBackground } from "./details.js";
import { controlOf } from "./next-step.js";
import { actionsCard } from "./package-actions.js";

const REFRESH_GAP_MS = 1_000;

const isWide = ({ figures, headings }) => figures.length > 0 || headings.length > 0;
const valueOf = ({ text, detail, tone }) => [tone ? badge(text, tone) : text, detail && h("div.muted", detail)];

function hint([sentence, line, [step]]) {
  return step?.offer ? h("p", sentence, " ", controlOf(step)) : [h("p", sentence), line && codeBlock(line)];
}

function cardParts({ title, figures, facts: pairs, headings, rows, hints }) {
  const cell = (value, at) => (headings[at] === "Node" && value.text ? nodeLink(value.text) : valueOf(value));
  const body = [
    pairs.length > 0 && facts(pairs.map(([label, value]) => [label, valueOf(value)])),
    headings.length > 0 && table(headings, rows.map((cells) => cells.map(cell))),
    ...hints.map(hint),
  ].filter(Boolean);
  return [
    figures.length > 0 && h("div.stats", figures.map(([label, { text, ...more }]) => stat(label, text, more))),
    body.length > 0 && cardWith({ title, flush: body.length === 1 && headings.length > 0 }, body),
  ];
}

// Returns an element, and the function that updates it for the object's resource types.
export function packageParts(kind, name) {
  const element = h("div");
  let types = [];
  const update = inBackground(async () => {
    const details = await post({ details: [kind, name, types] }).catch(() => null); // The page reports the cause.
    if (!details) return;
    const wide = details.cards.filter(isWide).map(cardParts);
    const narrow = details.cards.filter((card) => !isWide(card)).map(cardParts);
    patch(element, details.problems.map(alarm), wide, columns(actionsCard(details.commands, name), narrow));
  }, REFRESH_GAP_MS);
  const refresh = (present) => {
    types = present;
    update();
  };
  return { element, refresh };
}
