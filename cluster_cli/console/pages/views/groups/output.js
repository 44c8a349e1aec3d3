// The card with the log of a resource or a group: the newest lines, followed with the cursor of Resource.logs.

import { may, post } from "../../core/api.js";
import { plural } from "../../core/format.js";
import {
  alarm, button, cardWith, checkbox, choice, download, empty, field, fill, h, highlighted, notice, patch,
} from "../../widgets/index.js";
import { onFilterInput } from "../operations/shared.js";

const FIRST_LINES = 200;
const SEARCHED_LINES = 20_000;
const LINES_MAX = 1_000;
const FOLLOW_MS = 1_000;
const TONES = { warning: "warn", error: "bad", cluster: "marker" };

const stamp = (ms) => new Date(ms).toISOString().slice(0, 23).replace("T", " ");
const lineText = (line) => `${stamp(line.at_ms)} ${line.node} ${line.resource}: ${line.text}\n`;

export class OutputCard {
  search = h("input", { type: "search", placeholder: "Words that a line must contain" });
  resource = h("select");
  footer = h("p.card-footer");
  follow = h("input", { checked: true });
  problems = h("div");
  list = h("div.log-lines.output", { tabindex: 0, role: "region", "aria-label": "Log lines" });
  element = h("div", { hidden: true });
  lines = [];
  cursor = "";
  turn = 0;
  timer = 0;

  constructor(name, nodes, { isGroup = false } = {}) {
    this.name = name;
    this.isGroup = isGroup;
    this.node = choice([["", "All nodes"], ...nodes.map((node) => node.name)]);
    this.offerResources([]);
    if (!may("operator")) {
      this.element.append(cardWith({ title: "Log" }, empty("Reading the log needs the role operator.")));
      return;
    }
    this.follow.onchange = () => this.read();
    const save = () => download(`${name}.log`, () => this.lines.map(lineText).join(""));
    const actions = [checkbox("Follow", this.follow), button("Save these lines", save, { icon: "download" })];
    const filters = h(
      "div.filters",
      { oninput: onFilterInput(() => this.clear(), () => !this.element.hidden && this.read()) },
      field("Search", this.search),
      isGroup && field("Resource", this.resource),
      field("Node", this.node),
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

  get words() {
    return this.search.value.split(/\s+/).filter(Boolean);
  }

  clear() {
    this.stop();
    this.lines = [];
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
    const output = {
      name: this.resource.value || this.name,
      group: this.isGroup && !this.resource.value,
      node: this.node.value,
      text: this.search.value,
      lines: this.words.length ? SEARCHED_LINES : FIRST_LINES,
      cursor: this.cursor,
    };
    const page = await post({ output }).catch((error) => error);
    if (turn !== this.turn || !this.element.isConnected) return;
    if (page instanceof Error) this.showError(page);
    else this.add(page);
    if (page.more || this.follow.checked) this.timer = setTimeout(() => this.read(), page.more ? 100 : FOLLOW_MS);
  }

  showError(error) {
    fill(this.problems, alarm(error.message));
    if (!this.lines.length) fill(this.list);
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
    const { list, words } = this;
    const gap = ([node, why]) => notice("warn", `Lines from ${node} are missing: ${why}.`);
    fill(this.problems, Object.entries(missing).map(gap));
    this.cursor = cursor;
    const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 24;
    const nothing = words.length ? "No lines match." : "Nothing has been logged yet.";
    if (!this.lines.length) fill(list, !lines.length && empty(more ? "Searching…" : nothing));
    this.lines = [...this.lines, ...lines].slice(-LINES_MAX);
    list.append(...lines.map((line) => this.lineElement(line, words)));
    while (list.childElementCount > LINES_MAX) list.firstElementChild.remove();
    if (atEnd) list.scrollTop = list.scrollHeight;
    const scope = words.length > 0 && `The search covers the last ${plural(SEARCHED_LINES, "line")}. `;
    const cut = this.lines.length === LINES_MAX ? "The newest " : "";
    fill(this.footer, `${cut}${plural(this.lines.length, "line")}. `, scope, "Times are in UTC.");
  }
}
