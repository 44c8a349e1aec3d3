// The forms of fence devices. Their fields come from the metadata of the agent.

import { commandOn, post, query } from "../../core/api.js";
import { settingsOf } from "../../core/values.js";
import { Control, arranged } from "../../forms/controls.js";
import { openEditor } from "../../forms/editor.js";
import { editPrivateProperties } from "../../forms/properties.js";
import { alarm, choice, field, fill, h } from "../../widgets/index.js";

const FIRST_AGENT = "fence_ipmilan";
// Most devices need these parameters, although few agents mark them as required.
const USUAL = ["ip", "username", "password"];

function specOf({ name, doc, default: fallback, choices, required, secret }, usual) {
  const [isFlag, prominent] = [String(choices) === "0,1", usual.includes(name)];
  const shared = { name, help: doc, unit: "", required: required && !fallback, prominent, default: null, choices: [] };
  if (secret) return { ...shared, control: "secret" };
  if (isFlag) return { ...shared, control: "flag", default: Number(["1", "true"].includes(fallback.toLowerCase())) };
  return { ...shared, control: "text", default: fallback, choices: choices.map((each) => [each, each]) };
}

function specsOf({ parameters }) {
  // A device with port_as_ip controls one machine, and its "plug" is only another name for "ip".
  const hasPlugs = !parameters.some((each) => each.name === "port_as_ip");
  const usual = hasPlugs ? [...USUAL, "plug"] : USUAL;
  const rank = ({ name }) => (usual.includes(name) ? usual.indexOf(name) : usual.length);
  return parameters.map((each) => specOf(each, usual)).sort((one, other) => rank(one) - rank(other));
}

async function agentForm(agent) {
  const metadata = await query("Fence", "agent", agent);
  const controls = specsOf(metadata).map((spec) => new Control(spec));
  return { controls, element: h("div", h("p.muted", metadata.description), arranged(controls)) };
}

// Returns the choice of an agent with that agent's fields. Switching back to an agent restores what was typed.
async function agentChooser() {
  const agents = await query("Fence", "agents");
  if (!agents.length) {
    throw new Error(
      "No fence agent is installed on this node. Install the package fence-agents (on Ubuntu, fence-agents-base).",
    );
  }
  const [agent, settings, forms] = [choice(agents, FIRST_AGENT), h("div"), new Map()];
  agent.onchange = async () => {
    const chosen = agent.value;
    fill(settings, h("p.loading", { "aria-busy": true }, "Loading…"));
    try {
      if (!forms.has(chosen)) forms.set(chosen, await agentForm(chosen));
      if (chosen === agent.value) settings.replaceChildren(forms.get(chosen).element);
    } catch (error) {
      if (chosen === agent.value) fill(settings, alarm(error.message));
    }
  };
  await agent.onchange();
  return {
    content: [field("Agent", agent, "It must be installed on every node."), settings],
    name: () => agent.value,
    controls: () => forms.get(agent.value)?.controls ?? [],
  };
}

export function addFenceDevice(nodes, firstNode) {
  const load = async () => {
    const [agent, common] = await Promise.all([agentChooser(), post({ fields: ["fence"] })]);
    const [name, node] = [h("input", { required: true, autocomplete: "off" }), choice(nodes, firstNode)];
    const policies = common.map((spec) => new Control(spec));
    return {
      content: [
        field("Device name", name),
        field("Node", node, "The node that this device powers off."),
        agent.content,
        h("details", h("summary", "Action, order and timeout"), policies.map((each) => each.element)),
      ],
      commands() {
        const values = { settings: settingsOf(policies), parameter: settingsOf(agent.controls()) };
        return [commandOn("fence", name.value.trim(), "create", { ...values, node: node.value, agent: agent.name() })];
      },
    };
  };
  return openEditor("Add a fence device", load, { label: "Create", done: "The fence device was created; test it now" });
}

export function editFenceParameters({ name, agent }) {
  const load = async () => specsOf(await query("Fence", "agent", agent));
  return editPrivateProperties("fence", name, load, { title: "Parameters" });
}
