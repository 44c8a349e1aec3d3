// The Logs page: the service logs of all nodes, and the output of programs. Its argument is the name of a node.

import { may, post, query } from "../../core/api.js";
import {
  Tabs,
  alarm,
  button,
  cardWith,
  checkbox,
  choice,
  empty,
  field,
  fill,
  h,
  highlighted,
  notice,
  pageHeader,
  patch,
  show,
} from "../../widgets/index.js";
import { OutputCard } from "../groups/output.js";
import { LINES_SAVED, LINES_SHOWN, countText, missingNotes, saveLines, stamp, wordsOf } from "./log-lines.js";
import { Period } from "./period.js";
import { editSettings } from "./setting-sections.js";
import { fileStamp, needsRole, onFilterInput } from "./shared.js";

const FOLLOW_MS = 1_500;
const OVERLAP_MS = 5_000;
const JITTER_MS = 100;
const LEVELS = [
  ["debug", "All"],
  ["info", "Info and above"],
  ["warning", "Warnings and errors"],
  ["error", "Errors"],
];
const TONES = { warning: "warn", error: "bad", critical: "bad" };

const source = (line) => (line.event_key ? "cluster" : line.node);
const lineText = (line) => `${stamp(line.at_ms)} UTC ${source(line)} ${line.level} [${line.event}] ${line.text}\n`;

function lineElement(line, words) {
  return h(
    `div.log-line.${TONES[line.level] ?? ""}`,
    { "data-key": `${line.at_ms} ${line.node}` },
    h("time", stamp(line.at_ms)),
    h("bdi.log-node", source(line)),
    h("span.log-level", line.level),
    h("span.log-text", h("b", highlighted(line.event, words)), " ", highlighted(line.text, words)),
  );
}

// Returns the time from which to read again. It is shortly before the last reading, because lines arrive late, and not
// near a known line, because the correction for a node's clock differs slightly between readings.
function resumeTime(lines, readMs) {
  let sinceMs = readMs - OVERLAP_MS;
  for (const { at_ms } of lines.toReversed()) {
    if (Math.abs(at_ms - sinceMs) < JITTER_MS && sinceMs > readMs - 2 * OVERLAP_MS) sinceMs = at_ms - JITTER_MS;
  }
  return sinceMs;
}

class LogView {
  search = h("input", { type: "search", maxlength: 200, placeholder: 'Words, or "a phrase"' });
  level = choice(LEVELS, "info");
  follow = h("input", { checked: true });
  problems = h("div");
  list = h("div.log-lines", { tabindex: 0, role: "region", "aria-label": "Log lines" });
  footer = h("p.card-footer");
  lines = [];
  missing = []; // The nodes that did not answer last time.
  cut = false; // Whether older lines match too.
  isOpen = false;
  atEnd = true;
  scrollTop = 0;
  readMs = 0;
  turn = 0;
  timer = 0;

  constructor(state, selected, actions) {
    this.period = new Period(() => state.health.at_ms, { isLog: true });
    this.node = choice([["", "All nodes"], ...state.health.nodes.map((each) => each.name)], selected);
    this.list.onscroll = () => this.scrolled();
    this.follow.onchange = () => (this.follow.checked ? this.read() : this.stop());
    const filters = [
      field("Search", this.search),
      field("Node", this.node),
      field("Level", this.level),
      this.period.fields,
    ];
    const restart = onFilterInput(() => this.clear(), () => this.isOpen && this.read());
    this.element = cardWith(
      { title: "Service log", actions, flush: true },
      h(
        "div.filters",
        { oninput: ({ target }) => target !== this.follow && restart() },
        filters,
        checkbox("Follow", this.follow),
      ),
      this.problems,
      this.list,
      this.footer,
    );
    this.clear();
  }

  open() {
    if (this.isOpen) return;
    this.isOpen = true;
    this.read();
  }

  close() {
    this.isOpen = false;
    this.stop();
  }

  clear() {
    clearTimeout(this.timer);
    this.turn++;
    Object.assign(this, { lines: [], missing: [], cut: false, atEnd: true, readMs: 0 });
    fill(this.list, h("p.loading", { "aria-busy": true }, "Loading…"));
  }

  stop() {
    clearTimeout(this.timer);
    if (this.readMs) this.turn++;
  }

