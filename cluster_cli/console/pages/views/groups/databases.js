// Connects a group's programs to a replicated database server, by deploying the short form Databases.

import { command, post } from "../../core/api.js";
import { openEditor } from "../../forms/editor.js";
import { card, choice, facts, field, h, link } from "../../widgets/index.js";
import { addressesOf } from "./status.js";

const LABEL = "Add a database";
const FILE_NAME = "database.yaml";
const NO_SERVER = "There is no database server. Create a group from the template postgresql-ha or mariadb-ha first.";
const EFFECT =
  "When the group starts, the cluster creates the database and a role of the same name, with a generated password. " +
  "The group's programs get the connection in PGHOST, PGPORT, PGDATABASE, PGUSER and PGPASSWORD, or for MariaDB in " +
  "MYSQL_HOST, MYSQL_TCP_PORT, MYSQL_DATABASE, MYSQL_USER and MYSQL_PWD. These describe the first database.";
const NAME_HELP = "For other variables, write $(NAME.url) or $(NAME.password) in a program's secret environment.";

async function databaseForm(group) {
  const servers = await post({ database_servers: true });
  if (!servers.length) throw new Error(NO_SERVER);
  const name = h("input", { required: true, pattern: ".*\\S.*", spellcheck: "false" });
  const server = choice(servers);
  const host = h("input", { placeholder: "The server's address", spellcheck: "false" });
  const content = [
    h("p", EFFECT),
    field("Database name", name, NAME_HELP),
    field("Server group", server),
    field("Host", host, "Needed only if the server's group has no floating address, or several."),
  ];
  function commands() {
    const database = { Server: server.value, Host: host.value.trim() || undefined };
    const file = { groups: { [group]: { Databases: { [name.value.trim()]: database } } } };
    return [command("deploy apply", { file: { name: FILE_NAME, text: JSON.stringify(file) } })]; // JSON is YAML.
  }
  return { content, commands };
}

// The menu entry of a group that is not itself a database server; see actionBar().
export function addDatabaseEntry({ name, instances, database_port: port }) {
  const isServer = port || instances.some((each) => each.role);
  const run = () => openEditor(`${LABEL} to ${name}`, () => databaseForm(name), { label: "Deploy" });
  return !isServer && { label: LABEL, icon: "plus", command: "deploy apply", run };
}

export function connectCard(group) {
  if (!group.database_port) return null;
  const hasAddress = group.addresses.length > 0 || group.pending_addresses?.length > 0;
  const address = hasAddress ? addressesOf(group) : "No floating address is online.";
  return card(
    "Connect",
    facts([["Address", address], ["Port", String(group.database_port)]]),
    h(
      "p",
      "To connect an application, open its group under ",
      link("groups", "", "Groups"),
      ` and choose "${LABEL}" in its menu. `,
      "That creates a database, a role and a password, and passes them to its programs.",
    ),
  );
}
