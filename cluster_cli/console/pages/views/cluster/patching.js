// The Patching page: the settings, the schedule, and the report of the latest run.

import { command, may, post, query } from "../../core/api.js";
import { capitalized, duration } from "../../core/format.js";
import { state } from "../../core/live.js";
import { openEditor } from "../../forms/editor.js";
import { propertyControls } from "../../forms/properties.js";
import {
  action, badge, button, card, cardWith, checkbox, confirm, facts, h, joined, link, moment, nodeLink, notice, pageHeader,
  patch, show, table,
} from "../../widgets/index.js";
import { cancelButton } from "./operations.js";

const TONES = { running: "info", succeeded: "good", patched: "good", "up to date": "good", failed: "bad" };

const outcomeBadge = (outcome) => badge(capitalized(outcome), TONES[outcome] ?? "idle");
const edit = (subject, open) => may("administrator") && button("Edit", open, { icon: "edit", subject });

// Returns the fields of the settings of a "run" or of the "schedule".
const loadFields = (subject) => post({ fields: ["patching", subject] });

// Returns the form for some of the settings. values() has the options of those that were edited.
async function settingsForm(fields, effective) {
  const ask = ["Cluster", "private"];
  const lines = await query(...ask);
  const specOf = (spec) => {
    const isStored = lines.some((line) => line.name.toLowerCase() === spec.name.toLowerCase());
    return { ...spec, caption: spec.label, default: isStored ? null : effective[spec.name] };
  };
  const made = await propertyControls({ ask, specs: fields.map(specOf), lines });
  const options = made.controls.map((control, at) => [fields[at].option, control]);
  const edited = () => options.filter(([, control]) => control.edited);
  const values = () => Object.fromEntries(edited().map(([option, control]) => [option, control.value]));
  const commandsFor = (words, given) => (edited().length ? [command(words, given)] : []);
  return { ...made, content: made.controls.map((control) => control.element), values, commandsFor };
}

function editSettings(settings, then) {
  const load = async () => {
    const made = await settingsForm(await loadFields("run"), settings);
    return { ...made, commands: () => made.commandsFor("patch set", made.values()) };
  };
  openEditor("Patch settings", load, { then });
}

function editSchedule(settings, then) {
  const load = async () => {
    const fields = await loadFields("schedule");
    const made = await settingsForm(fields, settings);
    const [when] = made.controls;
    const values = () => ({ ...made.values(), ...(when.edited && !when.value ? { window: "off" } : {}) });
    // A window means something only in its time zone, so a change of either is based on both.
    const unchanged = () => fields.map(({ name }) => made.basis(name));
    return { ...made, unchanged, commands: () => made.commandsFor("patch schedule", values()) };
  };
  openEditor("Patch schedule", load, { then });
}

// Returns check boxes for these nodes, and a function for the chosen ones, which is undefined if all are chosen.
function nodeChoice(candidates) {
  const isUp = (name) => state.health.nodes.some((node) => node.name === name && /^(Up|Paused)/.test(node.state));
  const boxes = candidates.map((name) => h("input", { value: name, checked: isUp(name), disabled: !isUp(name) }));
  const chosen = () => boxes.filter((box) => box.checked).map((box) => box.value);
  // Without a node there is nothing to preview or to start.
  const requireOne = () => (boxes.find((box) => !box.disabled) ?? boxes[0]).required = !chosen().length;
  const fields = boxes.map((box) => checkbox(box.value, box, box.disabled && "It is not up, so it is left out."));
  requireOne();
  return {
    inputs: h("fieldset", { oninput: requireOne }, h("legend", "Nodes"), fields),
    nodes: () => (chosen().length && chosen().length < boxes.length ? chosen() : undefined),
  };
}

// `settings` are those in effect for the run, and `values` the command's values besides the nodes.
function openRun(title, { words, values = {}, candidates, settings, intro = "", label, then }) {
  const { inputs, nodes } = nodeChoice(candidates);
  const how = settings.PatchReboot === "never"
    ? "The nodes are drained and updated one at a time."
    : "The nodes are drained and updated one at a time. If this console's node reboots, wait for it and sign in again.";
  const call = () => command(words, { ...values, nodes: nodes() });
  confirm(title, call, { inputs, intro: `${intro} ${how}`.trim(), label, accepted: then, then });
}

function startButton({ settings, continuation }, then) {
  const candidates = () => state.health.nodes.map((node) => node.name);
  const open = () => openRun("Patch now", { words: "patch run", candidates: candidates(), settings, label: "Start the run", then });
  return may("operator") && button("Patch now", open, { icon: "play", kind: continuation ? "" : "primary" });
}

