// The entry point: signs in, then connects the live state to the frame and to the current page.

import { state, watch } from "./core/live.js";
import { sessionStarted } from "./core/session.js";
import { drawFrame, startFrame } from "./shell/frame.js";
import { openPage, updatePage } from "./shell/router.js";
import { signInAtStart, takeTicket } from "./shell/sign-in.js";
import { closeDialogs } from "./widgets/dialogs.js";

await signInAtStart();
startFrame();

addEventListener("hashchange", (event) => {
  if (takeTicket(new URL(event.oldURL).hash) || !state.health) return;
  // A page depends on the user's role, so it cannot be built while the sign-in dialog is open.
  if (closeDialogs()) sessionStarted().then(openPage);
  // Back cannot be cancelled, so the page's address is added again.
  else globalThis.history.pushState(null, "", event.oldURL);
});

watch(() => {
  drawFrame();
  if (state.health) updatePage();
});
