// The History page: events, outages and availability of a period. Its argument is the name of an object to filter by.

import { query } from "../../core/api.js";
import { button, field, fill, h, pageHeader } from "../../widgets/index.js";
import { inBackground } from "../groups/details.js";
import { downtime } from "./downtime.js";
import { EventList } from "./events.js";
import { Period } from "./period.js";
import { Panel, onFilterInput } from "./shared.js";

const DOWNTIME_GAP_MS = 2_000; // Availability is computed from the whole history.

// The filter works without suggestions, and the lists report a node that does not answer.
async function suggestNames(list, state) {
  const lists = await Promise.all([query("Group", "status"), query("Resource", "status")]).catch(() => []);
  const names = new Set([...state.health.nodes, ...lists.flat()].map(({ name }) => name));
  fill(list, [...names].map((name) => h("option", { value: name })));
}

export function history(state, argument) {
  const period = new Period(() => state.health.at_ms);
  const object = h("input", { type: "search", list: "history-objects", value: argument, placeholder: "All" });
  const names = h("datalist", { id: "history-objects" });
  object.addEventListener("focus", () => suggestNames(names, state), { once: true });
  const events = new EventList(state, period, () => object.value.trim());
  const outages = new Panel(() => downtime(state, period, object.value.trim(), zoom));
  const clear = () => [outages, events].forEach((each) => each.clear());
  const load = () => Promise.all([outages.load(), events.panel.load()]);
  const refreshOutages = inBackground(() => outages.load(), DOWNTIME_GAP_MS);

  function showOutages() {
    outages.element.focus({ preventScroll: true });
    outages.element.scrollIntoView();
  }

  function zoom(sinceMs, untilMs) {
    period.zoom(sinceMs, untilMs);
    clear();
    load().then(showOutages);
  }

  outages.element.tabIndex = -1;
  outages.element.className = "outages";
  return {
    content: [
      pageHeader("History", {
        subtitle: "Events, outages and availability. All times are in UTC.",
        actions: [
          button("Show changes", () => events.showChanges(), { icon: "edit" }),
          button("Show outages", showOutages, { icon: "down" }),
        ],
      }),
      h("div.filters", { oninput: onFilterInput(clear, load) }, period.fields, field("Object", object)),
      names,
      events.element,
      outages.element,
    ],
    refresh() {
      refreshOutages();
      return events.panel.load();
    },
  };
}
