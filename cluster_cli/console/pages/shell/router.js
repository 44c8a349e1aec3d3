// Shows the page that the URL names (#id or #id=argument), and keeps it up to date.
//
// A view returns its `content` and up to three functions. draw() runs at once on every change. refresh() may send
// requests; it runs after a change, but never twice at once. close() runs when the user leaves the page.

import { state } from "../core/live.js";
import { PAGES } from "../registry.js";
import { pageHash } from "../widgets/tabs.js";

const REFRESH_GAP_MS = 100;
let page = null;

export function currentRoute() {
  const [id, ...rest] = pageHash().slice(1).split("=");
  const entry = PAGES.find((each) => each.id === id) ?? PAGES[0];
  try {
    return { entry, argument: decodeURIComponent(rest.join("=")) };
  } catch {
    return { entry, argument: rest.join("=") };
  }
}

export function openPage() {
  const { entry, argument } = currentRoute();
  const main = globalThis.document.querySelector("main");
  page?.close?.();
  page = entry.view(state, argument);
  main.replaceChildren(...page.content.flat().filter(Boolean));
  main.focus({ preventScroll: true });
  globalThis.scrollTo(0, 0);
  dispatchEvent(new Event("page-opened"));
  update(page);
}

export function updatePage() {
  if (page) update(page);
  else openPage();
}

async function update(shown) {
  shown.draw?.();
  shown.outdated = true;
  if (shown.refreshing) return;
  shown.refreshing = true;
  try {
    while (shown.outdated && shown === page) {
      const startMs = performance.now();
      shown.outdated = false;
      await shown.refresh?.();
      // A page with slow requests waits as long as they took, so that it cannot keep the service busy.
      await new Promise((resolve) => setTimeout(resolve, Math.max(REFRESH_GAP_MS, performance.now() - startMs)));
    }
  } finally {
    shown.refreshing = false;
  }
}
