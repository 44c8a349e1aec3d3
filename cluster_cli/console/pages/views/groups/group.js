// The page of one group: its state, deployments, logs, availability and settings, each in a tab.

import { command, post, query } from "../../core/api.js";
import { ago } from "../../core/format.js";
import { mayRun } from "../../core/roles.js";
import { addResource } from "../../forms/new-resource.js";
import { editProperties, loadCommon } from "../../forms/properties.js";
import { editPreferredOwners } from "../../forms/relations.js";
import {
  Tabs, action, actionBar, alarm, badge, button, card, cardWith, columns, fill, findings, groupLink, h, joined, moment,
  nodeLink, none, notice, pageHeader, patch, resourceLink, sentences, show, stat, table, toneOf,
} from "../../widgets/index.js";
import { runningCard } from "../cluster/operations.js";
import { groupActions, instanceActions, resourceActions } from "./actions.js";
import { dataCard } from "./data.js";
import { addDatabaseEntry, connectCard } from "./databases.js";
import { dependenciesCard } from "./dependencies.js";
import { deployButton } from "./deploy.js";
import { editableCard, inBackground, propertyFacts, showMissing } from "./details.js";
import { stepsOf } from "./next-step.js";
import { outageCard } from "./outage.js";
import { OutputCard } from "./output.js";
import { packageParts } from "./packages.js";
import { loadRevisions, revisionOn, revisionsCard } from "./revisions.js";
import {
  addressesOf, byNode, descriptionOf, nodesOf, problemsCard, replicationOf, stateBadge, stateBadges,
} from "./status.js";
import { tasksAmong, tasksCard } from "./tasks.js";

const MAIN_POLICIES = ["Priority", "AutoFailbackType", "FailoverThreshold", "FailoverPeriod"];
const EXPLANATION_GAP_MS = 1_000;
const VALIDATION_GAP_MS = 3_000;

function figures(group, revisions, nowMs) {
  const current = revisions.find((revision) => revision.current);
  const since = group.since_ms > 0 && `Changed ${ago(group.since_ms, nowMs)}`;
  const tone = ["failed", "degraded"].includes(group.health) ? toneOf(group.health) : "";
  const placement = group.observed === "Unknown" ? "Last known" : group.parallel && "Parallel group";
  return h(
    "div.stats",
    stat("Observed state", group.observed, { detail: since, tone }),
    stat("Desired state", group.desired),
    stat(group.parallel ? "Nodes" : "Node", nodesOf(group), { detail: placement }),
    stat("Address", group.addresses.length || group.pending_addresses?.length ? addressesOf(group) : "None"),
    current && stat("Revision", current.revision, { detail: current.operation > 0 && ago(current.at_ms, nowMs) }),
  );
}

function resourcesCard(group) {
  const inMaintenance = ({ name }) =>
    group.problems.some((each) => each.code === "maintenance-mode" && each.kind === "resource" && each.object === name);
  const line = (each) => {
    const resource = { ...each, maintenance: inMaintenance(each) };
    return [
      [resourceLink(each.name), h("div.muted", each.type_name), descriptionOf(each)],
      stateBadges(resource),
      joined([
        ...each.depends_on.map((name) => h("bdi", name)),
        ...Object.keys(each.implied_dependencies ?? {}).map((name) => h("span", h("bdi", name), " (by path)")),
      ]),
      actionBar(each.name, resourceActions(resource, group.name), ["Edit", each.restart_pending && "Restart"]),
    ];
  };
  const actions = mayRun("resource create") && button("Add resource", () => addResource(group.name), { icon: "plus" });
  return cardWith(
    { title: "Resources", actions, flush: true },
    table(["Resource", "State", "Depends on", ""], group.resources.map(line), { empty: "This group is empty." }),
  );
}

function placeOf({ node, down_node: down }) {
  if (node) return nodeLink(node);
  return down ? [nodeLink(down), " ", badge("Node down", "bad")] : none("No node");
}

