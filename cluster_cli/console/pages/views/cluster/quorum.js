// The Quorum and fencing page: the mode, the votes, the failures that are tolerated, and the fence devices.

import { command, may, query } from "../../core/api.js";
import { capitalized, exactly } from "../../core/format.js";
import {
  badge, button, card, cardWith, columns, entry, facts, h, menu, nodeLink, none, notice, pageHeader, patch, show, stat,
  table,
} from "../../widgets/index.js";
import { fencingCard } from "./fencing.js";
import { nodesOf } from "./node-actions.js";
import { analysis, problemsWhere, reasons, stateBadges, unknownCard } from "./parts.js";
import { MODES, changeMode, changeWitness, modeOf } from "./quorum-forms.js";
import { selfFencingCard } from "./self-fencing.js";

const isRelevant = ({ code }) => /quorum|fenc|unreachable|not-a-member/.test(code);

function dynamicVotes(isOn) {
  const label = `Turn ${isOn ? "off" : "on"} dynamic votes`;
  return entry(label, "edit", label, command("config set", { settings: `DynamicVotes=${Number(!isOn)}` }), {
    intro: "With dynamic votes, a node that is down loses its vote, so that nodes can fail one after another.",
    label: "Apply",
  });
}

function fencingTieBreaker({ fencing_tie_breaker: state }) {
  const isOn = Boolean(state);
  const label = `Turn ${isOn ? "off" : "on"} fencing as the tie-breaker`;
  return entry(label, "edit", label, command("config set", { settings: `FencingTieBreaker=${Number(!isOn)}` }), {
    intro: "One of two nodes then continues alone after it has powered the other off. A witness is the better choice.",
    label: "Apply",
  });
}

function header(health, details) {
  const mode = modeOf(health.quorum.type);
  const actions = may("administrator") && [
    button("Change mode", () => changeMode(mode), { icon: "quorum" }),
    mode === "majority" && details && [
      button("Change witness", () => changeWitness(details.witness), { icon: "edit" }),
      menu("the quorum", [dynamicVotes(details.dynamic_votes), fencingTieBreaker(details)]),
    ],
  ];
  return pageHeader("Quorum and fencing", { subtitle: MODES[mode][1], actions });
}

// A disk, a witness or dynamic votes can save quorum with fewer votes, so only a plain majority has a simple margin.
function margin({ held, type, votes, needed }, details) {
  const isPlain = modeOf(type) === "majority" && details && !details.witness && !details.dynamic_votes;
  return held && isPlain && details.fencing_tie_breaker !== "breaks a tie" ? votes - needed : null;
}

function figures({ cluster, health }, details) {
  const { held, type, votes, needed } = health.quorum;
  const [mode, spare] = [modeOf(type), margin(health.quorum, details)];
  const coordinator = held && cluster.coordinator ? nodeLink(cluster.coordinator) : "Unknown";
  return h(
    "div.stats",
    stat("Quorum", held ? "Held" : "Lost", { detail: `As seen by ${cluster.node}`, tone: held ? "good" : "bad" }),
    stat("Mode", MODES[mode][0]),
    stat("Votes", `${votes} held`, {
      detail: `${needed} needed${spare === null ? "" : `, ${spare || "none"} to spare`}`,
      tone: held ? (spare === 0 ? "warn" : "") : "bad",
    }),
    stat(mode === "disk" ? "Disk owner" : "Coordinator", coordinator),
  );
}

function witnessText({ witness, witness_open: isOpen, witness_tie: tie, voters, seen_by: problems = {} }) {
  if (!witness) return none();
  const failing = voters.filter((node) => problems[node]);
  let state = isOpen ? "Breaks a tie" : "Waiting";
  if (failing.length) state = `${failing.join(", ")} cannot use it`;
  if (voters.length % 2) state = "Not needed with an odd number of votes";
  if (tie === "lost") state = "Has decided against this node";
  if (tie === "waiting") state = "This node waits for its answer";
  return [h("span.mono", witness), h("div.muted", state)];
}

function settings(details, { cluster, health }) {
  const { device, reservations, hold_ms: holdMs } = details;
  const isMajority = modeOf(health.quorum.type) === "majority";
  return facts([
    device && ["Disk", h("span.mono", device)],
    device && ["Guarded by", reservations ? "Persistent reservations" : `A lease of ${exactly(holdMs, "ms")}`],
    isMajority && ["Witness", witnessText(details)],
    isMajority && ["Dynamic votes", details.dynamic_votes ? "On" : "Off"],
    details.fencing_tie_breaker && ["Fencing", capitalized(details.fencing_tie_breaker)],
    ["A node is down after", `${exactly(cluster.down_after_ms, "ms")} of silence (timing ${cluster.timing_profile})`],
  ]);
}

function accessOf(problem) {
  if (problem == null) return none("Not checked");
  return problem ? [badge("Failed"), h("div.muted", capitalized(problem))] : badge("Reached", "good");
}

function votesCard(details, state) {
  const storage = details.device ? "Disk" : details.witness && "Witness";
  const hasVotes = modeOf(state.health.quorum.type) !== "disk";
  const isMissing = (node) => node.state === "Down" || node.unreachable;
  const line = ({ name, ...node }) => [
    nodeLink(name),
    stateBadges(node),
    ...(hasVotes ? [details.voters.includes(name) ? ["1", isMissing(node) && none(" (missing)")] : none()] : []),
    ...(storage ? [accessOf(details.seen_by[name])] : []),
  ];
  const heads = ["Node", "State", hasVotes && "Vote", storage].filter(Boolean);
  return cardWith(
    { title: "Votes", flush: true },
    h("div.card-summary", settings(details, state)),
    table(heads, nodesOf(state.health).map(line)),
  );
}

async function toleranceCard({ cluster }) {
  const title = "Tolerated failures";
  if (!cluster.holds_quorum) return unknownCard(title, cluster);
  const hasSites = (await query("Node", "status")).some((each) => each.site);
  const verdict = async (kind) => {
    const { safe, because } = await query("Cluster", "any_may_fail", kind, false);
    const text = safe ? `Any one ${kind} can fail.` : `The failure of a ${kind} is not tolerated.`;
    return notice(safe ? "good" : "warn", h("strong", text), reasons(because));
  };
  return card(title, await Promise.all(["node", "network", ...(hasSites ? ["site"] : [])].map(verdict)));
}

async function fencing({ cluster, health }) {
  const [devices, properties] = await Promise.all([query("Fence", "status"), query("Cluster", "properties")]);
  const isRequired = Boolean(properties.find((each) => each.name === "FencingRequired")?.value);
  return fencingCard(devices, nodesOf(health), cluster.node, isRequired);
}

export function quorum(state) {
  const [top, devices] = [h("div"), h("div")];
  let details = null;
  const draw = () =>
    patch(top, header(state.health, details), figures(state, details), problemsWhere(state.health, isRelevant));
  const tolerance = analysis(state, () => toleranceCard(state));
  const selfFencing = analysis(state, selfFencingCard);
  const votes = analysis(state, async () => {
    details = await query("Cluster", "quorum");
    draw();
    return votesCard(details, state);
  });
  return {
    content: [top, columns(votes.element, tolerance.element), devices, selfFencing.element],
    draw,
    async refresh() {
      votes.refresh();
      tolerance.refresh();
      selfFencing.refresh();
      if (!state.error) await show(devices, () => fencing(state), patch);
    },
  };
}
