// Requests to the console server.

import { forgetSession, session, sessionStarted } from "./session.js";

const ROLES = ["read-only", "operator", "administrator"];
const TIMEOUT_MS = 150_000; // Longer than CALL_TIMEOUT_S, for which the console waits for the cluster service.
const CHANGE_TIMEOUT_MS = 1_800_000; // The console itself applies a document that is too large for an operation.
const OPERATION_POLL_MS = 1_000;
const RESULT_POLL_MS = 400;
const RESULT_SILENCE_MS = 60_000;

export const may = (role) => ROLES.indexOf(session()?.role) >= ROLES.indexOf(role);
export const query = (...request) => post({ ask: request });

// A declared command with its named values; see console/calls.py.
export const command = (words, values = {}) => ({ command: words, values });

// A command about one object, as in commandOn("group", "WEB", "move", { node }).
export function commandOn(kind, name, verb, values = {}) {
  if (kind === "cluster") return command(`config ${verb}`, values);
  return command(`${kind} ${verb}`, { [kind === "fence" ? "device" : kind]: name, ...values });
}

// Runs a command without a preview. Changes should go through confirm().
export const run = async (call) => resultOf(await post({ commands: [call] }));

// Returns the final reply of a command that is still waiting for its result; see console/following.py.
export async function resultOf(first) {
  let reply = first;
  let answeredMs = performance.now();
  while (reply.following) {
    await new Promise((resolve) => setTimeout(resolve, RESULT_POLL_MS));
    try {
      reply = await post({ result: reply.following });
      answeredMs = performance.now();
    } catch (error) {
      if (!error.transient || performance.now() - answeredMs > RESULT_SILENCE_MS) throw error;
    }
  }
  return reply;
}

// Returns an operation once it has ended. The node may restart meanwhile, so a request without an answer is repeated.
export async function operationEnded(number) {
  for (;;) {
    const operation = await query("Operation", "show", number).catch((error) => error);
    if (operation.ended) return operation;
    if (operation.code === "operation-not-found") throw operation;
    await new Promise((resolve) => setTimeout(resolve, OPERATION_POLL_MS));
  }
}

// Sends one request and returns { status, answer }.
export async function send(path, body, { token = "", signal = AbortSignal.timeout(TIMEOUT_MS) } = {}) {
  const headers = { Authorization: `Bearer ${token}` };
  const response = await fetch(path, { method: "POST", headers, signal, body: JSON.stringify(body) });
  return { status: response.status, answer: await response.json() };
}

// Sends a request within the session. If the session has ended, the user is asked to sign in, and a query is then
// repeated. A change is never repeated, because the session may have ended after the change was made.
export async function post(body, { signal, changes = false, repeat = !changes } = {}) {
  for (;;) {
    await sessionStarted();
    const token = session().pass;
    const limit = signal ?? AbortSignal.timeout(changes ? CHANGE_TIMEOUT_MS : TIMEOUT_MS);
    const { status, answer } = await send("/ask", body, { token, signal: limit }).catch(() => {
      const message = `This node does not answer${changes ? "; the change may have been made" : ""}.`;
      throw Object.assign(new Error(message), { transient: true });
    });
    if (status !== 401) {
      const { error, code, risks } = answer;
      if ("error" in answer) throw Object.assign(new Error(error), { code, risks, transient: status === 503 });
      return answer.ok;
    }
    if (session()?.pass === token) {
      forgetSession();
      dispatchEvent(new CustomEvent("session-ended", { detail: answer }));
    }
    if (!repeat) {
      await sessionStarted();
      throw Object.assign(new Error("Your session had ended. Check the preview, then confirm again."), {
        code: "session-ended",
      });
    }
  }
}