function instancesCard({ name, instances }, title, revisions = []) {
  const replicated = instances.some((each) => each.role);
  const line = (each) => [
    placeOf(each),
    stateBadge(each.observed, each.health),
    ...(revisions.length ? [revisionOn(each.node, revisions)] : []),
    ...(replicated ? [replicationOf(each)] : []),
    actionBar(`${name} on ${each.node}`, instanceActions(name, each), []),
  ];
  const heads = ["Node", "State", ...(revisions.length ? ["Revision"] : []), ...(replicated ? ["Replication"] : []), ""];
  return instances.length > 0 && cardWith({ title, flush: true }, table(heads, byNode(instances).map(line)));
}

function drawingCard({ drawing, resources }) {
  if (!resources.some((each) => each.depends_on.length || each.implied_dependencies)) return null;
  return card("Dependencies", new DOMParser().parseFromString(drawing, "image/svg+xml").documentElement);
}

function header(group, health) {
  const entries = [addDatabaseEntry(group), ...groupActions(group, health.nodes)];
  const bar = actionBar(group.name, entries, ["Start", "Stop", "Restart", "Move"]);
  const actions = [deployButton(group.name), bar];
  const subtitle = group.description && h("bdi", group.description);
  return pageHeader(group.name, { parent: ["Groups", "#groups"], subtitle, badges: stateBadges(group), actions });
}

function members(group, replicas, revisions) {
  return [
    resourcesCard(group),
    dataCard(group),
    instancesCard(group, "Instances", revisions),
    replicas && instancesCard(replicas, ["Replicas (", groupLink(replicas.name), ")"]),
  ];
}

async function configuration(name) {
  const [owners, policies] = await Promise.all([query("Group", "owners", name), loadCommon("group", name)]);
  const list = owners.length ? h("ol.owners", owners.map((each) => h("li", nodeLink(each)))) : none("No preference.");
  return columns(
    editableCard("Preferred owners", () => editPreferredOwners(name), list),
    editableCard("Policies", () => editProperties("group", name), propertyFacts(policies, MAIN_POLICIES)),
  );
}

// Replaces the command at the end of the description of a change with a button.
function withUndo(line, undo) {
  if (undo?.command !== "config undo" || !mayRun("config undo")) return line;
  const [change, { event }] = [undo.intro, undo.values];
  const options = { subject: `event ${event}`, title: "Undo one change" };
  return h("span.with-action", h("span", change), action("Undo", command("config undo", { event }), options));
}

async function explanations(name) {
  const [placement, outage] = await Promise.all([
    query("Group", "explain", name),
    query("Insight", "explain", name, "outage", 0, "", "group"),
  ]);
  const parts = [
    ["", [placement.owner, placement.because, placement.next].filter(Boolean)],
    ["Other nodes", placement.candidates.map((each) => each.words)],
    ["Policies in effect", placement.policies],
  ];
  const lastOutage = sentences(outage, (line) => withUndo(line, outage.actions?.[line]));
  return [
    outageCard(placement.outage),
    columns(card("Placement", sentences({ parts })), card("Last outage", lastOutage)),
  ];
}

// Validation queries every node, so it runs only on request, and once for a group that is offline, such as a new one.
// While it has findings, it is repeated after changes, which may have fixed them. A result without findings is marked as
// outdated instead.
function validationCard(name, state) {
  const [warning, result] = [h("div"), h("div", none("Checks whether each node can run this group."))];
  // Some problems, such as replication lag, appear without a new entry in the Raft log.
  const situation = () => JSON.stringify([state.cluster.index, state.health.problems.map((each) => each.code)]);
  let last = null;
  const load = async () => {
    const before = situation();
    const found = await query("Insight", "validate", [name]);
    last = { situation: before, passed: found.every((each) => toneOf(each.level) === "good") };
    const remedyOf = (finding) => stepsOf(finding, finding.remedy);
    return [findings(found, remedyOf), h("p.muted", "Validated at ", moment(Date.now()))];
  };
  const validate = () => {
    last = null;
    fill(warning);
    result.replaceChildren();
    show(result, load);
  };
  const isOutdated = () => last !== null && last.situation !== situation();
  const repeat = inBackground(() => isOutdated() && !last.passed && show(result, load), VALIDATION_GAP_MS);
  const refresh = () => {
    const text = "This result is out of date, because the cluster has changed since. Validate again.";
    fill(warning, isOutdated() && last.passed && notice("idle", text));
    repeat();
  };
  const actions = button("Validate on all nodes", validate, { icon: "validation" });
  return { element: cardWith({ title: "Validation", actions }, warning, result), validate, refresh };
}

