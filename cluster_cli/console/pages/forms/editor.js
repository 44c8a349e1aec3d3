// The dialog around a form that changes something: Review opens the confirmation, and the form stays open behind it.

import {
  alarm, button, confirm, dialog, dialogButtons, fill, form, h, notice, submitButton,
} from "../widgets/index.js";

// load() returns the form:
//   content      its fields
//   commands()   the commands that make the change; none if nothing was edited
//   unchanged()  the values that the change relies on (optional; see shown() in values.js)
//   rebase()     reloads those values after someone else has changed them, and keeps what was typed
// `options` are passed to confirm().
export async function openEditor(title, load, options = {}) {
  const [body, problem] = [h("div"), h("div")];
  const cancel = () => button("Cancel", () => open.close());
  const open = dialog(title, body);
  fill(body, h("p.loading", { "aria-busy": true }, "Loading…"), dialogButtons(cancel()));
  const editor = await load().catch((error) => error);
  if (editor instanceof Error) return fill(body, alarm(editor.message), dialogButtons(cancel()));

  function tell(message) {
    fill(problem, message);
    problem.scrollIntoView({ block: "nearest" });
  }

  function failed(error) {
    if (error.code !== "property-changed" || !editor.rebase) return false;
    editor.rebase().then(
      () => tell(alarm(`${error.message} Your input is kept; check it and review it again.`)),
      (next) => tell(alarm(next.message)),
    );
    return true;
  }

  function review() {
    const commands = editor.commands();
    if (!commands.length) return tell(notice("idle", "You have not changed anything."));
    fill(problem);
    const accepted = () => open.close();
    confirm(title, () => commands, { ...options, unchanged: editor.unchanged?.(), failed, accepted });
  }

  fill(body, form(review, problem, editor.content, dialogButtons(cancel(), submitButton("Review"))));
  body.querySelector("input, select, textarea")?.focus();
}
