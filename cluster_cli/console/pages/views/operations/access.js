// The Access page: who has which role, client certificates, console sessions and the cluster's own keys.

import { command, may, query } from "../../core/api.js";
import { session } from "../../core/session.js";
import {
  action,
  badge,
  button,
  cardWith,
  choice,
  codeBlock,
  columns,
  confirm,
  download,
  facts,
  field,
  h,
  link,
  moment,
  notice,
  pageHeader,
  showDialog,
  table,
} from "../../widgets/index.js";
import { Panel, decoded } from "./shared.js";

const ROLES = {
  "read-only": "Sees the state, the configuration and the history.",
  operator: "Also starts, stops and moves groups, drains nodes, and reads the logs.",
  administrator: "Also changes the configuration and access. This equals root on every node.",
};
const EXPIRY_WARNING_MS = 60 * 86_400_000;

const ownWarning = (name) =>
  name.toLowerCase() === session()?.who.toLowerCase() ? " You are signed in under this name." : "";

function explainUse(name, cluster) {
  showDialog(`How ${name} signs in`, () => [
    h("p", "Give ", h("code", `${name}-certificate.zip`), " to its holder in private. It contains the private key."),
    h("h3", "In a browser"),
    h(
      "ol",
      h(
        "li",
        "Unpack the archive, and convert the certificate. The command asks for a new password.",
        codeBlock("openssl pkcs12 -export -in certificate.pem -inkey key.pem -out me.p12"),
      ),
      h("li", "Import ", h("code", "me.p12"), " as a personal certificate in the browser's settings."),
      h("li", "Open ", h("code", location.origin), ", and choose the certificate when the browser asks."),
    ),
    h("p.muted", "The console is always available only if ConsolePort is set in the settings."),
    h("h3", "On the command line"),
    h("p", "Unpack the archive into ", h("code", `~/.config/clussvc/${cluster}`), "."),
  ]);
}

function grant(cluster) {
  const [name, role] = [
    h("input", { required: true, maxlength: 64, autocapitalize: "off" }),
    choice(Object.keys(ROLES)),
  ];
  const holder = () => name.value.trim();
  const values = () => ({ name: holder(), role: role.value, directory: { name: `${holder()}-certificate` } });
  confirm("Grant access", () => command("certificate create", values()), {
    intro: `Issues a client certificate for this console and the command line, and downloads it with its private key,
      which the cluster does not keep. The steps to install it are shown next.`,
    inputs: [
      field("Name", name, "The person or program. The history records changes under this name."),
      field("Role", role),
    ],
    reason: false,
    label: "Issue certificate",
    done: "The certificate was issued",
    then({ content }) {
      download(`${holder()}-certificate.zip`, () => decoded(content));
      explainUse(holder(), cluster);
    },
  });
}

function certificateRow({ name, key, role, revoked, expired, expires_ms: expiresMs }) {
  const revoke = action("Revoke", command("certificate revoke", { name, key: key || null }), {
    subject: `certificate ${key} of ${name}`,
    title: `Revoke a certificate of ${name}`,
    intro: `The certificate stops working at once, also in open connections. This cannot be undone.${ownWarning(name)}`,
    preview: false,
    label: "Revoke",
    danger: true,
    done: "The certificate was revoked",
  });
  const id = key ? h("code", key) : "All others with this name";
  const status = badge(revoked ? "Revoked" : expired ? "Expired" : "Valid");
  const expires = expiresMs ? new Date(expiresMs).toISOString().slice(0, 10) : key && "Not recorded";
  return [h("bdi", name), role, id, expires, status, !revoked && revoke];
}

async function certificates() {
  const all = (await query("Upkeep", "certificates")).sort((a, b) => a.name.localeCompare(b.name));
  const list = (some) =>
    table(["Name", "Role", "Certificate", "Expires", "Status", ""], some.map(certificateRow), {
      empty: "No valid certificate is recorded.",
    });
  const revoked = all.filter((each) => each.revoked);
  return [
    list(all.filter((each) => !each.revoked)),
    revoked.length > 0 && h("details.more-rows", h("summary", `${revoked.length} revoked`), list(revoked)),
  ];
}

