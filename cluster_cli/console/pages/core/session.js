// The session of this tab. Its token is kept in sessionStorage and sent in a header, never in a cookie.
//
// Open tabs hand the session to a new one over a BroadcastChannel. Only pages of the same origin, which includes the
// port, can use that channel, and no credential is left in the browser once the last tab is closed.
//
// The server knows which sessions belong to one browser. It ends all of them when the user signs out or signs in anew,
// also those of tabs that are not listening.

const tabs = new BroadcastChannel("session");
const waiting = new Set();

export const session = () => JSON.parse(sessionStorage.getItem("session"));

const userOf = (granted) => granted && `${granted.role} ${granted.who}`;
let pageUser = userOf(session()); // The user for whom this page has loaded data.

// A random id that the tabs of this browser share. It grants nothing.
export function browserId() {
  if (!localStorage.getItem("browser")) localStorage.setItem("browser", crypto.randomUUID());
  return localStorage.getItem("browser");
}

// Reloads the page, so that nothing that its user saw or typed stays in the tab.
function startOver() {
  for (const each of document.querySelectorAll("dialog")) each.remove(); // An edited form would hold the page.
  location.reload();
}

// Shows the sign-in dialog with the server's answer, instead of signing in with a certificate again.
function leave(answer) {
  forgetSession();
  sessionStorage.setItem("signed-out", JSON.stringify(answer));
  startOver();
}

export function leaveInAllTabs(answer) {
  tabs.postMessage({ signedOut: answer });
  leave(answer);
}

// `replaces` says that the server has ended the other sessions of this browser.
export function startSession(granted, { share = true, replaces = false } = {}) {
  sessionStorage.setItem("session", JSON.stringify(granted));
  if (share) tabs.postMessage({ granted, replaces });
  pageUser ??= userOf(granted);
  if (pageUser !== userOf(granted)) return startOver();
  for (const resolve of waiting) resolve();
  waiting.clear();
}

export function forgetSession() {
  sessionStorage.removeItem("session");
}

// Resolves as soon as this tab has a session.
export function sessionStarted() {
  return session() ? Promise.resolve() : new Promise((resolve) => waiting.add(resolve));
}

export function askOtherTabs() {
  tabs.postMessage({ wanted: true });
}

tabs.onmessage = ({ data }) => {
  if (data.signedOut) leave(data.signedOut);
  if (data.wanted && session()) tabs.postMessage({ granted: session() });
  // Take a replacement now: its sender may be reloading when this tab would find its session ended, and ask.
  if (data.granted && (data.replaces || !session())) startSession(data.granted, { share: false });
};
