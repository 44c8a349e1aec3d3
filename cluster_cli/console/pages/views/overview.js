// The Overview page: a headline, the key figures, the problems, and where each group runs.

import { plural } from "../core/format.js";
import { TONE_ICONS, h, icon, patch, stat, toneOf } from "../widgets/index.js";
import { chartsCard } from "./cluster/charts.js";
import { runningCard } from "./cluster/operations.js";
import { groupList, newGroupButton } from "./groups/list.js";
import { problemsCard } from "./groups/status.js";

function headline({ health, error }) {
  const tone = error ? "idle" : toneOf(health.health);
  return h(
    `div.headline.${tone}`,
    h("span.headline-icon", icon(TONE_ICONS[tone])),
    h("h1", error && "Last known: ", health.headline),
    newGroupButton(),
  );
}

function groupFigure({ counts }) {
  const total = Object.values(counts).reduce((sum, each) => sum + each);
  const troubled = ["failed", "degraded", "unknown"].filter((each) => counts[each]);
  return stat("Groups", total.toLocaleString("en"), {
    detail: troubled.map((each) => `${counts[each]} ${each}`).join(", ") || (total ? "No problems" : "None yet"),
    tone: counts.failed ? "bad" : counts.degraded ? "warn" : "",
    href: "#groups",
  });
}

function nodeFigure({ nodes, quorum }) {
  if (!quorum.held) return stat("Nodes", "Unknown", { detail: `${nodes.length} configured`, href: "#nodes" });
  const others = nodes.filter((each) => each.state !== "Up");
  const named = others.map((each) => `${each.name} ${each.state.toLowerCase()}`).join(", ");
  const paused = others.filter((each) => each.state === "Paused").length;
  const notUp = others.length - paused;
  const counted = [paused && `${paused} paused`, notUp && `${notUp} not up`].filter(Boolean).join(", ");
  return stat("Nodes", `${nodes.length - notUp} of ${nodes.length} up`, {
    detail: others.length > 3 ? counted : named || "All accept groups",
    tone: others.length ? "warn" : "",
    href: "#nodes",
  });
}

function figures(health) {
  const { held, votes, needed, tolerates_node_failure: tolerant } = health.quorum;
  return h(
    "div.stats",
    groupFigure(health),
    nodeFigure(health),
    stat("Quorum", held ? "Held" : "Lost", {
      detail: `${plural(votes, "vote")}, ${needed} needed`,
      tone: held ? "" : "bad",
      href: "#quorum",
    }),
    stat("Tolerates a node failure", tolerant ? "Yes" : "No", {
      detail: tolerant ? "N+1 redundancy" : "Validation shows why",
      tone: tolerant ? "" : "warn",
      href: "#validation",
    }),
  );
}

export function overview(state) {
  const [top, list] = [h("div"), groupList(state, "Placement", { asMatrix: true })];
  const charts = chartsCard();
  return {
    content: [top, list.element, charts.element],
    draw() {
      const { health } = state;
      const problems = problemsCard(health.problems, health.problem_count, health.at_ms);
      patch(top, headline(state), figures(health), runningCard(health), problems);
      list.draw();
    },
    close() {
      list.close();
      charts.close();
    },
  };
}
