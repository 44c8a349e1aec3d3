// The forms that deploy a YAML file, or settings of one resource.

import { command, may, post } from "../../core/api.js";
import { bytes } from "../../core/format.js";
import { arranged } from "../../forms/controls.js";
import { openEditor } from "../../forms/editor.js";
import { loadPrivate, propertyControls } from "../../forms/properties.js";
import { alarm, button, checkbox, field, fill, h } from "../../widgets/index.js";

const FILE_BYTES_MAX = 730 << 10; // The console accepts requests of up to 1 MiB.
const PASTED_NAME = "deployment.yaml";
const OPTIONS = {
  intro: "The instances are replaced one at a time. If one fails, the previous revision is restored.",
  label: "Deploy",
};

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

function deployForm() {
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
  const values = () => ({
    file: { name: chooser.files[0]?.name ?? PASTED_NAME, text: text.value },
    var: variables.value.split("\n").map((line) => line.trim()).filter(Boolean),
    prune: prune.checked || null,
    "min-healthy": minHealthy.value.trim() || null,
    "ready-timeout": readyTimeout.value.trim() || null,
  });
  const content = [
    field("File", chooser),
    problem,
    field("YAML", text, "Choose a file or paste it. Every group in it is deployed. It cannot refer to local files."),
    field("Variables", variables, "One NAME=VALUE on each line, which replaces ${NAME} in the file."),
    checkbox("Prune", prune, "Delete the resources that the file's groups no longer have."),
    h(
      "details",
      h("summary", "Timing"),
      field("Minimum healthy time", minHealthy, "How long each instance must stay healthy, such as 30s."),
      field("Readiness timeout", readyTimeout, "Revert if an instance is not ready after this long."),
    ),
  ];
  return Promise.resolve({ content, commands: () => [command("deploy apply", values())] });
}

export function deployButton() {
  return may("administrator") && button("Deploy", () => openEditor("Deploy", deployForm, OPTIONS), { icon: "upload" });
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
