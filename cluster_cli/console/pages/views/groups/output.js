// The card with the log of a resource or a group: the newest lines, followed with the cursor of Resource.logs.

import { may, post } from "../../core/api.js";
import {
  alarm, button, cardWith, checkbox, choice, empty, field, fill, h, highlighted, notice, patch,
} from "../../widgets/index.js";
import {
  LINES_SAVED, LINES_SHOWN, countText, missingNotes, saveLines, stamp, wordsOf,
} from "../operations/log-lines.js";
import { Period } from "../operations/period.js";
import { onFilterInput } from "../operations/shared.js";

const FOLLOW_MS = 1_000;
const TONES = { warning: "warn", error: "bad", cluster: "marker" };

const lineText = (line) => `${stamp(line.at_ms)} ${line.node} ${line.resource}: ${line.text}\n`;

export class OutputCard {
  search = h("input", { type: "search", maxlength: 200, placeholder: 'Words, or "a phrase"' });
  resource = h("select");
  footer = h("p.card-footer");
  follow = h("input", { checked: true });
  problems = h("div");
  list = h("div.log-lines.output", { tabindex: 0, role: "region", "aria-label": "Log lines" });
  element = h("div", { hidden: true });
  count = 0; // Of the lines that have arrived.
  cursor = "";
  turn = 0;
  timer = 0;

  constructor(name, state, { isGroup = false } = {}) {
    this.name = name;
    this.isGroup = isGroup;
    this.period = new Period(() => state.health.at_ms, { isLog: true });
    this.node = choice([["", "All nodes"], ...state.health.nodes.map((node) => node.name)]);
    this.offerResources([]);
    if (!may("operator")) {
      this.element.append(cardWith({ title: "Log" }, empty("Reading the log needs the role operator.")));
      return;
    }
    this.follow.onchange = () => this.read();
    const save = () => saveLines(`${name}.log`, () => this.findAll(), lineText);
    const actions = [checkbox("Follow", this.follow), button("Save matching lines", save, { icon: "download" })];
    const filters = h(
      "div.filters",
      { oninput: onFilterInput(() => this.clear(), () => !this.element.hidden && this.read()) },
      field("Search", this.search),
      isGroup && field("Resource", this.resource),
      field("Node", this.node),
      this.period.fields,
    );
    const parts = [filters, this.problems, this.list, this.footer];
    this.element.append(cardWith({ title: "Log", actions, flush: true }, parts));
    this.clear();
  }

  // A selected resource stays in the list after its deletion, because the cursor belongs to it.
  offerResources(resources) {
    const names = new Set(["", ...resources.map(({ name }) => name), this.resource.value]);
    const option = (name) => h("option", { value: name, "data-key": name }, name || "All resources");
    patch(this.resource, [...names].map(option));
  }

  clear() {
    this.stop();
    this.count = 0;
    this.cursor = "";
    fill(this.list, h("p.loading", { "aria-busy": true }, "Loading…"));
    fill(this.footer);
  }

  open() {
    if (!this.element.hidden) return;
    this.element.hidden = false;
    if (may("operator")) this.read();
  }

  close() {
    this.element.hidden = true;
    this.stop();
  }

  stop() {
    clearTimeout(this.timer);
    this.turn++;
  }

  async read() {
    this.stop();
    const turn = this.turn;
    const page = await this.nextPage().catch((error) => error);
    if (turn !== this.turn || !this.element.isConnected) return;
    if (page instanceof Error) this.showError(page);
    else this.add(page);
    if (page.more || this.follow.checked) this.timer = setTimeout(() => this.read(), page.more ? 0 : FOLLOW_MS);
  }

  // Throws if the period is not usable.
  get filter() {
    const { sinceMs, untilMs } = this.period.span;
    return {
      name: this.resource.value || this.name,
      group: this.isGroup && !this.resource.value,
      node: this.node.value,
      text: this.search.value,
      since_ms: sinceMs,
      until_ms: untilMs,
    };
  }

  // One line more than is shown tells whether the list is cut.
  async nextPage() {
    return await post({ output: { ...this.filter, lines: LINES_SHOWN + 1, cursor: this.cursor } });
  }

  // Returns the newest lines of the filter for an export. A program that keeps writing cannot prolong that.
  async findAll() {
    const request = { ...this.filter, lines: LINES_SAVED + 1, cursor: "" };
    const missing = {};
    let lines = [];
    let beganMs = 0;
    for (;;) {
      const page = await post({ output: request });
      beganMs ||= page.at_ms;
      request.cursor = page.cursor;
      Object.assign(missing, page.missing);
      lines = lines.concat(page.lines).slice(-request.lines);
      if (!page.more || page.lines.at(-1)?.at_ms > beganMs) break;
    }
    return { lines: lines.slice(-LINES_SAVED), isCut: lines.length > LINES_SAVED, missing };
  }

  showError(error) {
    fill(this.problems, alarm(error.message));
    if (!this.count) fill(this.list);
  }

  lineElement(line, words) {
    return h(
      `div.log-line.${TONES[line.kind] ?? ""}`,
      h("time", stamp(line.at_ms)),
      h("bdi.log-node", line.node),
      this.isGroup && h("bdi.log-resource", { title: line.resource }, line.resource),
      h("span.log-text", highlighted(line.text, words)),
    );
  }

  add({ lines, cursor, missing, more }) {
    const { list } = this;
    const words = wordsOf(this.search);
    fill(this.problems, missingNotes(missing).map((note) => notice("warn", note)));
    this.cursor = cursor;
    const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 24;
    const isFiltered = words.length > 0 || !this.period.isAll;
    const nothing = isFiltered ? "No lines match." : "Nothing has been logged yet.";
    if (!this.count) fill(list, !lines.length && empty(more ? "Searching…" : nothing));
    this.count += lines.length;
    list.append(...lines.slice(-LINES_SHOWN).map((line) => this.lineElement(line, words)));
    while (list.childElementCount > LINES_SHOWN) list.firstElementChild.remove();
    if (atEnd) list.scrollTop = list.scrollHeight;
    const shown = countText(Math.min(this.count, LINES_SHOWN), this.count > LINES_SHOWN);
    fill(this.footer, more ? "Searching…" : shown, " Times are in UTC.");
  }
}
