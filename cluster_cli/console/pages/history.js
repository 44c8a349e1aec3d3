// The History and Reports pages.

import { query, confirm, may, post } from "./api.js";
import {
  button, card, choice, download, field, findings, form, h, moment, pill, sentences, show, table, showDialog,
} from "./widgets.js";

const SPANS = { "10 minutes": 10, "1 hour": 60, "1 day": 1_440, "1 week": 10_080, "1 year": 525_600 };

function lane({ kind, name, gaps }, sinceMs, untilMs) {
  const share = (ms) => (100 * (Math.min(Math.max(ms ?? untilMs, sinceMs), untilMs) - sinceMs)) / (untilMs - sinceMs);
  const seconds = (gap) => Math.max((gap.ended_ms ?? untilMs) - gap.began_ms, 0) / 1000;
  const mark = (gap) => {
    const label = `${name}, ${seconds(gap).toFixed(1)} s: ${gap.cause}`;
    const content = async () => sentences(await query("Insight", "explain", name, "", gap.began_ms, "", kind));
    const made = h(`button.${gap.planned ? "busy" : "bad"}`, { title: label, "aria-label": label, onclick: () => showDialog(name, content) });
    Object.assign(made.style, { left: `${share(gap.began_ms)}%`, width: `${share(gap.ended_ms) - share(gap.began_ms)}%` });
    return made;
  };
  const total = gaps.reduce((sum, gap) => sum + seconds(gap), 0);
  return [h("bdi", name), h("div.lane", gaps.map(mark)), `${gaps.length} ×, ${total.toFixed(1)} s`];
}

export function history(state) {
  const [lanes, events, span, about, by] = [h("div"), h("div"), choice(Object.keys(SPANS)), h("input"), h("input")];
  const words = () => ["events", `/since:${SPANS[span.value]}m`, about.value && `/object:${about.value}`, by.value && `/by:${by.value}`]
    .filter(Boolean);
  const back = (event) => confirm("Restore the configuration from before this change", () => [`/restore:${event.cursor - 1}`, "/yes"], { typed: state.name });
  const row = (event) => [moment(event.at_ms),
    [event.severity !== "information" && pill(event.severity, event.severity), " ", event.message],
    may("administrator") && event.who && event.name.endsWith(".properties") && button("Roll back", () => back(event), `to before ${event.cursor}`)];
  const refresh = () => Promise.all([
    show(lanes, async () => {
      const sinceMs = Date.now() - 60_000 * SPANS[span.value];
      const rows = (await query("Insight", "outages", sinceMs)).map((each) => lane(each, sinceMs, Date.now()));
      return rows.length ? table(["Object", `Last ${span.value}; select an outage for details`, "Downtime"], rows) : h("p", "No outages.");
    }),
    show(events, async () => table(["Time", "Event", ""], (await post({ words: words() })).data.events.reverse().map(row))),
  ]);
  const save = () => download("events.csv", async () => `\ufeff${(await post({ words: [...words(), "/limit:1000", "/csv"] })).text}`);
  span.value = "1 day";
  span.onchange = refresh;
  return {
    content: [
      h("h1", "History"),
      form(refresh, h("div.row", field("Time", span), field("Object", about), field("User", by), h("button", "Show"), button("Save as CSV", save))),
      card("Outages", lanes),
      card("Recent events", events),
    ],
    refresh,
  };
}

export function reports() {
  const [validation, diagnosis, changes] = [h("div"), h("div"), h("div")];
  const run = () => {
    for (const [element, method] of [[validation, "validate"], [diagnosis, "diagnose"]]) {
      element.replaceChildren();
      show(element, async () => findings(await query("Insight", method)));
    }
  };
  run();
  return {
    content: [
      h("h1", "Reports"),
      h("div.row", button("Run again", run), button("Save report", () => download("report.html", () => post({ file: "report" }))),
        button("Export configuration", () => download("cluster.yaml", () => post({ file: "configuration" })))),
      card("Recurring problems", diagnosis), card("Validation", validation), card("Recent changes", changes),
    ],
    refresh: () => show(changes, async () => sentences(await query("Insight", "explain", "", "changes"))),
  };
}
