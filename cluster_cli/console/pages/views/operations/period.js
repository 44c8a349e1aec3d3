// The period of a list: the most recent time, a range in UTC, or for a log everything that is kept.

import { choice, field, h } from "../../widgets/index.js";

const ZOOM_MARGIN_MS = 2_000;
const RANGE = "range";
const ALL = "all";
const DAY_MS = 86_400_000;
const RECENT = [
  [10, "Last 10 minutes"],
  [60, "Last hour"],
  [1_440, "Last 24 hours"],
  [10_080, "Last 7 days"],
  [43_200, "Last 30 days"],
  [525_600, "Last year"],
];

const inputText = (ms) => new Date(ms).toISOString().slice(0, 19);
const msOf = (input) => Date.parse(`${input.value}Z`);

export class Period {
  select = choice([...RECENT, [RANGE, "Custom range"]], 1_440);
  from = h("input", { type: "datetime-local", step: 1 });
  to = h("input", { type: "datetime-local", step: 1 });
  rangeFields = [field("From (UTC)", this.from), field("To (UTC)", this.to)];
  fields = [field("Period", this.select), ...this.rangeFields];

  // now() returns the node's time, because the browser's clock may differ from it.
  constructor(now, { isLog = false } = {}) {
    this.now = now;
    if (isLog) {
      this.select.prepend(h("option", { value: ALL }, "All that is kept"));
      this.select.value = ALL;
    }
    this.select.addEventListener("input", () => this.showRange());
    this.showRange();
  }

  get isRange() {
    return this.select.value === RANGE;
  }

  get isAll() {
    return this.select.value === ALL;
  }

  // Returns { sinceMs, untilMs }, where an untilMs of 0 means now. Throws if the range is not usable.
  get span() {
    if (this.isAll) return { sinceMs: 0, untilMs: 0 };
    if (!this.isRange) return { sinceMs: this.now() - 60_000 * this.select.value, untilMs: 0 };
    const [sinceMs, untilMs] = [msOf(this.from), msOf(this.to)];
    if (sinceMs > 0 && sinceMs < untilMs && sinceMs < this.now()) return { sinceMs, untilMs };
    throw new Error("The range is not valid. Enter a start that is in the past and before the end.");
  }

  // The options of a command that select this period.
  get options() {
    return this.isRange ? { since: this.from.value, until: this.to.value } : { since: `${this.select.value}m` };
  }

  // Selects this range, with a margin on both sides.
  zoom(sinceMs, untilMs) {
    const marginMs = Math.max(Math.round((untilMs - sinceMs) / 10), ZOOM_MARGIN_MS);
    this.setRange(sinceMs - marginMs, untilMs + marginMs);
  }

  setRange(sinceMs, untilMs) {
    [this.select.value, this.from.value, this.to.value] = [RANGE, inputText(sinceMs), inputText(untilMs + 999)];
    this.showRange();
  }

  // The range starts out as the period that was shown last.
  showRange() {
    for (const each of this.rangeFields) each.hidden = !this.isRange;
    if (this.isRange) return;
    this.from.value = inputText(this.span.sinceMs || this.now() - DAY_MS);
    this.to.value = inputText(this.now() + 999);
  }
}