function continueButton({ settings, continuation: left }, then) {
  const hasOverrides = Object.keys(left.settings ?? {}).length > 0;
  const open = () =>
    openRun("Continue patching", {
      words: "patch continue",
      values: { number: left.operation },
      candidates: left.nodes,
      settings: { ...settings, ...left.settings },
      intro: `Only the nodes that operation ${left.operation} has left unfinished are patched.`,
      label: "Continue the run",
      then,
    });
  const isAllowed = left.settings && may(hasOverrides ? "administrator" : "operator");
  return isAllowed && button("Continue", open, { icon: "play", kind: "primary", subject: "patching" });
}

function resumeButton(node) {
  return action("Resume", command("node resume", { node }), {
    subject: node,
    intro: `${node} returns to service as it is. A running update is not awaited, and the post-update hook is not run.`,
    label: "Resume",
  });
}

function unfinishedCard(status, refresh) {
  const { continuation: left } = status;
  const isPaused = (name) => state.health.nodes.some((node) => node.name === name && node.state.startsWith("Paused"));
  const line = (name) => [nodeLink(name), isPaused(name) ? "Paused" : "Not patched", isPaused(name) && resumeButton(name)];
  return cardWith(
    { title: "Unfinished nodes", actions: continueButton(status, refresh) },
    h("p", link("operations", left.operation, `Operation ${left.operation}`), " has not finished these nodes."),
    !left.settings && notice("warn", "Its options were not kept. Store them as settings, and patch these nodes with Patch now."),
    table(["Node", "State", ""], left.nodes.map(line)),
  );
}

function packagesOf({ packages, package_count: count }) {
  const items = packages.map((name) => h("li", name));
  return count ? h("details", h("summary", String(count)), h("ul.plain", items)) : "0";
}

function reportCard(run) {
  const line = (row) => [
    nodeLink(row.node),
    [outcomeBadge(row.outcome), row.notes.map((note) => h("div.muted", note))],
    packagesOf(row),
    row.rebooted ? "Yes" : row.reboot_started ? "Started" : "No",
    row.duration_s ? duration(1000 * row.duration_s) : "",
    joined(row.moves.map(({ group, target }) => [h("bdi", group), ` to ${target}`])),
  ];
  const places = Object.entries(run.groups).map(([group, node]) => [h("bdi", group), ` on ${node}`]);
  return card(
    "Latest run",
    facts([
      ["Status", [outcomeBadge(run.status), " ", link("operations", run.operation, `Operation ${run.operation}`)]],
      ["Started", [moment(run.started_ms), " by ", h("bdi", run.author)]],
      run.progress && ["Progress", run.progress],
      places.length > 0 && ["Moved groups", joined(places)],
    ]),
    run.error && notice("bad", run.error),
    run.remedy && notice("warn", run.remedy),
    run.nodes.length > 0 && table(["Node", "Outcome", "Packages", "Rebooted", "Duration", "Moved"], run.nodes.map(line)),
    run.shortened && h("p.muted", "This report is shortened: it does not list every package, move and group."),
    run.output && h("pre", run.output),
  );
}

async function load(refresh) {
  const [status, ofRun, ofSchedule] = await Promise.all([query("Patch", "status"), loadFields("run"), loadFields("schedule")]);
  const { settings, next_window: next, due_window: due, obstacle, last_run: run } = status;
  const running = run && !run.ended_ms && await query("Operation", "show", run.operation);
  const actions = [running ? cancelButton(running) : startButton(status, refresh)];
  const subtitle = `Updates ${settings.PatchReboot === "never" ? "" : "and reboots "}the nodes, one at a time.`;
  const shown = (name) => (settings[name] ? h("bdi", settings[name]) : name === "PatchCommand" ? "apt, dnf or zypper" : "None");
  return [
    pageHeader("Patching", { subtitle, actions }),
    status.continuation && unfinishedCard(status, refresh),
    run && reportCard(run),
    cardWith(
      { title: "Schedule", actions: edit("the schedule", () => editSchedule(settings, refresh)) },
      facts([
        ...ofSchedule.map(({ name, label }) => [label, shown(name)]),
        due && ["Waiting to start", `The run of ${due.start}`],
        obstacle && ["Blocked, because", h("bdi", obstacle)],
        next && ["Next window", `${next.start} to ${next.end}`],
      ]),
    ),
    cardWith(
      { title: "Settings", actions: edit("the settings", () => editSettings(settings, refresh)) },
      facts(ofRun.map(({ name, label }) => [label, shown(name)])),
    ),
  ];
}

export function patching() {
  const body = h("div");
  const refresh = () => show(body, () => load(refresh), patch);
  return { content: [body], refresh };
}
