// The list of events on the History page, with its filters and the undoing of changes.

import { command, may, post, query } from "../../core/api.js";
import { timeText } from "../../core/format.js";
import { displayed } from "../../core/values.js";
import {
  badge,
  button,
  cardWith,
  choice,
  confirm,
  field,
  h,
  menu,
  moment,
  row,
  table,
} from "../../widgets/index.js";
import { Panel, onFilterInput, saveExport } from "./shared.js";
import { undoChange } from "./undo.js";

const CURSORS_PER_CHANGE = 1_000;
const KINDS = [
  ["", "All events"],
  ["changes", "Changes"],
  ["warning", "Warnings and errors"],
  ["error", "Errors"],
];

const fieldsByKind = new Map();

// Returns the events with units and words instead of the stored numbers of common properties in their messages.
async function withUnits(events) {
  const changes = events.flatMap((each) => each.changes).filter((each) => typeof each.old === "number");
  for (const kind of new Set(changes.map((each) => each.kind))) {
    if (!fieldsByKind.has(kind)) fieldsByKind.set(kind, await post({ fields: [kind] }));
  }
  const reworded = (event) => (message, { kind, name, old, new: now }) => {
    const spec = typeof old === "number" && fieldsByKind.get(kind).find((each) => each.name === name);
    const value = spec && valuesOf(event).find(({ fields }) => fields.name === name && fields.old === old);
    if (!value) return message;
    return message.replace(value.text, `${name} from ${displayed(spec, old)} to ${displayed(spec, now)}`);
  };
  return events.map((each) => ({ ...each, message: each.changes.reduce(reworded(each), each.message) }));
}

// Returns the facts of the values that the message of an event quotes.
function valuesOf({ facts }) {
  const event = facts?.message;
  return event?.fields?.values ?? [];
}

// Returns the last event before the change that this event belongs to. If it is unknown, the preview says so.
async function eventBefore({ cursor }) {
  const before = cursor - (cursor % CURSORS_PER_CHANGE);
  const { events } = await query("EventStream", "newest", 1, { before }).catch(() => ({ events: [] }));
  return events[0]?.cursor ?? before - 1;
}

function undoButtons(event, cluster) {
  if (!may("administrator") || !event.who || !event.changes.length) return null;
  const restore = async () => {
    const when = await eventBefore(event);
    confirm("Restore the whole configuration", () => command("config rollback", { when }), {
      intro: `This reverts the change of ${timeText(event.at_ms)} and every later one. Undo reverts a single change.`,
      typed: cluster,
      label: "Restore",
      danger: true,
      done: "The configuration was restored",
    });
  };
  const subject = `event ${event.cursor}`;
  return [
    !event.undone_by && button("Undo", () => undoChange(event.cursor), { subject }),
    menu(subject, [{ label: "Restore everything to before this", icon: "history", danger: true, run: restore }]),
  ];
}

function eventRow(event, cluster) {
  const marks = [
    event.severity !== "information" && badge(event.severity),
    event.undoes > 0 && event.changes.length > 0 && badge("Undo", "info"),
    event.undone_by > 0 && badge("Undone", "idle"),
  ];
  // The message of an undo names the change by this number.
  const number = event.who && event.changes.length > 0 && h("span.muted.nowrap", ` Change ${event.cursor}`);
  return [
    moment(event.at_ms),
    [marks.filter(Boolean).map((each) => [each, " "]), event.message, number],
    undoButtons(event, cluster),
  ];
}

export async function eventTable(events, cluster, whenEmpty) {
  const rows = (await withUnits(events)).map((each) => eventRow(each, cluster));
  return h("div.events", table(["Time", "Event", ""], rows, { empty: whenEmpty }));
}

export class EventList {
  search = h("input", { type: "search" });
  kind = choice(KINDS, "");
  user = h("input", { type: "search", autocapitalize: "off" });
  panel = new Panel(() => this.page());
  before = []; // For each step towards older events, the cursor at which its page ends.

  // object() returns the name that the page is filtered by.
  constructor(state, period, object) {
    Object.assign(this, { state, period, object });
    const save = () => saveExport("events.csv", () => post({ events_csv: this.filter }));
    const filters = [field("Search", this.search), field("Show", this.kind), field("User", this.user)];
    this.element = cardWith(
      {
        title: "Events",
        flush: true,
        actions: button("Save as CSV", save, { icon: "download" }),
      },
      h("div.filters", { oninput: onFilterInput(() => this.clear(), () => this.panel.load()) }, filters),
      this.panel.element,
    );
  }

  showChanges() {
    this.kind.value = "changes";
    this.kind.focus();
    this.clear();
    this.panel.load();
  }

  // Throws if the period is not usable.
  get filter() {
    const { sinceMs, untilMs } = this.period.span;
    const changes = this.kind.value === "changes";
    return {
      since_ms: sinceMs,
      until_ms: untilMs,
      object: this.object(),
      who: this.user.value.trim(),
      level: changes ? "" : this.kind.value,
      changes,
      text: this.search.value,
    };
  }

  clear() {
    this.before = [];
    this.panel.clear();
  }

  async page() {
    const { events, before: next, notes } = await post({ events: { ...this.filter, before: this.before.at(-1) ?? 0 } });
    const turn = (before) => () => {
      this.before = before;
      this.panel.load();
    };
    const buttons = [
      this.before.length > 0 && button("Newer", turn(this.before.slice(0, -1)), { icon: "up", subject: "events" }),
      next > 0 && button("Older", turn([...this.before, next]), { icon: "down", subject: "events" }),
    ].filter(Boolean);
    const nothing = next
      ? "None of the events searched so far matches. Older continues the search."
      : `No events match.${this.object() ? " Object takes a whole name." : ""}`;
    return [
      await eventTable(events, this.state.cluster.name, nothing),
      notes.length > 0 && h("p.card-footer", notes.join(" ")),
      buttons.length > 0 && h("div.card-footer", row(buttons)),
    ];
  }
}
