// The Backups page: downloads of a backup, an export and the support archive, and uploads to restore or apply.

import { command, may, run } from "../../core/api.js";
import { bytes } from "../../core/format.js";
import {
  alarm,
  card,
  checkbox,
  columns,
  confirm,
  download,
  field,
  fill,
  form,
  h,
  link,
  pageHeader,
  row,
  submitButton,
} from "../../widgets/index.js";
import { decoded, fileStamp } from "./shared.js";

const FILE_BYTES_MAX = 32 << 20;
const SENT_BYTES_MAX = 1_000_000; // The console accepts requests of up to 1 MiB.

const passphraseInput = () => h("input", { type: "password", autocomplete: "new-password" });
const passphraseFile = (input) => (input.value ? { name: "PASSPHRASE-FILE", text: input.value } : null);
const lacksRole = (role) => h("p.muted", `This needs the role ${role}.`);

// A card whose form downloads a file. request() returns the command, whose value `file` has the name; see
// console/transfers.py.
function downloadCard(title, { text, role = "read-only", inputs, label, request }) {
  const [submit, problem] = [submitButton(label), h("div")];
  async function fetchFile() {
    if (submit.classList.contains("busy")) return;
    submit.classList.add("busy");
    try {
      const call = request();
      const { content } = await run(call);
      fill(problem);
      download(call.values.file.name, () => decoded(content));
    } catch (error) {
      fill(problem, alarm(error.message));
    }
    submit.classList.remove("busy");
  }
  return card(title, h("p", text), may(role) ? form(fetchFile, inputs, problem, row(submit)) : lacksRole(role));
}

function backupCard(fileName) {
  const [passphrase, again] = [passphraseInput(), passphraseInput()];
  const unencrypted = h("input");
  return downloadCard("Backup", {
    text: "The configuration with all keys and passwords, from which the cluster can be rebuilt. It does not contain the data of your services.",
    role: "administrator",
    inputs: [
      field("Passphrase", passphrase, "Encrypts the backup. A restore needs it."),
      field("Repeat the passphrase", again),
      checkbox("Do not encrypt", unencrypted, "Anyone who has the file then has the cluster's keys."),
    ],
    label: "Download backup",
    request() {
      if (passphrase.value !== again.value) throw new Error("The two passphrases differ. Type them again.");
      const name = fileName("backup", passphrase.value ? "zip.age" : "zip");
      const encryption = { "passphrase-file": passphraseFile(passphrase), unencrypted: unencrypted.checked };
      return command("config backup", { file: { name }, ...encryption });
    },
  });
}

function exportCard(fileName) {
  const defaults = h("input");
  return downloadCard("Export", {
    text: "The configuration as YAML, without secrets. Edit it, keep it in version control, or apply it to another cluster.",
    inputs: checkbox("Include default values", defaults, "Lists every property, also those that were never set."),
    label: "Download export",
    request: () =>
      command("config export", { file: { name: fileName("export", "yaml") }, "no-defaults": !defaults.checked }),
  });
}

function supportCard(fileName) {
  return downloadCard("Support archive", {
    text: "The logs of all nodes, events, states and a validation report. Keys and passwords are removed; names and addresses are not.",
    role: "operator",
    label: "Download support archive",
    request: () => command("log bundle", { file: { name: fileName("support", "zip") } }),
  });
}

// Returns the file compressed and in base64.
async function packed(file) {
  const tooLarge = new Error(
    `${file.name} (${bytes(file.size)}) is too large for the console. Use 'cluster config' in a terminal.`,
  );
  if (file.size > FILE_BYTES_MAX) throw tooLarge;
  const compressed = await new Response(file.stream().pipeThrough(new CompressionStream("gzip")))
    .arrayBuffer()
    .catch(() => {
      throw new Error(`${file.name} cannot be read, or has changed since you chose it. Choose it again.`);
    });
  const content = btoa(Array.from(new Uint8Array(compressed), (each) => String.fromCharCode(each)).join(""));
  if (content.length > SENT_BYTES_MAX) throw tooLarge;
  return content;
}

// A card whose form uploads a file and opens the preview. `upload` is "restore" or "apply".
function uploadCard(title, upload, cluster, { text, fileLabel, label, done }) {
  const [file, prune, problem] = [h("input", { type: "file", required: true }), h("input"), h("div")];
  const passphrase = upload === "restore" && passphraseInput();
  async function review() {
    const content = await packed(file.files[0]).catch((error) => error);
    if (content instanceof Error) return fill(problem, alarm(content.message));
    fill(problem);
    const { name } = file.files[0];
    const values = { file: { name, content }, prune: prune.checked, "passphrase-file": passphraseFile(passphrase) };
    confirm(`${label} ${name}`, () => command(`config ${upload}`, values), {
      typed: prune.checked && cluster,
      label,
      done,
      then: () => made.reset(),
    });
  }
  const made = form(
    review,
    field(fileLabel, file),
    passphrase && field("Passphrase of the backup", passphrase, "Only for an encrypted backup."),
    checkbox(
      `Delete what is not in the ${passphrase ? "backup" : "file"}`,
      prune,
      "Otherwise such groups and resources are kept.",
    ),
    problem,
    row(submitButton(`Review ${upload === "restore" ? "restore" : "changes"}`, "")),
  );
  return card(title, h("p", text), may("administrator") ? made : lacksRole("administrator"));
}

export function backups(state) {
  const cluster = state.cluster.name;
  const fileName = (what, ending) => `${cluster}-${what}-${fileStamp(state.health.at_ms)}.${ending}`;
  return {
    content: [
      pageHeader("Backups", {
        subtitle: [
          "Save and restore the configuration. To undo one change, use the ",
          link("history", "", "history"),
          ".",
        ],
      }),
      columns(
        backupCard(fileName),
        uploadCard("Restore a backup", "restore", cluster, {
          text: "Returns the configuration to that of a backup of this cluster. You see the impact before anything changes.",
          fileLabel: "Backup file",
          label: "Restore",
          done: "The backup was restored",
        }),
      ),
      columns(
        exportCard(fileName),
        uploadCard("Apply an export", "apply", cluster, {
          text: "Makes the configuration match a YAML file. You see the impact before anything changes.",
          fileLabel: "YAML file",
          label: "Apply",
          done: "The file was applied",
        }),
      ),
      supportCard(fileName),
    ],
  };
}
