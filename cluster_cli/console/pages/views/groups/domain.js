// The card of a File Server's Active Directory domain. A join needs a password, so the card only shows its command.

import { card, codeBlock, facts, h } from "../../widgets/index.js";

const quoted = (word) => (/^[\w.-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`);

// `lines` are the server's private properties. They do not prove a join, because they can be set or applied without one.
export function domainCard(name, lines) {
  const valueOf = (property) => lines.find((each) => each.name === property)?.value;
  const command = (verb, ...options) => codeBlock(["cluster file-server", verb, quoted(name), ...options].join(" "));
  if (!valueOf("Domain")) {
    return card(
      "Active Directory",
      h("p", "No domain is set, so only local accounts can log in. To join one, start the server's disk and run on a node:"),
      command("join", "--domain DOMAIN --user Administrator"),
    );
  }
  return card(
    "Active Directory",
    facts([["Domain", valueOf("Domain")], ["Computer name", valueOf("ComputerName")]]),
    h("p", "While the server runs, this page lists the problems of its membership. To test it now, run on a node:"),
    command("status"),
    h("p", "If the server has not joined yet, run this. Add --reuse-account if its computer account exists."),
    command("join", "--user Administrator"),
  );
}
