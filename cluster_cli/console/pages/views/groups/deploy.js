// The forms that deploy a YAML file, or settings of one resource.

import { command, post } from "../../core/api.js";
import { bytes } from "../../core/format.js";
import { mayRun } from "../../core/roles.js";
import { arranged } from "../../forms/controls.js";
import { openEditor } from "../../forms/editor.js";
import { loadPrivate, propertyControls } from "../../forms/properties.js";
import { alarm, button, checkbox, field, fill, h, notice } from "../../widgets/index.js";

const FILE_BYTES_MAX = 730 << 10; // The console accepts requests of up to 1 MiB.
const PASTED_NAME = "deployment.yaml";
const EMPTY_HELP = "Choose a file or paste it. Every group in it is deployed. It cannot refer to local files.";
const PRESENT_HELP = "Edit it, or choose a file. Secrets are left out, and keep their values unless you add new ones.";
const OPTIONS = {
  intro: "Each instance is updated in turn. If one fails, the previous revision is restored.",
  label: "Deploy",
};

// What was typed for each group's last deployment, until one succeeds. It may have secrets, so it stays in this page.
const drafts = new Map();

async function textOf(file) {
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(`${file.name} (${bytes(file.size)}) is too large for the console. Deploy it from a terminal.`);
  }
  const data = await file.arrayBuffer().catch(() => {
    throw new Error(`${file.name} cannot be read, or has changed since you chose it. Choose it again.`);
  });
  const content = btoa(Array.from(new Uint8Array(data), (byte) => String.fromCharCode(byte)).join(""));
  return post({ yaml: { name: file.name, content } });
}

// `group` is empty on the list of groups, where the form starts without a text.
async function deployForm(group) {
  const loadPresent = () => (group ? post({ yaml: { group } }) : "");
  const chooser = h("input", { type: "file" });
  const text = h("textarea.mono", { required: true, rows: 10, spellcheck: "false", wrap: "off" });
  const variables = h("textarea.mono", { rows: 2, spellcheck: "false", placeholder: "RELEASE=1.2" });
  const prune = h("input");
  const minHealthy = h("input", { placeholder: "The group's MinHealthyTime" });
  const readyTimeout = h("input", { placeholder: "5min" });
  const problem = h("div");
  chooser.onchange = async () => {
    if (!chooser.files.length) return;
    text.value = "";
    fill(problem);
    try {
      text.value = await textOf(chooser.files[0]);
    } catch (error) {
      fill(problem, alarm(error.message));
    }
  };
  const fields = [text, variables, minHealthy, readyTimeout];
  const kept = h("div");
  async function startOver() {
    try {
      text.value = await loadPresent();
    } catch (error) {
      return fill(problem, alarm(error.message));
    }
    drafts.delete(group);
    fill(kept);
  }
  const draft = drafts.get(group);
  if (draft) {
    fields.forEach((input, at) => (input.value = draft.texts[at]));
    prune.checked = draft.prune;
    const discard = button(group ? "Load the present YAML" : "Clear the YAML", startOver);
    fill(kept, notice("info", "This is the text that you last reviewed, which has not been deployed. ", discard));
  } else {
    text.value = await loadPresent();
  }
  const values = () => ({
    file: { name: chooser.files[0]?.name ?? PASTED_NAME, text: text.value },
    var: variables.value.split("\n").map((line) => line.trim()).filter(Boolean),
    prune: prune.checked || null,
    "min-healthy": minHealthy.value.trim() || null,
    "ready-timeout": readyTimeout.value.trim() || null,
  });
  const content = [
    kept,
    field("File", chooser),
    problem,
    field("YAML", text, group ? PRESENT_HELP : EMPTY_HELP),
    field("Variables", variables, "One NAME=VALUE on each line, which replaces ${NAME} in the file."),
    checkbox("Prune", prune, "Delete the resources that the file's groups no longer have."),
    h(
      "details",
      h("summary", "Timing"),
      field("Minimum healthy time", minHealthy, "How long each instance must stay healthy, such as 30s."),
      field("Readiness timeout", readyTimeout, "Revert if an instance is not ready after this long."),
    ),
  ];
  function commands() {
    drafts.set(group, { texts: fields.map((input) => input.value), prune: prune.checked });
    return [command("deploy apply", values())];
  }
  return { content, commands };
}

export function deployButton(group = "") {
  const options = { ...OPTIONS, then: () => drafts.delete(group) };
  const open = () => openEditor("Deploy", () => deployForm(group), options);
  return mayRun("deploy apply") && button("Deploy", open, { icon: "upload" });
}

export function deploySettings(resource, type) {
  async function load() {
    const { controls, settings, emptied, unchanged, rebase } = await propertyControls(await loadPrivate(resource, type));
    const call = () => command("deploy set", { resource, settings: settings(), unset: emptied() });
    const commands = () => (controls.some((control) => control.edited) ? [call()] : []);
    return { content: arranged(controls), commands, unchanged, rebase };
  }
  return openEditor(`Deploy settings of ${resource}`, load, OPTIONS);
}
