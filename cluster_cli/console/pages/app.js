// The entry point: signs in, then connects the live state to the frame and to the current page.

import { drawFrame, startFrame } from "./core/frame.js";
import { state, watch } from "./core/live.js";
import { openPage, updatePage } from "./core/router.js";
import { sessionStarted } from "./core/session.js";
import { signInAtStart, takeTicket } from "./core/sign-in.js";
import { closeDialogs } from "./widgets/dialogs.js";

await signInAtStart();
startFrame();

addEventListener("hashchange", (event) => {
  if (takeTicket(new URL(event.oldURL).hash) || !state.health) return;
  // A page depends on the user's role, so it cannot be built while the sign-in dialog is open.
  if (closeDialogs()) sessionStarted().then(openPage);
  else history.pushState(null, "", event.oldURL); // Back cannot be cancelled, so the page's address is added again.
});

watch(() => {
  drawFrame();
  if (state.health) updatePage();
});
