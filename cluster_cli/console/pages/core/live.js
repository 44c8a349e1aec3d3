// The live state of the cluster. A long poll returns as soon as something changes, and otherwise every few seconds.

import { post } from "./api.js";
import { sessionStarted } from "./session.js";

const OVERDUE_MS = 8_000; // The page then warns, but keeps waiting: a busy node would never finish a repeated poll.
const POLL_TIMEOUT_MS = 30_000;
const RETRY_MS = 1_000;
const GAP_MS = 20;
const RELOAD = "reload";

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const NOTHING_KNOWN = [-1, false]; // The node answers such a poll at once.
let poll = null;
let known = NOTHING_KNOWN;

export const state = {
  cluster: null, // Cluster.status
  health: null, // Insight.health
  roles: {}, // The role of each command; see roles.js.
  matching: "", // Only groups whose names contain this text are listed.
  cost_ms: 0, // How long the node took to compute the health.
  updatedMs: 0,
  error: "", // Why the state may be out of date.

  reload() {
    known = NOTHING_KNOWN; // Between two polls there is nothing to abort.
    poll?.abort(RELOAD);
  },
};

export async function watch(changed) {
  const notify = () => {
    try {
      changed();
    } catch (error) {
      reportError(error); // A fault in one page must not end the updates.
    }
  };
  for (;;) {
    await sessionStarted();
    poll = new AbortController();
    const limit = setTimeout(() => poll.abort(), POLL_TIMEOUT_MS);
    const overdue = setTimeout(() => {
      state.error = "This node does not answer.";
      notify();
    }, OVERDUE_MS);
    try {
      const reply = await post({ watch: [...known, state.matching] }, { signal: poll.signal, repeat: false });
      Object.assign(state, reply, { updatedMs: Date.now(), error: "" });
      known = [reply.cluster.index, reply.cluster.holds_quorum];
    } catch (error) {
      known = NOTHING_KNOWN;
      if (poll.signal.reason === RELOAD || error.code === "session-ended") continue;
      state.error = error.message;
    } finally {
      clearTimeout(limit);
      clearTimeout(overdue);
    }
    notify();
    // Pausing for as long as the report took keeps a large, busy cluster from spending all its time on reports.
    await pause(state.error ? RETRY_MS : Math.min(state.cost_ms, RETRY_MS) + GAP_MS);
  }
}