// Each tab reads `latest`, which has the health of the `group` and of its `replicas`.
function overviewTab(name, state, latest) {
  const [summary, parts] = [h("div"), h("div")];
  const added = packageParts("group", name);
  const validation = validationCard(name, state);
  let revisions = [];
  let tasks = [];
  let problem = "";
  function draw() {
    const { group, replicas } = latest;
    const nowMs = state.health.at_ms;
    const problems = problemsCard(group.problems, group.problems.length, nowMs);
    patch(summary, figures(group, revisions, nowMs), problems, connectCard(group));
    patch(parts, h("div", problem && alarm(problem), tasksCard(tasks, nowMs)), members(group, replicas, revisions));
  }
  const loadDetails = inBackground(async () => {
    try {
      [revisions, tasks] = await Promise.all([loadRevisions(name), tasksAmong(latest.group.resources)]);
      problem = "";
    } catch (error) {
      problem = error.message;
    }
    draw();
  }, EXPLANATION_GAP_MS);
  function refresh() {
    const { group } = latest;
    const isFirst = !summary.firstChild;
    draw();
    loadDetails();
    added.refresh(group.resources.map((resource) => resource.type));
    if (isFirst && group.desired === "Offline" && group.resources.length) validation.validate();
    validation.refresh();
  }
  return { title: "Overview", content: [summary, added.element, parts, validation.element], refresh };
}

function logsTab(name, state, latest) {
  const output = new OutputCard(name, state, { isGroup: true });
  function refresh() {
    output.offerResources([...latest.group.resources, ...(latest.replicas?.resources ?? [])]);
    output.open();
  }
  return { title: "Logs", content: output.element, refresh, close: () => output.close() };
}

function loadedTab(title, load, gapMs) {
  const content = h("div");
  return { title, content, refresh: inBackground(() => show(content, load, patch), gapMs) };
}

export function group(state, name) {
  const live = h("div", pageHeader(name), h("p.loading", { "aria-busy": true }));
  const running = h("div");
  const latest = { group: null, replicas: null };
  const settings = async () => [await configuration(name), dependenciesCard(latest.group), drawingCard(latest.group)];
  const tabs = new Tabs(name, [
    overviewTab(name, state, latest),
    loadedTab("Deployments", () => revisionsCard(name), EXPLANATION_GAP_MS),
    logsTab(name, state, latest),
    loadedTab("Availability", () => explanations(name), EXPLANATION_GAP_MS),
    loadedTab("Settings", settings, 0),
  ]);
  const rest = h("div", { hidden: true }, tabs.list, running, tabs.panels);

  async function refresh() {
    try {
      const health = await post({ group: name });
      latest.replicas = health.replica_group ? await query("Group", "health", health.replica_group) : null;
      latest.group = health;
      patch(live, header(health, state.health));
      patch(running, runningCard(state.health, [health.name, health.replica_group]));
      rest.hidden = false;
      tabs.refresh();
    } catch (error) {
      if (state.error && !rest.hidden) return; // The frame says that this is the last known state.
      rest.hidden = true;
      tabs.close();
      showMissing(live, name, error);
    }
  }

  return { content: [live, rest], refresh, close: () => tabs.close() };
}
