// Pieces that the pages of nodes, networks and quorum share.

import { badge, card, h, notice, patch, show } from "../../widgets/index.js";
import { inBackground } from "../groups/details.js";
import { problemsCard } from "../groups/status.js";

const ANALYSIS_GAP_MS = 1_000;
const LINES_OPEN = 5;

export const addressList = (addresses) => addresses.map((each) => h("div.mono", each));

// The card with those of the cluster's problems that pass the test.
export function problemsWhere({ problems, at_ms: nowMs }, test) {
  const found = problems.filter(test);
  return h("div", problemsCard(found, found.length, nowMs));
}

// Returns { element, refresh } for a part of a page that queries other nodes or runs a simulation. It does not delay
// the rest of the page, and keeps its content while this node does not answer.
export function analysis(state, load) {
  const element = h("div", h("p.loading", { "aria-busy": true }, "Loading…"));
  return { element, refresh: inBackground(() => state.error || show(element, load, patch), ANALYSIS_GAP_MS) };
}

// Shows sentences of the service. A command at the end of one is set as code.
export function reasons(lines) {
  const paragraph = (line) => {
    const [, words, command] = line.match(/^(.*?: )(cluster .*[^.])$/s) ?? [null, line];
    return h("p", words, command && h("code", command));
  };
  const rest = lines.slice(LINES_OPEN);
  return h(
    "div.reasons",
    lines.slice(0, LINES_OPEN).map(paragraph),
    rest.length > 0 && h("details", h("summary", `${rest.length} more`), rest.map(paragraph)),
  );
}

// An unreachable node counts as up until it is fenced, but must not look as if it worked.
export function stateBadges({ state, stopping, maintenance, health, unreachable, excluded, avoided }) {
  if (excluded) return h("span.badges", badge("Excluded", "bad"));
  if (unreachable) return h("span.badges", badge("Unreachable"));
  return h(
    "span.badges",
    badge(state),
    stopping && badge("Stopping"),
    avoided && badge("Avoided", "info"),
    maintenance && badge("Maintenance mode", "info"),
    state === "Up" && health === "degraded" && !maintenance && badge("degraded"),
  );
}

// Replaces a card whose content a node cannot know without quorum.
export const unknownCard = (title, { node }) => card(title, notice("idle", `Unknown, because ${node} has no quorum.`));
