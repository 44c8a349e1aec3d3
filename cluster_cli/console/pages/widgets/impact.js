// The preview of a change: what would stop, move, start or be deleted, and which settings would change.

import { h } from "../core/dom.js";
import { plural } from "../core/format.js";
import { displayed, textOf } from "../core/values.js";
import { icon } from "./icons.js";
import { notice } from "./layout.js";
import { planSections } from "./plan.js";
import { joined, propertyName } from "./text.js";

const ITEMS_MAX = 12;
const NAME_PROPERTIES = ["Name", "NodeName"];
const REQUESTS = ["PersistentState", "Parameters/State.RunRequest"]; // They stand for an action, not a setting.
const RELATIONS = { PossibleOwners: "Possible owners", PreferredOwners: "Preferred owners" };

const name = (text) => h("strong", h("bdi", text));

function section(title, tone, iconName, items) {
  if (!items.length) return null;
  const shown = items.slice(0, ITEMS_MAX).map((each) => h("li", each));
  const rest = items.slice(ITEMS_MAX).map((each) => h("li", each));
  return h(
    `div.impact.${tone}`,
    h("h3", icon(iconName), title),
    h("div", h("ul", shown), rest.length > 0 && h("details", h("summary", `${rest.length} more`), h("ul", rest))),
  );
}

function placed({ group, node, resources = [] }) {
  const names = joined(resources.map((each) => h("bdi", each)));
  return [name(group), node && ` on ${node}`, resources.length > 0 && h("div.muted", names)];
}

const moved = ({ group, source, target }) => [name(group), ` from ${source || "no node"} to ${target || "no node"}`];
const deleted = (each) =>
  [`${each.kind} `, name(each.name), each.running && h("span.tinted", ", which is running")];

// Only the preview of a rebalance has reasons.
function reasonFor({ group }, { moves = [] }) {
  const planned = moves.find((each) => each.group === group);
  return planned && h("div.muted", `Because ${planned.because}.`);
}

// `field` describes the property, if the server knows it; see console/previews.py.
function valueText({ name, field }, value) {
  if (value === null) return name === "PossibleOwners" ? "all nodes" : "not set";
  if (Array.isArray(value) || value === "") return [value].flat().join(", ") || "empty";
  return field ? displayed(field, value) : textOf(value);
}

// Sorts changed values into new objects, removed ones and changed settings. Values of those objects are left out.
export function sortValues(values) {
  const key = (each) => `${each.kind} ${each.object}`;
  const names = values.filter((each) => NAME_PROPERTIES.includes(each.name));
  const created = names.filter((each) => each.old === null);
  const removed = names.filter((each) => each.new === null);
  const skipped = new Set([...created, ...removed].map(key));
  const settings = values.filter((each) => !skipped.has(key(each)) && !REQUESTS.includes(each.name));
  return { created, removed, settings };
}

// A list of texts, such as an environment, shows only the items that differ, unless only their order has changed.
function difference(change) {
  if (change.name.startsWith("Parameters/") && Array.isArray(change.old) && Array.isArray(change.new)) {
    const removed = change.old.filter((item) => !change.new.includes(item));
    const added = change.new.filter((item) => !change.old.includes(item));
    const lines = [...removed.map((item) => ["− ", h("del", item)]), ...added.map((item) => ["+ ", h("ins", item)])];
    if (lines.length) return lines.map((line) => h("div", line));
  }
  return [h("del", valueText(change, change.old)), " → ", h("ins", valueText(change, change.new))];
}

export function setting(change) {
  const title = RELATIONS[change.name] ?? change.name.replace("Parameters/", "");
  return [
    [name(change.object), " ", propertyName({ name: title, label: change.field?.label })],
    h("div.change", difference(change)),
  ];
}

// Whether the change would interrupt a service or lose something.
export const isRisky = ({ risks }) => risks.length > 0;

function changeSections(data) {
  const { stops = [], starts = [], moves = [] } = data.impact ?? {};
  const { created, removed, settings } = sortValues(data.values);
  const deletes = data.impact?.deletes ?? removed.map(({ kind, object }) => ({ kind, name: object }));
  return [
    section("Stops", "bad", "stop", stops.map(placed)),
    section("Deletes", "bad", "trash", deletes.map(deleted)),
    section("Moves", "warn", "move", moves.map((each) => [moved(each), reasonFor(each, data)])),
    section("Creates", "good", "plus", created.map((each) => [`${each.kind} `, name(each.object)])),
    section("Starts", "good", "play", starts.map(placed)),
    section("Changes", "info", "edit", settings.map(setting)),
  ];
}

function impactWarnings({ warnings = [], quorum_lost: quorumLost }) {
  const isOfQuorum = (warning) => warning.code.includes("quorum");
  const unlisted = warnings.filter((warning) => warning.code !== "deletes-running"); // The section Deletes shows those.
  return [
    quorumLost && !warnings.some(isOfQuorum) &&
    notice("bad", "The cluster would lose quorum, and the groups that need it would stop."),
    unlisted.map((warning) => notice(quorumLost && isOfQuorum(warning) ? "bad" : "warn", warning.text)),
  ];
}

// Returns the other warnings and the notes. A sentence can arrive in several ways, and is shown once.
function remarks({ risks, notes, plan }, impact) {
  const shown = new Set(impact?.warnings?.map((warning) => warning.text));
  const unseen = (texts) => texts.filter((text) => !shown.has(text) && shown.add(text));
  const warnings = unseen([...risks.map((risk) => risk.text), ...(plan?.warnings ?? [])]);
  const others = unseen([...(plan?.notes ?? []), ...notes]);
  return [warnings.map((text) => notice("warn", text)), others.map((text) => notice("info", text))];
}

// Shows the reply to the preview of a command; see console/previews.py.
export function impactOf(reply) {
  const { data, plan, effects = [] } = reply;
  const hasValues = Array.isArray(data?.values);
  const changes = hasValues && data.changed;
  const impact = changes ? data.impact : null;
  const planned = plan?.steps.length ? planSections(plan) : [];
  const isIdle = (hasValues || Boolean(plan)) && !changes && !planned.length;
  const stops = impact?.stops ?? [];
  const isQuiet = impact && !stops.length && !impact.moves?.length && !impact.risky && !plan;
  return [
    isIdle && notice("idle", "Nothing would change."),
    !hasValues && effects.map((sentence) => h("p", sentence)),
    impact && impactWarnings(impact),
    h(
      "div.impacts",
      changes && changeSections(data),
      planned.map(([title, iconName, items]) => section(title, "idle", iconName, items)),
    ),
    isQuiet && h("p.muted", "No running service would stop or move."),
    stops.length > ITEMS_MAX && h("p", `${plural(stops.length, "group")} would stop in all.`),
    remarks(reply, impact),
  ];
}
