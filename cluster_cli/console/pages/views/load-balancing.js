// The Load balancing page: the health of each farm, its hosts and their shares, and the commands that control a host.

import { may, query } from "../core/api.js";
import { capitalized, plural } from "../core/format.js";
import {
  action, badge, button, card, cardWith, empty, groupLink, h, nodeLink, none, notice, pageHeader, patch, show, table,
} from "../widgets/index.js";
import { openTemplate } from "./groups/new.js";
import { nextStep } from "./groups/next-step.js";

const PROBLEMS_OPEN = 2;
// A host in these states has nothing to drain or stop, unless its node is only cut off and it still serves.
const NOT_RUNNING = ["down", "spare"];

const STATE_TONES = {
  default: "good",
  converged: "good",
  failed: "bad",
  down: "bad",
  disconnected: "bad",
  stopped: "idle",
  offline: "idle",
  spare: "idle",
  unknown: "idle",
};

// `from` lists the desired states in which a host accepts the command.
const COMMANDS = [
  {
    label: "Start",
    command: "start",
    icon: "play",
    from: ["stopped", "draining"],
    intro: "The host takes its share of new clients. Open connections stay on their hosts.",
  },
  {
    label: "Resume",
    command: "resume",
    icon: "play",
    from: ["suspended"],
    intro: "The host accepts commands again. It stays stopped until you start it.",
  },
  {
    label: "Drain",
    command: "drainstop",
    icon: "pause",
    from: ["started"],
    needsRunning: true,
    intro: "The host accepts no new clients, and stops when its open connections have ended.",
    done: "is draining",
  },
  {
    label: "Stop",
    command: "stop",
    icon: "stop",
    from: ["started", "draining"],
    needsRunning: true,
    intro: "The host stops at once, and its open connections are lost. Drain it to let them finish.",
    danger: true,
  },
];

// A node's name may look like a host number.
const hostName = ({ id, node }) => (/^[\d.]+$/.test(node) ? String(id) : node);

function hostActions(farm, host) {
  const drained = host.desired === "draining" && host.state === "stopped";
  const mayRun = host.serving || !NOT_RUNNING.includes(host.state);
  const applies = ({ from, needsRunning }) => from.includes(drained ? "stopped" : host.desired) && (mayRun || !needsRunning);
  const offered = COMMANDS.filter(applies);
  const subject = `${host.node} of ${farm.name}`;
  return offered.map(({ label, command, icon, intro, danger, done }) =>
    action(label, { nlb: command, values: { farm: farm.name, host: hostName(host) } }, {
      icon, intro, danger, label, subject, done: done && `${subject} ${done}`,
    }),
  );
}

function hostState({ state }) {
  const word = state === "default" ? "Converged" : capitalized(state);
  return h("span.badges", badge(word, STATE_TONES[state] ?? "warn"), state === "default" && none("default host"));
}

// Shortens "All 80-80 TCP" to "80 TCP". A rule for one address keeps it.
const ruleName = ({ title }) =>
  title.replace(/^All /, "").replace(/(^| )(\d+)-\2 /, "$1$2 ").replace(/ Both$/, " TCP and UDP");

function share(farm, rule) {
  const percent = Math.round((100 * (rule.buckets ?? 0)) / farm.buckets);
  const title = farm.rules.length > 1 && h("span.muted", ruleName(rule));
  const unknown = rule.buckets === null && (rule.serving || farm.health === "unknown");
  if (unknown) return h("div.share", none("Unknown"), title);
  const bar = h("progress", { max: 100, value: percent, "aria-hidden": true });
  const failing = rule.probe && rule.probe !== "ok";
  return h("div.share", bar, h("span.share-figure", `${percent} %`), title, failing && badge("Probe fails", "bad"));
}

function hostRow(farm, host) {
  const known = farm.health !== "unknown" || host.state !== "unknown";
  return [
    nodeLink(host.node),
    hostState(host),
    known ? (host.serving ? "Yes" : "No") : none("Unknown"),
    host.rules.map((each) => share(farm, each)),
    host.connections?.toLocaleString("en"),
    farm.controls.includes(host.node) && hostActions(farm, host),
  ];
}

// The headline already says that nobody is served, so that problem adds only its next step.
function problem({ headline }, row) {
  const { health, cause } = row;
  const tone = { failed: "bad", unknown: "idle" }[health] ?? "warn";
  return notice(tone, h("p", cause === headline ? "New clients get no answer." : cause), nextStep(row));
}

function problems(farm) {
  const all = farm.problems.map((each) => problem(farm, each));
  const rest = all.slice(PROBLEMS_OPEN);
  return [all.slice(0, PROBLEMS_OPEN), rest.length > 0 && h("details", h("summary", `${rest.length} more`), rest)];
}

function farmCard(farm) {
  const rules = farm.rules.map(ruleName);
  const heads = ["Host", "State", "New clients", "Share", "Connections", ""];
  const health = badge(farm.health === "offline" ? "Offline" : farm.health);
  const made = cardWith(
    { title: h("span.badges", h("bdi", farm.name), health), flush: true },
    h(
      "div.farm-summary",
      h("strong", farm.headline),
      h(
        "p.muted",
        ["Address ", h("span.mono", farm.cluster_ip), ", group ", groupLink(farm.group), ", "],
        rules.length === 1 ? `port rule ${rules[0]}` : plural(rules.length, "port rule"),
      ),
      farm.tolerance && h("p.muted", farm.tolerance),
      problems(farm),
    ),
    table(heads, farm.hosts.map((each) => hostRow(farm, each)), { empty: "It has no hosts." }),
  );
  made.dataset.key = farm.name;
  return made;
}

async function farmCards() {
  const farms = await query("Nlb", "health");
  if (farms.length) return farms.map(farmCard);
  return card("", empty("There is no farm."));
}

export function loadBalancing() {
  const body = h("div");
  const subtitle = "The hosts of a farm share one address. Each accepts its share of the clients.";
  const create = may("administrator") && button("New farm", () => openTemplate("farm"), { icon: "plus", kind: "primary" });
  const header = pageHeader("Load balancing", { subtitle, actions: [create] });
  return { content: [header, body], refresh: () => show(body, farmCards, patch) };
}
