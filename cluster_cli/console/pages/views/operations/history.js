// The History page: events, outages and availability of a period. Its argument is the name of an object to filter by.

import { button, field, h, pageHeader } from "../../widgets/index.js";
import { inBackground } from "../groups/details.js";
import { downtime } from "./downtime.js";
import { EventList } from "./events.js";
import { Period } from "./period.js";
import { Panel, onFilterInput } from "./shared.js";

const DOWNTIME_GAP_MS = 2_000; // Availability is computed from the whole history.

export function history(state, argument) {
  const period = new Period(() => state.health.at_ms);
  const object = h("input", { type: "search", list: "history-objects", value: argument, placeholder: "All" });
  const names = [...state.health.nodes, ...state.health.groups].map(({ name }) => h("option", { value: name }));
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
      h("datalist", { id: "history-objects" }, names),
      events.element,
      outages.element,
    ],
    refresh() {
      refreshOutages();
      return events.panel.load();
    },
  };
}
