// The cluster's private properties, by subject. They have no declaration, so their form fields are described here.
// The service checks the values; see clussvc/model/user_input/known_settings.py.

import { query } from "../../core/api.js";
import { MASK, textOf, undeclared } from "../../core/values.js";
import { openEditor } from "../../forms/editor.js";
import { extraProperties } from "../../forms/extras.js";
import { propertyForm } from "../../forms/properties.js";

const ASK = ["Cluster", "private"];
const LOG_LEVELS = [
  [0, "critical"],
  [1, "error"],
  [2, "warning"],
  [3, "info"],
  [4, "debug"],
  [5, "debug (5)"],
];

const setting = (name, help, more = {}) => ({ ...undeclared({ name }), help, ...more });

export const OTHER = "Other properties";
export const SECTIONS = {
  Notifications: [
    setting("NotifyEvents", "The events that are sent, by severity, name or number.", {
      default: "warning,error,group.moved,node.up",
    }),
    setting("NotifyMail", "Email addresses, separated by commas."),
    setting(
      "NotifyWebhook",
      "A URL that receives the events as JSON, or the path of a file on each node that contains one.",
    ),
    setting("NotifyWebhookHeaders", "Secret headers, such as Authorization.", { control: "entries" }),
    setting("NotifyProgram", "A command that receives the events as JSON on standard input."),
    setting("NotifyCaFile", "A PEM file on each node with more certificate authorities that mail and webhook trust."),
  ],
  "Mail server": [
    setting("NotifyMailServer", "The mail relay, as HOST or HOST:PORT.", { default: "localhost" }),
    setting("NotifyMailSecurity", "If it is not set: TLS on port 465, STARTTLS with a login, and otherwise none.", {
      control: "choice",
      choices: [
        ["", "not set"],
        ["starttls", "STARTTLS"],
        ["tls", "TLS"],
        ["none", "none"],
      ],
    }),
    setting("NotifyMailUser", "The user name at the relay."),
    setting("NotifyMailPassword", "The password at the relay.", { control: "secret" }),
    setting("NotifyMailFrom", "The sender. The default is clussvc@ and the node's host name."),
  ],
  "Console and metrics": [
    setting("ConsolePort", "Every node always serves the console on this port. Empty: only on demand. 0: never.", {
      control: "number",
    }),
    setting("ConsoleCertificate", "The path, on each node, of a file with a TLS certificate and its key."),
    setting("ConsolePasswords", "Local accounts can sign in with their password (PAM).", {
      control: "flag",
      default: 0,
    }),
    setting("HttpApi", "Every node serves the HTTP API on the console's port.", { control: "flag", default: 0 }),
    setting("MetricsPort", "The port of Prometheus metrics and health checks, without authentication.", {
      control: "number",
    }),
  ],
  Changes: [
    setting("AllowCheckTimeouts", "Accept a change of a resource even if its check times out.", {
      control: "flag",
      default: 0,
    }),
  ],
  Logging: [
    setting("ClusterLogLevel", "The lowest level that the service log records.", {
      control: "choice",
      choices: LOG_LEVELS,
      default: 3,
    }),
    setting("ClusterLogSize", "The size of the service log on each node.", {
      control: "number",
      unit: "MiB",
      default: 8,
    }),
    setting(
      "ClusterLogTrace",
      "Components to trace, separated by commas: heartbeats, networks, log, quorum, resources, fencing, commands.",
    ),
    setting("EventLog", "The system logs that receive all events: journald, syslog, both with a comma, or none."),
  ],
};

// Names are stored as they were typed, so the known ones are given their usual spelling.
function withUsualNames(lines) {
  const known = Object.values(SECTIONS).flat();
  const spelled = (name) => known.find((each) => each.name.toLowerCase() === name.toLowerCase())?.name ?? name;
  return lines.map((line) => ({ ...line, name: spelled(line.name) }));
}

export const loadSettings = async () => withUsualNames(await query(...ASK));

// A value that the service masks is edited as a secret, so that the mask is never saved. Values with commas may have
// been stored as lists, which a single line would run together.
function fitted(spec, lines) {
  const value = lines.find((each) => each.name === spec.name)?.value;
  if (Array.isArray(value)) return { ...spec, control: "list" };
  return textOf(value).includes(MASK) ? { ...spec, control: "secret" } : spec;
}

// Returns the fields of a section.
export function specsOf(title, lines) {
  const known = Object.values(SECTIONS)
    .flat()
    .map((each) => each.name);
  const specs = SECTIONS[title] ?? lines.filter((each) => !known.includes(each.name)).map(undeclared);
  return specs.map((spec) => fitted(spec, lines));
}

export function editSettings(title) {
  const load = async () => {
    const lines = await query(...ASK);
    const specs = specsOf(title, withUsualNames(lines));
    return propertyForm({ ask: ASK, specs, lines }, title === OTHER ? extraProperties() : null);
  };
  const intro =
    title === "Console and metrics" && "Changing a console setting restarts the console and signs everyone out.";
  return openEditor(title, load, { intro, done: "The settings were saved" });
}
