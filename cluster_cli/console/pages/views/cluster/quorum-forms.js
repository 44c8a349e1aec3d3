// The forms that change the quorum mode and the witness.

import { command } from "../../core/api.js";
import { shown } from "../../core/values.js";
import { openEditor } from "../../forms/editor.js";
import { checkbox, choice, field, fill, h } from "../../widgets/index.js";

// The key in MODES for a quorum type of the health report, such as "majority node set".
export const modeOf = (type) => Object.keys(MODES).find((each) => type.includes(each));

// The keys are the arguments of `cluster quorum set`.
export const MODES = {
  majority: ["Majority", "More than half of the votes are needed. A witness breaks a tie."],
  disk: ["Quorum disk", "The node that holds a shared disk has quorum, even if it is the last node."],
  local: ["Local quorum", "A single node keeps the configuration on its own disk. No other node can join."],
};
const KINDS = { majority: "majority node set", disk: "quorum disk", local: "local quorum" };

const DISK_HELP = `A device, a file on a share, or iscsi://HOST/TARGET/LUN. If it is empty, a suitable disk is chosen.`;
const ERASE_HELP = "Overwrites the data on that disk, which is otherwise refused. The disk of a resource is never erased.";
const WITNESS_HELP = `witness://HOST for the witness daemon, s3://BUCKET?region=REGION, azure://ACCOUNT/CONTAINER, or a
  directory on a share that every node mounts and no node serves. If it is empty, the witness is removed.`;
const CREDENTIAL_HELP = `Only for a URL: the line from "clussvc witness add", ACCESS_KEY_ID:SECRET_ACCESS_KEY, or an
  Azure account key or SAS token. If you change nothing else, it replaces the present credential.`;

export function changeMode(present) {
  const options = { done: "The quorum was changed" };
  const load = async () => {
    const mode = choice(Object.entries(MODES).map(([value, [label]]) => [value, label]), present);
    const [path, help] = [h("input.mono", { autocomplete: "off" }), h("p.muted")];
    const erase = h("input", { onchange: () => (path.required = erase.checked) });
    const disk = h("div", field("Disk", path, DISK_HELP), checkbox("Erase the disk", erase, ERASE_HELP));
    mode.onchange = () => {
      disk.hidden = path.disabled = mode.value !== "disk";
      fill(help, MODES[mode.value][1]);
    };
    mode.onchange();
    const commands = () => {
      const place = !disk.hidden && path.value.trim();
      // The confirmation opens after this, and asks for the name of the disk that it would erase.
      options.typed = options.danger = erase.checked && place;
      if (place) return [command("quorum set", { kind: "disk", path: place, erase: erase.checked })];
      return mode.value === present ? [] : [command("quorum set", { kind: mode.value })];
    };
    const unchanged = () => [shown("cluster", "", "QuorumKind", KINDS[present])];
    return { content: [field("Mode", mode), help, disk], commands, unchanged };
  };
  return openEditor("Change the quorum mode", load, options);
}

export function changeWitness(present) {
  const load = async () => {
    const path = h("input.mono", { value: present, autocomplete: "off" });
    const credential = h("input", { type: "password", autocomplete: "new-password" });
    const commands = () => {
      const [place, secret] = [path.value.trim(), credential.value.trim()];
      const file = secret ? { name: "CREDENTIAL-FILE", text: secret } : null;
      if (place === present) return file ? [command("quorum set-witness-credential", { file })] : [];
      if (!place) return [command("quorum unset-witness")];
      return [command("quorum set-witness", { location: place, "credential-file": file })];
    };
    const content = [field("Witness location", path, WITNESS_HELP), field("Credential", credential, CREDENTIAL_HELP)];
    return { content, commands, unchanged: () => [shown("cluster", "", "Witness", present)] };
  };
  return openEditor("Change the witness", load, { done: "The witness was changed" });
}
