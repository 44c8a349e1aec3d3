// The deployment history of a group, with a rollback to each earlier revision.

import { command, query } from "../../core/api.js";
import { capitalized } from "../../core/format.js";
import { mayRun } from "../../core/roles.js";
import { setting, sortValues } from "../../widgets/impact.js";
import { badge, button, card, cardWith, checkbox, confirm, empty, h, link, moment, table } from "../../widgets/index.js";
import { nodesOf } from "./status.js";

const TONES = { running: "info", succeeded: "good", applied: "idle", cancelled: "idle", failed: "bad" };
const CHANGES_SHOWN = 4;

function changesOf({ changes, restores, error }) {
  const { created, removed, settings } = sortValues(changes);
  const lines = [
    ...settings.map(setting),
    ...created.map(({ object }) => ["Added ", h("bdi", object)]),
    ...removed.map(({ object }) => ["Deleted ", h("bdi", object)]),
  ].map((line) => h("div", line));
  const rest = lines.slice(CHANGES_SHOWN);
  return h(
    "div.changes",
    restores > 0 && h("div", `Rollback to revision ${restores}`),
    lines.slice(0, CHANGES_SHOWN),
    rest.length > 0 && h("details", h("summary", `${rest.length} more`), rest),
    error && h("div.tinted.bad", error),
  );
}

function placesOf({ instances }) {
  return instances.length > 0 && h("div.muted", "Runs on ", nodesOf({ instances }));
}

function originOf({ operation, at_ms: atMs, author, reason }) {
  if (!operation) return h("span.muted", "Changed without a deployment");
  return [
    moment(atMs),
    h("div.muted", "by ", h("bdi", author), ", ", link("operations", operation, `operation ${operation}`)),
    reason && h("div", h("bdi", reason)),
  ];
}

function rollBack(group, { revision, outcome }) {
  const secrets = h("input");
  const call = () => command("deploy rollback", { group, to: revision, "restore-secrets": secrets.checked || null });
  const caution = outcome === "untested" ? "This revision has never run. " : "";
  confirm(`Roll back ${group} to revision ${revision}`, call, {
    intro: `${caution}Each instance is updated in turn. If one fails, the current revision stays.`,
    inputs: checkbox("Restore secrets", secrets, "Also return to the revision's secrets and certificates."),
    label: "Roll back",
  });
}

function rollbackButton(group, revision) {
  const tookEffect = ["succeeded", "applied", "untested"].includes(revision.outcome);
  const subject = `${group} to revision ${revision.revision}`;
  return tookEffect && !revision.current && mayRun("deploy rollback") &&
    button("Roll back", () => rollBack(group, revision), { subject });
}

// A group that was never deployed has none.
export async function loadRevisions(group) {
  const revisions = await query("Deployment", "history", group);
  return revisions.some((revision) => revision.operation) ? revisions : [];
}

// The revision with which the instance on a node runs.
export function revisionOn(node, revisions) {
  const running = revisions.findLast(({ instances }) => instances.some((instance) => instance.node === node));
  if (!running) return null;
  if (running.outcome === "running") return [`${running.revision} `, badge("New", "info")];
  return [`${running.revision} `, !running.current && badge("Not current", "warn")];
}

export async function revisionsCard(group) {
  const revisions = await loadRevisions(group);
  if (!revisions.length) return card("", empty("This group has never been deployed."));
  const line = (revision) => [
    [`${revision.revision} `, revision.current && badge("Current", "info"), placesOf(revision)],
    badge(capitalized(revision.outcome.replace("-", " ")), TONES[revision.outcome] ?? "warn"),
    originOf(revision),
    changesOf(revision),
    rollbackButton(group, revision),
  ];
  const heads = ["Revision", "Outcome", "Deployed", "Changes", ""];
  return cardWith({ title: "Revisions", flush: true }, table(heads, revisions.toReversed().map(line)));
}
