// The frame around every page: the navigation, the account, and the bar with the health and the age of the data.

import { ago, plural } from "../core/format.js";
import { state } from "../core/live.js";
import { session } from "../core/session.js";
import { PAGES } from "../registry.js";
import { badge, button, fill, h, icon, joined, patch } from "../widgets/index.js";
import { currentRoute } from "./router.js";
import { signOut } from "./sign-in.js";

const element = (selector) => globalThis.document.querySelector(selector);
let headline = "";

export function startFrame() {
  element("#frame").hidden = false;
  addEventListener("page-opened", () => {
    showMenu(false);
    drawFrame();
  });
  addEventListener("keydown", (event) => event.key === "Escape" && showMenu(false));
  element("#column").addEventListener("click", (event) => event.target.closest("#menu") || showMenu(false));
  setInterval(drawBar, 1_000);
  drawFrame();
}

export function drawFrame() {
  const { cluster, health } = state;
  drawNavigation();
  drawAccount();
  drawBar();
  for (const each of globalThis.document.querySelectorAll("#alarm, .dialog-warning")) patch(each, warning());
  element("main").classList.toggle("stale", Boolean(state.error));
  if (!health) return;
  globalThis.document.title = `${cluster.name}: ${state.error ? "no connection" : health.headline}`;
  fill(element("#cluster"), cluster.name);
  // Screen readers announce changes of the headline. The first one would only repeat the page's heading.
  if (headline && headline !== health.headline) fill(element("#announcement"), health.headline);
  headline = health.headline;
}

// The console's settings have changed, and its process ends; see console/ending.py.
function successorNotice({ port, starts }) {
  if (!port) return "The console was turned off. To turn it on, run 'cluster config unset ConsolePort' on a node.";
  if (!starts) return "The console now runs only on demand. Run 'cluster console' on a node, and open the new link.";
  const address = Object.assign(new URL(location), { port });
  if (address.origin === location.origin) return "The console restarts with its new settings. Sign in again then.";
  return ["The console has moved. Continue at ", h("a", { href: address.href }, `${address.origin}/`), "."];
}

// Links to the consoles of the other nodes that were up when this one last answered. All nodes use the same port.
function otherConsoles({ cluster, health }) {
  const isUp = (node) => ["Up", "Paused"].includes(node.state) || !health.quorum.held;
  const others = health?.nodes.filter((node) => node.name !== cluster.node && node.addresses.length && isUp(node));
  const linkTo = ({ name, addresses: [address] }) => {
    const hostname = address.includes(":") ? `[${address}]` : address;
    return h("a", { href: Object.assign(new URL("/", location), { hostname }).href }, name);
  };
  if (!others?.length) return "";
  const signIn = "To start that console or to get a sign-in link, run 'cluster console' on its node.";
  return [" Otherwise try the console of another node: ", joined(others.map(linkTo)), `. ${signIn}`];
}

function warning() {
  const { cluster, error, successor } = state;
  if (successor) return successorNotice(successor);
  if (error) {
    const advice = "If the node has restarted, run 'cluster console' on it and open the new link.";
    return [`${error} This page shows the last known state. ${advice}`, otherConsoles(state)];
  }
  if (!cluster || cluster.holds_quorum) return "";
  return `${cluster.node} has no quorum. It cannot make changes, and does not know the state of the other nodes.`;
}

// On a phone the navigation is a drawer.
function showMenu(open) {
  element("#frame").classList.toggle("menu-open", open);
  element("#menu")?.setAttribute("aria-expanded", open);
  if (open) element("nav a").focus();
}

function drawNavigation() {
  const { entry } = currentRoute();
  const listed = PAGES.filter((each) => each.title);
  const item = ({ id, title, icon: name }) =>
    h("a", { href: `#${id}`, "aria-current": id === (entry.parent ?? entry.id) && "page" }, icon(name), title);
  const section = (title) => [
    title && h("div.nav-section", title),
    listed.filter((each) => each.section === title).map(item),
  ];
  patch(element("nav"), [...new Set(listed.map((each) => each.section))].map(section));
}

function drawAccount() {
  if (!session()) return;
  const { who, role } = session();
  patch(
    element("#account"),
    h("div", h("bdi", who), h("small", role)),
    button("Sign out", signOut, { icon: "sign-out", iconOnly: true, kind: "ghost", subject: who }),
  );
}

function drawBar() {
  const { cluster, health, error, updatedMs } = state;
  const isOpen = () => element("#frame").classList.contains("menu-open");
  const toggle = button("Menu", () => showMenu(!isOpen()), { icon: "menu", iconOnly: true, kind: "ghost" });
  toggle.id = "menu";
  toggle.setAttribute("aria-expanded", isOpen());
  const problems = health?.problem_count && !error ? plural(health.problem_count, "problem") : "";
  patch(
    element("#bar"),
    toggle,
    health && [
      h("bdi.bar-name", cluster.name),
      h("a.bar-health", { href: "#overview" }, badge(error ? "unknown" : health.health), problems),
      h("span.bar-source", `Seen by ${cluster.node}`, h("span", error ? `, ${ago(updatedMs)}` : ", live")),
    ],
  );
}
