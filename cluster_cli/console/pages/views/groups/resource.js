// The page of one resource: its state, settings, policies, dependencies and possible owners.

import { query } from "../../core/api.js";
import { editProperties, editResourceSettings, loadCommon, loadPrivate } from "../../forms/properties.js";
import { editDependencies, editPossibleOwners } from "../../forms/relations.js";
import {
  actionBar, card, columns, facts, h, hrefOf, joined, nodeLink, none, pageHeader, patch, resourceLink, show,
} from "../../widgets/index.js";
import { resourceActions } from "./actions.js";
import { editableCard, inBackground, propertyFacts, showMissing } from "./details.js";
import { OutputCard } from "./output.js";
import { packageParts } from "./packages.js";
import { descriptionOf, nodesOf, problemsCard, stateBadges } from "./status.js";
import { taskDetails, tasksAmong } from "./tasks.js";

const MAIN_ACTIONS = ["Start", "Stop", "Restart", "Run a command"];
const MAIN_POLICIES = ["RestartAction", "RestartThreshold", "RestartPeriod", "PendingTimeout"];

const links = (names, linkTo) => (names.length ? joined(names.map(linkTo)) : none());

function header(resource, group, nowMs) {
  const problems = group.problems.filter((each) => each.kind !== "resource" || each.object === resource.name);
  return [
    pageHeader(resource.name, {
      parent: [group.name, hrefOf("group", group.name)],
      subtitle: [`${resource.type_name}. Desired state: ${resource.desired}. Node: `, nodesOf(group)],
      badges: stateBadges(resource),
      actions: actionBar(resource.name, resourceActions(resource, group.name), MAIN_ACTIONS),
    }),
    descriptionOf(resource),
    problemsCard(problems, problems.length, nowMs),
  ];
}

// The copies of a resource that sends its own files to other nodes. Databases have a replication card.
function copiesCard({ type, copies, in_step: inSync = [] }) {
  if (type !== "Generic Script" || !copies) return null;
  const describe = ({ node, words }) => [node, `${inSync.includes(node) ? "In sync" : "Cannot take over"}; it ${words}`];
  return card("Copies", facts(copies.map(describe)));
}

async function configuration({ name, type, depends_on: providers, implied_dependencies: implied, alternatives }, group) {
  const [settings, policies, owners] = await Promise.all([
    loadPrivate(name, type),
    loadCommon("resource", name),
    query("Resource", "owners", name),
  ]);
  const needsIt = (other) => other.depends_on.includes(name) || Object.hasOwn(other.implied_dependencies ?? {}, name);
  const dependents = group.resources.filter(needsIt).map((each) => each.name);
  const dependencies = facts([
    ["Depends on", links(providers, resourceLink)],
    implied && ["Implied by paths", links(Object.keys(implied), resourceLink)],
    alternatives && ["Alternatives", h("code", alternatives)],
    ["Needed by", links(dependents, resourceLink)],
  ]);
  return [
    columns(
      editableCard("Settings", () => editResourceSettings(name, type), propertyFacts(settings)),
      editableCard("Policies", () => editProperties("resource", name), propertyFacts(policies, MAIN_POLICIES)),
    ),
    columns(
      editableCard("Dependencies", () => editDependencies(name, group.name), dependencies),
      editableCard("Possible owners", () => editPossibleOwners(name), links(owners, nodeLink)),
    ),
  ];
}

export function resource(state, name) {
  const [live, settings] = [h("div", pageHeader(name), h("p.loading", { "aria-busy": true })), h("div")];
  const output = new OutputCard(name, state);
  const added = packageParts("resource", name);
  let latest = [];
  const refreshSettings = inBackground(() => show(settings, () => configuration(...latest), patch), 0);

  async function refresh() {
    try {
      const [status] = await query("Resource", "status", name);
      const group = await query("Group", "health", status.group);
      latest = [{ ...status, ...group.resources.find((each) => each.name === status.name) }, group];
      const [task] = await tasksAmong([latest[0]]);
      const details = task && taskDetails(task, state.health.at_ms);
      patch(live, header(...latest, state.health.at_ms), details, copiesCard(status));
      settings.hidden = added.element.hidden = false;
      added.refresh([latest[0].type]);
      output.open();
      refreshSettings();
    } catch (error) {
      if (state.error && latest.length) return; // The frame says that this is the last known state.
      settings.hidden = added.element.hidden = true;
      output.close();
      showMissing(live, name, error);
    }
  }

  return { content: [live, added.element, output.element, settings], refresh, close: () => output.close() };
}
