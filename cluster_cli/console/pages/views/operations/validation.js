// The Validation page: runs the checks, and shows the findings by severity with their remedies.

import { post, query } from "../../core/api.js";
import { capitalized, plural, timeText } from "../../core/format.js";
import {
  TONE_ICONS,
  alarm,
  button,
  card,
  cardWith,
  choice,
  codeBlock,
  download,
  empty,
  field,
  fill,
  h,
  icon,
  link,
  pageHeader,
  stat,
} from "../../widgets/index.js";
import { stepsOf } from "../groups/next-step.js";
import { eventTable } from "./events.js";
import { Panel, fileStamp } from "./shared.js";

const TONES = { fail: "bad", warning: "warn", pass: "good" };
const SHOWN_MAX = 20;
const CHANGES_SHOWN = 10;

// A remedy that ends with a command shows it as one, with a button to copy it.
function remedyOf(text) {
  const ours = text.match(/^(|.*?: )(cluster [^.;]*(?:\.[^ .;][^.;]*)*)$/s);
  const [, advice, command] = ours ?? text.match(/^((?:Run|.*? run): )(.*[^.])$/s) ?? [null, text, ""];
  return [advice && h("p", h("strong", "Remedy: "), advice), command && codeBlock(command)];
}

function findingList(found) {
  const item = (finding) => {
    const { level, area, text, remedy } = finding;
    const steps = finding.next_action && h("p", h("strong", "Remedy: "), stepsOf(finding));
    const tone = TONES[level] ?? "info";
    const body = h("div", h("p", text), remedy && h("div.remedy", steps || remedyOf(remedy)));
    return h(`li.finding.${tone}`, icon(TONE_ICONS[tone]), body, h("span.muted", capitalized(area)));
  };
  const list = (some) => h("ul.findings", some.map(item));
  const rest = found.slice(SHOWN_MAX);
  return [
    list(found.slice(0, SHOWN_MAX)),
    rest.length > 0 && h("details.more-rows", h("summary", `${rest.length} more`), list(rest)),
  ];
}

async function results(state, group) {
  const found = await query("Insight", "validate", group ? [group] : []);
  const [failed, warnings, passed] = Object.keys(TONES).map((level) => found.filter((each) => each.level === level));
  const section = (title, some) => some.length > 0 && cardWith({ title, flush: true }, findingList(some));
  return [
    h(
      "div.stats",
      stat("Failed", failed.length, {
        tone: failed.length ? "bad" : "",
        detail: failed.length ? "Fix these first" : "None",
      }),
      stat("Warnings", warnings.length, {
        tone: warnings.length ? "warn" : "",
        detail: warnings.length ? "Review these" : "None",
      }),
      stat("Passed", passed.length, {
        tone: "good",
        detail: `At ${timeText(state.health.at_ms).slice(11)} on ${state.cluster.node}`,
      }),
    ),
    section("Failed", failed),
    section("Warnings", warnings),
    cardWith(
      { title: "Passed", flush: true },
      passed.length
        ? h(
            "details.more-rows",
            { open: passed.length === found.length },
            h("summary", "Show the passed checks"),
            findingList(passed),
          )
        : empty("No check passed."),
    ),
  ];
}

async function recurring() {
  const found = await query("Insight", "diagnose");
  return found.length ? findingList(found) : empty("No known failure pattern was found in the last 7 days.");
}

async function recentChanges({ cluster }) {
  const filter = { since_ms: 0, until_ms: 0, object: "", who: "", level: "", changes: true, text: "" };
  const { events, before, notes } = await post({ events: filter });
  const shown = events.slice(0, CHANGES_SHOWN);
  const isCut = before > 0 || events.length > shown.length;
  return [
    await eventTable(shown, cluster.name, notes.join(" ") || "There are no recent changes."),
    isCut && h("p.card-footer", `These are the newest ${plural(shown.length, "change")}. The full history has the others.`),
  ];
}

async function disks() {
  const drawing = await post({ drawing: "disks" });
  return drawing && card("Disks", new DOMParser().parseFromString(drawing, "image/svg+xml").documentElement);
}

// The live state has only the first groups, or those of a search.
async function offerAllGroups(select) {
  const groups = await query("Group", "status");
  const selected = select.value;
  const names = [...new Set([...groups.map((group) => group.name), selected])].filter(Boolean);
  const options = names.sort((a, b) => a.localeCompare(b)).map((name) => h("option", { value: name }, name));
  select.replaceChildren(select.options[0], ...options);
  select.value = selected;
}

export function validation(state, argument) {
  const names = new Set([...state.health.groups.map((each) => each.name), argument].filter(Boolean));
  const scope = choice([["", "The whole cluster"], ...names], argument);
  const scopeProblem = h("div");
  offerAllGroups(scope).catch((error) => fill(scopeProblem, alarm(`Not all groups are listed. ${error.message}`)));
  const [checks, diagnosis, storage] = [() => results(state, scope.value), recurring, disks].map(
    (each) => new Panel(each),
  );
  const changes = new Panel(() => recentChanges(state));
  const run = () => [checks.reload("Running the checks on every node…"), diagnosis.load(), storage.load()];
  const save = () => download(`report-${fileStamp(state.health.at_ms)}.html`, () => post({ report: scope.value }));
  const actions = [
    button("Save report", save, { icon: "download" }),
    button("Run again", run, { icon: "restart", kind: "primary" }),
  ];
  run();
  return {
    content: [
      pageHeader("Validation", {
        subtitle: "Checks whether the cluster can fail over. Nothing is moved or changed.",
        actions,
      }),
      h("div.filters", { oninput: run }, field("Check", scope)),
      scopeProblem,
      checks.element,
      cardWith({ title: "Recurring problems", flush: true }, diagnosis.element),
      storage.element,
      cardWith({ title: "Recent changes", actions: link("history", "", "Full history"), flush: true }, changes.element),
    ],
    refresh: () => changes.load(),
  };
}
