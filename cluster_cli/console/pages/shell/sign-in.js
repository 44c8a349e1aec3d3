// Signing in and out. The sign-in dialog covers the page without replacing it, so that open forms keep their input.

import { send } from "../core/api.js";
import { askOtherTabs, browserId, leaveInAllTabs, session, sessionStarted, startSession } from "../core/session.js";
import { alarm, codeBlock, field, fill, form, h, submitButton } from "../widgets/index.js";

const TICKET = "#ticket=";
const problem = h("div");
let shown = null;

async function enter(proof) {
  const unreachable = { answer: { error: "This node does not answer." } };
  const { answer } = await send("/enter", { ...proof, browser: browserId() }).catch(() => unreachable);
  if (answer.ok) startSession(answer.ok, { replaces: "ticket" in proof || "password" in proof });
  else if (!session()) showSignIn(answer);
}

// Uses the ticket of a sign-in link if the URL has one, and replaces it with `hash`. Returns whether there was one.
export function takeTicket(hash) {
  if (!location.hash.startsWith(TICKET)) return false;
  const ticket = location.hash.slice(TICKET.length);
  globalThis.history.replaceState(null, "", hash || "#overview");
  return enter({ ticket });
}

// Tries the link, the other tabs and the client certificate, and resolves once there is a session.
export async function signInAtStart() {
  const onLink = () => takeTicket("");
  addEventListener("hashchange", onLink);
  if (location.hash.startsWith(TICKET)) {
    await takeTicket("");
  } else if (sessionStorage.getItem("signed-out")) {
    showSignIn(JSON.parse(sessionStorage.getItem("signed-out")));
  } else if (!session()) {
    askOtherTabs();
    await enter({});
  }
  sessionStorage.removeItem("signed-out");
  await sessionStarted();
  removeEventListener("hashchange", onLink);
}

// Ends the sessions of all tabs.
export async function signOut() {
  const request = { leave: true, browser: browserId() };
  const { answer } = await send("/ask", request, { token: session()?.pass }).catch(() => ({
    answer: { error: "This node did not answer, so the session may still be valid; see 'cluster session list'." },
  }));
  leaveInAllTabs(answer);
}

function passwordForm() {
  const account = h("input", { autocomplete: "username", required: true });
  const password = h("input", { type: "password", autocomplete: "current-password", required: true });
  return form(
    () => enter({ account: account.value, password: password.value }),
    field("Account", account),
    field("Password", password),
    submitButton("Sign in"),
  );
}

function linkForm() {
  const link = h("input", { required: true, autocomplete: "off", spellcheck: "false" });
  return form(
    () => enter({ ticket: link.value.trim().split(TICKET).pop() }),
    h("p.muted", "Run this command on the node to get a one-time link. Open the link, or paste it here."),
    codeBlock("cluster console"),
    field("Sign-in link", link),
    submitButton("Use link"),
  );
}

async function showSignIn({ error, passwords }) {
  fill(problem, error && alarm(error));
  if (shown) return;
  const hasOpenForm = globalThis.document.querySelector("dialog, main form");
  shown = h(
    "dialog.sign-in",
    { "aria-label": "Sign in", oncancel: (event) => event.preventDefault() },
    h("img", { src: "icon.svg", alt: "", width: 44, height: 44 }),
    h("h1", "Sign in to the cluster"),
    problem,
    hasOpenForm && h("p", "Your input is kept. You can continue after signing in."),
    passwords && passwordForm(),
    linkForm(),
  );
  shown.onclose = () => session() || shown.showModal();
  globalThis.document.body.append(shown);
  shown.showModal();
  await sessionStarted();
  shown.onclose = null; // The event comes later, when this session may have ended too.
  shown.close();
  shown.remove();
  shown = null;
}

addEventListener("session-ended", ({ detail }) => {
  showSignIn(detail);
  askOtherTabs();
});