// This also covers certificates that the cluster did not record, such as those of earlier releases.
function revokeByName() {
  const name = h("input", { required: true, maxlength: 64, autocapitalize: "off" });
  confirm("Revoke by name", () => command("certificate revoke", { name: name.value.trim() }), {
    intro:
      "Revokes every certificate that was issued to this name so far, even if it is not listed. This cannot be undone.",
    inputs: field("Name", name),
    preview: false,
    label: "Revoke",
    danger: true,
    done: "No certificate with exactly this name is valid any more",
  });
}

async function sessions(reload) {
  const found = await query("Upkeep", "sessions");
  const line = ({ id, who, role, node, address, method, began_ms }) => [
    h("bdi", who),
    role,
    method,
    [node, address && h("span.muted", ` from ${address}`)],
    moment(began_ms),
    action("End", command("session end", { which: id }), {
      subject: `session ${id} of ${who}`,
      title: `End a session of ${who}`,
      intro: `The user is signed out, but can sign in again with a valid certificate or password.${ownWarning(who)}`,
      label: "End session",
      danger: true,
      done: "The session was ended",
      then: reload,
    }),
  ];
  return [
    found.unreachable.map((node) => notice("warn", `${node} is unreachable, so its sessions are not listed.`)),
    table(["User", "Role", "Method", "Node", "Since", ""], found.sessions.map(line), {
      empty: "There are no sessions.",
    }),
  ];
}

function rolesCard() {
  return cardWith(
    { title: "Roles" },
    facts(Object.entries(ROLES)),
    h("h3", "Local accounts"),
    h(
      "p",
      "On each node, root is an administrator and the members of the Unix group ",
      h("code", "clussvc"),
      " are operators.",
    ),
    h(
      "p.muted",
      "They can sign in with a password if ConsolePasswords is on in the ",
      link("settings", "", "settings"),
      ".",
    ),
  );
}

async function keysCard({ health }) {
  const cluster = await query("Cluster", "status");
  const ends = Object.entries(cluster.certificate_ends);
  const [authority, nodes] = [
    ends.find(([name]) => name === "authority"),
    ends.filter(([name]) => name !== "authority"),
  ];
  const line = ([name, day]) => {
    const leftMs = Date.parse(day) - health.at_ms;
    const warning = leftMs < EXPIRY_WARNING_MS && [" ", leftMs < 0 ? badge("Expired", "bad") : badge("Expires soon")];
    return [name === "authority" ? "Certificate authority" : name, [`Valid until ${day}`, warning]];
  };
  const rotate = action("Rotate keys", command("certificate rotate-keys"), {
    icon: "restart",
    role: "administrator",
    intro: [
      "Replaces the keys with which the nodes authenticate each other. Services keep running. Every node must be up. ",
      h("strong", "All console sessions end, including yours, so you will have to sign in again."),
    ],
    label: "Rotate keys",
    done: "The keys were rotated. Make a new backup",
  });
  nodes.sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
  return cardWith(
    { title: "Cluster certificates", actions: rotate },
    facts([authority, ...nodes].filter(Boolean).map(line)),
  );
}

export function access(state) {
  const [keys, holders] = [new Panel(() => keysCard(state)), new Panel(certificates)];
  const signedIn = new Panel(() => sessions(() => signedIn.load()));
  const manages = may("administrator");
  const actions = manages && button("Grant access", () => grant(state.cluster.name), { icon: "plus", kind: "primary" });
  const { who, role } = session();
  return {
    content: [
      pageHeader("Access", { subtitle: `You are signed in as ${who}, with the role ${role}.`, actions }),
      !manages && notice("idle", "Only an administrator can see and change who has access."),
      manages && [
        cardWith(
          { title: "Client certificates", actions: button("Revoke by name", revokeByName), flush: true },
          holders.element,
          h("p.card-footer", "To change a role, grant the new one and revoke the old certificate."),
        ),
        cardWith({ title: "Console sessions", flush: true }, signedIn.element),
      ],
      columns(rolesCard(), keys.element),
    ].flat(),
    refresh: () => Promise.all([keys.load(), manages && holders.load(), manages && signedIn.load()]),
  };
}
