// The application shell: sign-in, routing, the header with the data's source and age, and live updates.

import { post, session } from "./api.js";
import { group, maintenance, now as nowPage } from "./overview.js";
import { history as historyPage, reports } from "./history.js";
import { newService } from "./forms.js";
import { alarm, field, fill, form, h } from "./widgets.js";

const PAGES = { now: nowPage, group, history: historyPage, maintenance, new: newService, reports };
const POLL_TIMEOUT_MS = 8_000;
const element = (selector) => document.querySelector(selector);
const pause = (ms) => new Promise((over) => setTimeout(over, ms));
const now = { index: -1, holds_quorum: false, matching: "", reload };
let [page, updatedMs, polling, watching] = [null, 0, null, false];

function reload() {
  now.index = -1;
  polling?.abort("again");
}

// Shows the page that the URL names. On each change its draw() runs at once. Its refresh(), which sends requests, runs
// after the previous refresh has finished.
function open() {
  const [name, about = ""] = location.hash.slice(1).split("=");
  if (name === "ticket") return enter({ ticket: about });
  if (!session() || !now.page) return;
  page = (Object.hasOwn(PAGES, name) ? PAGES[name] : nowPage)(now, decodeURIComponent(about));
  element("main").replaceChildren(...page.content);
  element("main").focus({ preventScroll: true });
  for (const link of element("nav").children) link.ariaCurrent = link.hash === `#${name || "now"}` ? "page" : null;
  changed(page);
}

async function changed(shown) {
  shown.draw?.();
  shown.outdated = true;
  while (shown.outdated && !shown.refreshing && shown === page) {
    [shown.outdated, shown.refreshing] = [false, true];
    await shown.refresh?.();
    await pause(500);
    shown.refreshing = false;
  }
}

function warn(text) {
  fill(element("#alarm"), text);
  element("main").classList.toggle("stale", Boolean(text));
}

function showAge() {
  const age = `${Math.round((Date.now() - updatedMs) / 1000)} s ago`;
  fill(element("#view"), page && `seen by ${now.node}, ${age}, ${now.holds_quorum ? "with" : "without"} quorum`);
}

async function watch() {
  if (watching) return;
  watching = true;
  while (session()) {
    const poll = (polling = new AbortController());
    const limit = setTimeout(() => poll.abort(), POLL_TIMEOUT_MS);
    try {
      const reply = await post({ ask: ["Cluster", "next_page", now.index, now.holds_quorum, now.matching] }, poll);
      Object.assign(now, reply, { page: reply.page ?? now.page });
      updatedMs = Date.now();
      warn(now.holds_quorum ? "" : `${now.node} has no quorum: ${now.note}. This is its last known state.`);
      document.title = `${now.name}: ${now.holds_quorum ? now.page.sentence : "no quorum"}`;
      fill(element("#cluster"), now.name);
      fill(element("#announcement"), now.page.sentence);
      if (!page) open();
      else if (reply.page) changed(page);
      showAge();
    } catch (error) {
      now.index = -1;
      if (poll.signal.reason !== "again" && session()) {
        warn(`${error.message} This page may be out of date; try the console of another node.`);
        await pause(1_000);
      }
    }
    clearTimeout(limit);
    await pause(20);
  }
  watching = false;
}

function begin() {
  element("nav").hidden = element("#leave").hidden = false;
  fill(element("#leave"), `Sign out ${session().who}`);
  page = null;
  reload();
  watch();
}

async function enter(how) {
  if (how.ticket) history.replaceState(null, "", "#now");
  const entered = await post(how, { path: "/enter" }).catch(() => null);
  if (entered) {
    sessionStorage.session = JSON.stringify(entered);
    begin();
  }
}

function showSignIn({ detail }) {
  const account = h("input", { autocomplete: "username", required: "" });
  const password = h("input", { type: "password", autocomplete: "current-password", required: "" });
  sessionStorage.clear();
  reload();
  page = null;
  warn("");
  element("nav").hidden = element("#leave").hidden = true;
  element("dialog")?.close();
  fill(element("main"), h("section", h("h1", "Sign in"), alarm(detail.error),
    h("p", "Run this command to get a one-time sign-in link:"), h("pre", "cluster /console"),
    detail.passwords && form(() => enter({ account: account.value, password: password.value }),
      field("Account", account), field("Password", password), h("button.first", "Sign in"))));
}

addEventListener("hashchange", open);
addEventListener("signed-out", showSignIn);
element("#leave").onclick = () => post({ leave: true }).catch(() => {});
setInterval(showAge, 1_000);
if (location.hash.startsWith("#ticket=")) open();
else if (session()) begin();
else enter({});
