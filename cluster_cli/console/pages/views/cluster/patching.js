// The Patching page: the settings, the schedule, and the report of the latest run.

import { command, may, post, query } from "../../core/api.js";
import { capitalized, duration } from "../../core/format.js";
import { openEditor } from "../../forms/editor.js";
import { propertyControls } from "../../forms/properties.js";
import {
  action, badge, button, card, cardWith, facts, h, joined, link, moment, nodeLink, notice, pageHeader, patch, show, table,
} from "../../widgets/index.js";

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
    const values = () => ({ ...made.values(), ...(when.value ? {} : { window: "off" }) });
    // A window means something only in its time zone, so a change of either is based on both.
    const unchanged = () => fields.map(({ name }) => made.basis(name));
    return { ...made, unchanged, commands: () => made.commandsFor("patch schedule", values()) };
  };
  openEditor("Patch schedule", load, { then });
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
  const start = action("Patch now", command("patch run", {}), {
    icon: "play",
    kind: "primary",
    intro: "The nodes are drained, updated and rebooted one at a time. This console is away while its node reboots.",
    label: "Start the run",
    then: refresh,
  });
  const shown = (name) => (settings[name] ? h("bdi", settings[name]) : name === "PatchCommand" ? "apt, dnf or zypper" : "None");
  return [
    pageHeader("Patching", { subtitle: "Updates and reboots the nodes, one at a time.", actions: [start] }),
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
