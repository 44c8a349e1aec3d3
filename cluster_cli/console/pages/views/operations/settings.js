// The Settings page: the cluster's properties, maintenance mode, notifications and upgrades.

import { command, may, query } from "../../core/api.js";
import { PRIVATE, displayed, shown } from "../../core/values.js";
import { editProperties, loadCommon } from "../../forms/properties.js";
import {
  action,
  badge,
  button,
  cardWith,
  choice,
  columns,
  confirm,
  facts,
  field,
  h,
  notice,
  pageHeader,
  patch,
  showDialog,
  table,
} from "../../widgets/index.js";
import { inBackground, propertyFacts } from "../groups/details.js";
import { editSettings, introOf, loadSettings, sectionTitles, specsOf } from "./setting-sections.js";
import { Panel } from "./shared.js";

const MAINTENANCE_TIMES = [
  ["30m", "30 minutes"],
  ["1h", "1 hour"],
  ["4h", "4 hours"],
  ["24h", "24 hours"],
  ["7d", "7 days"],
];
const ALWAYS_SHOWN = ["Description", "TimingProfile", "TimeZone", "FencingRequired", "DynamicVotes"];
const RELEASES_GAP_MS = 5_000;

const editButton = (subject, edit) => may("administrator") && button("Edit", edit, { icon: "edit", subject });

function rename(name) {
  const input = h("input", { value: name, required: true });
  confirm("Rename the cluster", () => command("rename", { new_name: input.value.trim() }), {
    inputs: field("New name", input),
    label: "Rename",
  });
}

async function general({ cluster }) {
  const actions = [
    may("administrator") && button("Rename", () => rename(cluster.name), { subject: "the cluster" }),
    editButton("cluster properties", () => editProperties("cluster")),
  ];
  return cardWith({ title: "Cluster properties", actions }, propertyFacts(await loadCommon("cluster"), ALWAYS_SHOWN));
}

function beginMaintenance() {
  const time = choice(MAINTENANCE_TIMES, "1h");
  confirm("Maintenance mode for the cluster", () => command("maintenance on", { for: time.value }), {
    intro:
      "No group is restarted or moved automatically, even if a node fails. Maintenance mode ends by itself after this time.",
    inputs: field("Duration", time),
    done: "Maintenance mode is on",
  });
}

function maintenanceCard({ health }) {
  const all = health.problems.filter((each) => each.code === "maintenance-mode");
  const whole = all.find((each) => each.kind === "cluster");
  const end = ({ kind, object }) => {
    const call = command("maintenance off", kind === "cluster" ? {} : { [kind]: object });
    return action("End", call, { subject: `maintenance mode of ${object}`, done: "Maintenance mode has ended" });
  };
  const begin = button(whole ? "Change duration" : "Start", beginMaintenance, {
    icon: "wrench",
    subject: "maintenance mode",
  });
  return cardWith(
    { title: "Maintenance mode", actions: may("operator") && begin },
    h("p", whole ? badge("On for the cluster") : badge("Off for the cluster", "idle")),
    h(
      "p.muted",
      "In maintenance mode, services keep running and commands work, but failures cause no restart or failover.",
    ),
    all.map((each) => notice("warn", h("div.spread", h("span", `${each.summary}.`), end(each)))),
  );
}

function settingsCard(title, loaded, ...actions) {
  const line = (spec) => {
    const stored = loaded.lines.find((each) => each.name === spec.name);
    const text = displayed(spec, stored?.value ?? spec.default);
    const unset = command("config unset", { property: spec.name, private: true });
    const unchanged = [shown("cluster", "", PRIVATE + spec.name, stored?.value ?? null)];
    const reset = action("Reset", unset, { subject: spec.name, role: "administrator", unchanged, intro: introOf(title) });
    return [
      h("span", spec.name, spec.help && h("div.muted", spec.help)),
      stored ? h("span.lines", text) : h("span.muted", spec.default === null ? "Not set" : `${text} (default)`),
      stored && reset,
    ];
  };
  const empty = "There are no properties of your own.";
  const made = cardWith(
    { title, actions: [...actions, editButton(title.toLowerCase(), () => editSettings(title))], flush: true },
    table(["Setting", "Value", ""], specsOf(title, loaded).map(line), { empty }),
  );
  made.classList.add("settings");
  return made;
}

function showDeliveries({ data: { node, channels } }) {
  const line = ({ setting, delivered, error }) => [
    setting,
    delivered ? badge("Delivered", "good") : badge("Failed"),
    error,
  ];
  showDialog(`Test notification from ${node}`, () => [
    table(["Channel", "Result", "Error"], channels.map(line)),
    h("p.muted", "Any node may have to send notifications, so repeat the test in the console of each."),
  ]);
}

async function sections() {
  const loaded = await loadSettings();
  const test = action("Send a test notification", command("notification test"), {
    role: "administrator",
    intro: "This node sends one message through every configured channel. That can take 30 seconds.",
    reason: false,
    label: "Send",
    done: "The test notification was delivered",
    then: showDeliveries,
  });
  return sectionTitles(loaded).map((title) => settingsCard(title, loaded, title === "Notifications" && test));
}

// The command does not wait, because this console stops with its node.
function shutdownCard({ cluster }) {
  const stop = action("Stop the cluster", command("stop", { all: true }), {
    icon: "stop",
    role: "administrator",
    intro: ["This console stops too. To start the cluster again, run ", h("code", "cluster start --all"), " on any node."],
    typed: cluster.name,
    label: "Stop the cluster",
    danger: true,
  });
  const text = "For a planned power-down: stops all groups cleanly, and then the cluster service on every node.";
  return stop && cardWith({ title: "Whole cluster" }, h("div.spread", h("span", text), stop));
}

async function releasesCard() {
  const [version, { nodes, steps }] = await Promise.all([query("Cluster", "version"), query("Upkeep", "update")]);
  const raise = action("Raise the functional level", command("upgrade finish"), {
    role: "administrator",
    intro:
      "Turns on the features of this release. Nodes of earlier releases can no longer join, and this cannot be undone.",
    danger: true,
  });
  const line = ({ name, runs, installed }) => [name, runs || "Unknown", installed || "Unknown"];
  return cardWith(
    { title: "Release", actions: version.level < version.level_max ? raise : null },
    facts([["Functional level", `${version.level} of ${version.level_max}`]]),
    table(["Node", "Running", "Installed"], nodes.map(line)),
    steps.length > 0 &&
      notice(
        "info",
        h("strong", "For a rolling upgrade"),
        steps.map((each) => h("p", each)),
      ),
  );
}

export function settings(state) {
  const [maintenance, shutdown, properties] = [h("div"), h("div"), new Panel(() => general(state))];
  const [others, releases] = [new Panel(sections), new Panel(releasesCard)];
  const refreshReleases = inBackground(() => releases.load(), RELEASES_GAP_MS);
  return {
    content: [
      pageHeader("Settings", { subtitle: "These settings apply to all nodes." }),
      columns(properties.element, maintenance),
      others.element,
      releases.element,
      shutdown,
    ],
    draw() {
      patch(maintenance, maintenanceCard(state));
      patch(shutdown, shutdownCard(state));
    },
    refresh() {
      refreshReleases();
      return Promise.all([properties.load(), others.load()]);
    },
  };
}
