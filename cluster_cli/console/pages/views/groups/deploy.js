// The form that deploys a YAML file.

import { command, may } from "../../core/api.js";
import { bytes } from "../../core/format.js";
import { openEditor } from "../../forms/editor.js";
import { alarm, button, field, fill, h } from "../../widgets/index.js";

const FILE_BYTES_MAX = 730 << 10; // The console accepts requests of up to 1 MiB.
const PASTED_NAME = "deployment.yaml";

async function textOf(file) {
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(`${file.name} (${bytes(file.size)}) is too large for the console. Deploy it from a terminal.`);
  }
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(await file.arrayBuffer());
  } catch {
    throw new Error(`${file.name} cannot be read as UTF-8 text. Choose a YAML file.`);
  }
}

function deployForm() {
  const chooser = h("input", { type: "file" });
  const text = h("textarea.mono", { required: true, rows: 10, spellcheck: "false", wrap: "off" });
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
    "min-healthy": minHealthy.value.trim() || null,
    "ready-timeout": readyTimeout.value.trim() || null,
  });
  const content = [
    field("File", chooser),
    problem,
    field("YAML", text, "Choose a file or paste it. Every group in it is deployed. It cannot refer to local files."),
    h(
      "details",
      h("summary", "Timing"),
      field("Minimum healthy time", minHealthy, "How long each instance must stay healthy, such as 30s."),
      field("Readiness timeout", readyTimeout, "Revert if an instance is not ready after this long."),
    ),
  ];
  return Promise.resolve({ content, commands: () => [command("deploy apply", values())] });
}

function deploy() {
  const intro = "The instances are replaced one at a time. If one fails, the previous revision is restored.";
  return openEditor("Deploy", deployForm, { intro, label: "Deploy" });
}

export const deployButton = () => may("administrator") && button("Deploy", deploy, { icon: "up" });
