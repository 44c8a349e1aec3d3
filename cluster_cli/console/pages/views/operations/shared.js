// Pieces that the pages for diagnostics and administration share.

import { alarm, card, download, empty, fill, h, pageHeader, patch, toast } from "../../widgets/index.js";

const TYPING_PAUSE_MS = 250;

// An element that shows the result of request(). An answer that arrives after a later one was requested is dropped.
export class Panel {
  element = h("div", h("p.loading", { "aria-busy": true }, "Loading…"));
  turn = 0;

  constructor(request) {
    this.request = request;
  }

  async load() {
    const turn = ++this.turn;
    const content = await this.request().catch((error) => error);
    if (turn !== this.turn) return;
    if (!(content instanceof Error)) return patch(this.element, content);
    // The last known content stays below the error.
    this.element.querySelector(":scope > .loading, :scope > [role=alert]")?.remove();
    this.element.prepend(alarm(content.message));
  }

  // Drops the content and any pending answer. Call it as soon as the user asks for something else, so that the old
  // content cannot be taken for the answer.
  clear(text = "Loading…") {
    this.turn++;
    fill(this.element, h("p.loading", { "aria-busy": true }, text));
  }

  reload(text) {
    this.clear(text);
    return this.load();
  }
}

// Returns the input handler of a filter. It calls clear() at once, and load() when the user has paused typing. load()
// must not reset anything, because a live update may have filled the page by then, and the user may have moved on.
export function onFilterInput(clear, load) {
  let timer = 0;
  return () => {
    clear();
    clearTimeout(timer);
    timer = setTimeout(load, TYPING_PAUSE_MS);
  };
}

// The view for a user who lacks the role that the whole page needs.
export function needsRole(title, role) {
  const text = `This page needs the role ${role}. An administrator can grant it on the Access page.`;
  return { content: [pageHeader(title), card("", empty(text))] };
}

// Saves the rows of a filter. request() returns { text, notes }, and the notes say which rows the file lacks.
export function saveExport(name, request) {
  return download(name, async () => {
    const { text, notes } = await request();
    if (notes.length) toast(`${name} is incomplete`, { tone: "warn", notes });
    return name.endsWith(".csv") ? `\ufeff${text}` : text;
  });
}

// A time for a file name, such as 20261231-2359.
export const fileStamp = (ms) => new Date(ms).toISOString().slice(0, 16).replace(/[-:]/g, "").replace("T", "-");

export const decoded = (base64) => Uint8Array.from(atob(base64), (each) => each.charCodeAt(0));