  async read() {
    clearTimeout(this.timer);
    const turn = ++this.turn;
    const sinceMs = this.readMs && resumeTime(this.lines, this.readMs);
    const reply = await this.find(LINES_SHOWN, sinceMs).catch((error) => error);
    if (turn !== this.turn) return;
    if (reply instanceof Error) {
      fill(this.problems, alarm(reply.message));
      if (!this.readMs) fill(this.list);
    } else {
      this.add(reply, sinceMs);
    }
    if (this.follow.checked && this.isOpen) this.timer = setTimeout(() => this.read(), FOLLOW_MS);
  }

  // Returns the newest lines of the filter, leaving out those before notBeforeMs.
  async find(lines, notBeforeMs = 0) {
    const { sinceMs, untilMs } = this.period.span;
    const filter = { text: this.search.value, node: this.node.value, level: this.level.value };
    const reply = await post({ logs: { ...filter, since_ms: Math.max(sinceMs, notBeforeMs), until_ms: untilMs, lines } });
    return { ...reply, isCut: reply.is_cut };
  }

  add({ lines, isCut, missing, now_ms }, sinceMs) {
    // The older lines of a node that answers again have not been read yet.
    const hasReturned = this.missing.some((node) => !Object.hasOwn(missing, node));
    this.missing = Object.keys(missing);
    const silent = (node) => Object.hasOwn(missing, node) && !lines.some((each) => each.node === node);
    const kept = this.lines.filter((each) => each.at_ms < sinceMs || silent(each.node));
    // A node that lags logs an event later than the others, perhaps after it has been listed.
    const listed = new Set(kept.map((each) => each.event_key).filter(Boolean));
    const all = [...kept, ...lines.filter((each) => !listed.has(each.event_key))].sort((a, b) => a.at_ms - b.at_ms);
    this.cut ||= isCut || all.length > LINES_SHOWN;
    this.lines = all.slice(-LINES_SHOWN);
    this.readMs = hasReturned ? 0 : now_ms;
    fill(this.problems, missingNotes(missing).map((note) => notice("warn", note)));
    this.draw();
  }

  // The list stays at its end until the user scrolls up, even if a narrower window makes it longer.
  scrolled() {
    const { scrollTop, scrollHeight, clientHeight } = this.list;
    this.atEnd = scrollHeight - scrollTop - clientHeight < 24 || (this.atEnd && scrollTop >= this.scrollTop);
    this.scrollTop = scrollTop;
  }

  draw() {
    const { list, lines } = this;
    const words = wordsOf(this.search);
    const nothing = "No lines of the service log match. The output of programs is on the tab Programs.";
    patch(list, lines.length ? lines.map((each) => lineElement(each, words)) : empty(nothing));
    if (this.atEnd) list.scrollTop = list.scrollHeight;
    this.scrollTop = list.scrollTop;
    fill(this.footer, countText(lines.length, this.cut), " Times are in UTC. Events of the whole cluster are listed once.");
  }
}

// The tab with the resource logs of one group at a time.
function programsTab(state) {
  const [picker, body] = [h("div.filters"), h("div")];
  let output = null;
  async function choose(name) {
    output?.close();
    const card = name ? new OutputCard(name, state, { isGroup: true }) : null;
    output = card;
    body.replaceChildren(card?.element ?? "");
    if (!card) return;
    card.open();
    const group = await query("Group", "health", name).catch(() => null); // The card reports the cause.
    card.offerResources(group?.resources ?? []);
  }
  async function groupField() {
    const names = (await query("Group", "status")).map((group) => group.name);
    const select = choice([["", "Choose a group"], ...names]);
    select.onchange = () => choose(select.value);
    return field("Group", select);
  }
  const refresh = () => (picker.querySelector("select") ? output?.open() : show(picker, groupField));
  return { title: "Programs", content: [picker, body], refresh, close: () => output?.close() };
}

export function logs(state, argument) {
  if (!may("operator")) return needsRole("Logs", "operator");
  const save = () => saveLines(`cluster-${fileStamp(state.health.at_ms)}.log`, () => view.find(LINES_SAVED), lineText);
  const actions = [
    button("Save matching lines", save, { icon: "download" }),
    may("administrator") && button("Log settings", () => editSettings("Logging"), { icon: "edit" }),
  ];
  const view = new LogView(state, argument, actions);
  const tabs = new Tabs("Logs", [
    { title: "Cluster", content: view.element, refresh: () => view.open(), close: () => view.close() },
    programsTab(state),
  ]);
  const content = [pageHeader("Logs"), tabs.list, tabs.panels];
  return { content, refresh: () => tabs.refresh(), close: () => tabs.close() };
}
