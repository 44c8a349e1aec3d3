// Around all pages: coming in, which page is shown, whose view it is and how old, and keeping it up to date.

import { post, visit } from "./cluster.js";
import { group, maintenance, now as nowPage } from "./present.js";
import { history as historyPage, reports } from "./past.js";
import { newService } from "./forms.js";
import { alarm, field, fill, form, h } from "./parts.js";

const PAGES = { now: nowPage, group, history: historyPage, maintenance, new: newService, reports };
const SILENCE_MS = 8_000;
const element = (selector) => document.querySelector(selector);
const pause = (ms) => new Promise((over) => setTimeout(over, ms));
const now = { index: -1, holds_quorum: false, matching: "", lookAgain };
let [page, heardMs, looking, watches] = [null, 0, null, false];

function lookAgain() {
  now.index = -1;
  looking?.abort("again");
}

// A page has its content; at each change draw() comes at once, and refresh(), which asks, when its last one is over.
function open() {
  const [name, about = ""] = location.hash.slice(1).split("=");
  if (name === "ticket") return enter({ ticket: about });
  if (!visit() || !now.page) return;
  page = (Object.hasOwn(PAGES, name) ? PAGES[name] : nowPage)(now, decodeURIComponent(about));
  element("main").replaceChildren(...page.content);
  element("main").focus({ preventScroll: true });
  for (const link of element("nav").children) link.ariaCurrent = link.hash === `#${name || "now"}` ? "page" : null;
  changed(page);
}

async function changed(shown) {
  shown.draw?.();
  shown.outdated = true;
  while (shown.outdated && !shown.asks && shown === page) {
    [shown.outdated, shown.asks] = [false, true];
    await shown.refresh?.();
    await pause(500);
    shown.asks = false;
  }
}

function warn(text) {
  fill(element("#alarm"), text);
  element("main").classList.toggle("stale", Boolean(text));
}

function tellAge() {
  const age = `${Math.round((Date.now() - heardMs) / 1000)} s ago`;
  fill(element("#view"), page && `seen by ${now.node}, ${age}, ${now.holds_quorum ? "with" : "without"} quorum`);
}

async function watch() {
  if (watches) return;
  watches = true;
  while (visit()) {
    const look = (looking = new AbortController());
    const limit = setTimeout(() => look.abort(), SILENCE_MS);
    try {
      const said = await post({ ask: ["Cluster", "next_page", now.index, now.holds_quorum, now.matching] }, look);
      Object.assign(now, said, { page: said.page ?? now.page });
      heardMs = Date.now();
      warn(now.holds_quorum ? "" : `${now.node} has no quorum: ${now.note}. This is what it knew last.`);
      document.title = `${now.name}: ${now.holds_quorum ? now.page.sentence : "no quorum"}`;
      fill(element("#cluster"), now.name);
      fill(element("#said"), now.page.sentence);
      if (!page) open();
      else if (said.page) changed(page);
      tellAge();
    } catch (error) {
      now.index = -1;
      if (look.signal.reason !== "again" && visit()) {
        warn(`${error.message} What you see may be old; the console of another node may know more.`);
        await pause(1_000);
      }
    }
    clearTimeout(limit);
    await pause(20);
  }
  watches = false;
}

function begin() {
  element("nav").hidden = element("#leave").hidden = false;
  fill(element("#leave"), `Sign out ${visit().who}`);
  page = null;
  lookAgain();
  watch();
}

async function enter(how) {
  if (how.ticket) history.replaceState(null, "", "#now");
  const entered = await post(how, { path: "/enter" }).catch(() => null);
  if (entered) {
    sessionStorage.visit = JSON.stringify(entered);
    begin();
  }
}

function door({ detail }) {
  const account = h("input", { autocomplete: "username", required: "" });
  const password = h("input", { type: "password", autocomplete: "current-password", required: "" });
  sessionStorage.clear();
  lookAgain();
  page = null;
  warn("");
  element("nav").hidden = element("#leave").hidden = true;
  element("dialog")?.close();
  fill(element("main"), h("section", h("h1", "Sign in"), alarm(detail.error),
    h("p", "This command prints a link that lets you in once:"), h("pre", "cluster /console"),
    detail.passwords && form(() => enter({ account: account.value, password: password.value }),
      field("Account", account), field("Password", password), h("button.first", "Sign in"))));
}

addEventListener("hashchange", open);
addEventListener("shut-out", door);
element("#leave").onclick = () => post({ leave: true }).catch(() => {});
setInterval(tellAge, 1_000);
if (location.hash.startsWith("#ticket=")) open();
else if (visit()) begin();
else enter({});
