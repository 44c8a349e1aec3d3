// The pages Now, Group and Maintenance.

import { action, ask, confirm, may, move, post } from "./cluster.js";
import { edit } from "./forms.js";
import { button, card, field, fill, findings, groupLink, h, pill, sentences, show, table, tell } from "./parts.js";

const ELSEWHERE = ["ready", "not ready", "not allowed", "-"];
const NODES_BESIDE = 6;

function matrix(state) {
  const { nodes, node_states: states, lines, groups } = state.page;
  const wide = nodes.length <= NODES_BESIDE && innerWidth > 700;
  const place = (word) => (ELSEWHERE.includes(word) && word !== "not ready" ? h("span.quiet", word) : pill(word));
  const where = (line) => {
    const owners = nodes.filter((_, at) => !ELSEWHERE.includes(line.places[at]));
    const ready = line.places.filter((word) => word === "ready").length;
    const on = owners.length > 2 ? `${owners.length} nodes` : owners.join(", ") || "no node";
    return [[pill(line.state), ` ${on} `, h("span.quiet", `(${ready} more ready)`)]];
  };
  const row = (line) => [
    [groupLink(line.group), line.troubled && h("div.quiet", line.because)],
    ...(wide ? line.places.map(place) : where(line)),
    h("div.row", line.state !== "Online" && action("Online", "group", line.group, "/online"), move(line.group, state)),
  ];
  const heads = nodes.map((node, at) => [h("bdi", node), " ", pill(states[at])]);
  const away = heads.filter((_, at) => states[at] !== "Up");
  return [
    !wide && h("p", `${nodes.length - away.length} of ${nodes.length} nodes are up. `, away.map((each) => [each, " "])),
    table(["Group", ...(wide ? heads : ["Where"]), ""], lines.map(row)),
    groups > lines.length && h("p.quiet", `${groups - lines.length} more; those in trouble come first.`),
  ];
}

export function now(state) {
  const [sentence, outlook, groups] = [h("h1"), h("div"), h("div")];
  const verdict = h("section", sentence, outlook);
  const oninput = (event) => { state.matching = event.target.value; state.lookAgain(); };
  const search = field("Find a group", h("input", { type: "search", value: state.matching, oninput }));
  return {
    content: [verdict, h("section", search, groups)],
    draw() {
      verdict.className = `verdict ${/^\d/.test(state.page.sentence) ? "bad" : "good"}`;
      search.hidden = state.page.groups < 12 && !state.matching && !search.contains(document.activeElement);
      fill(sentence, state.page.sentence);
      fill(groups, matrix(state));
    },
    refresh: () => show(outlook, async () => {
      const { safe, because } = (await ask("Cluster", "overview", 0)).page.any_node_may_fail;
      const reasons = because.slice(0, 3).map((each) => h("p.quiet", each));
      return [h("p", "Any one node may fail: ", safe ? pill("yes", "good") : pill("no")), reasons];
    }),
  };
}

export function group(state, name) {
  const [standing, picture, why, last] = [h("span"), h("div"), h("div"), h("div")];
  const check = () => tell(`Could each node run ${name}?`, async () => findings(await ask("Insight", "validate", [name])));
  const explain = (about) => ask("Insight", "explain", name, about, 0, "", "group");
  const row = (each) => [[h("bdi", each.name), h("div.quiet", each.type)], each.state && pill(each.state), h("div.row",
    each.state === "Online" ? action("Offline", "res", each.name, "/offline") : action("Online", "res", each.name, "/online"),
    may("administrator") && button("Edit", () => edit(each), each.name))];
  return {
    content: [
      h("h1", h("bdi", name), " ", standing),
      h("div.row", action("Online", "group", name, "/online"), action("Offline", "group", name, "/offline"),
        move(name, state), button("Check on all nodes", check)),
      card("Resources", picture),
      h("div.cards", card("Why it is where it is", why), card("Its last outage", last)),
    ],
    refresh: () => Promise.all([
      show(picture, async () => {
        const [{ resources, drawing }, [status]] = await Promise.all([post({ group: name }), ask("Group", "status", name)]);
        fill(standing, pill(status.state));
        if (!drawing) return h("p", "It has none.");
        const drawn = new DOMParser().parseFromString(drawing, "image/svg+xml").documentElement;
        return h("div.cards", table(["Resource", "State", ""], resources.map(row)), drawn);
      }),
      show(why, async () => {
        const said = await ask("Group", "explain", name);
        const nodes = ["Nodes", said.candidates.map((each) => each.words)];
        const parts = [["", [said.owner, said.because, said.next]], nodes, ["Policies", said.policies]];
        return [sentences(await explain("")), sentences({ parts })];
      }),
      show(last, async () => sentences(await explain("outage"))),
    ]),
  };
}

export function maintenance() {
  const cards = h("div.cards");
  const mayGo = async (name) => sentences(await ask("Insight", "explain", name, "", 0, "", "node"));
  const hold = (label, time) => may("operator") && button(label, () => confirm(label, () => [`/hold:${time}`]));
  const nextStep = async () => {
    const { steps } = await ask("Upkeep", "update");
    return (steps.length ? steps : ["All nodes run the newest release that any has."]).map((each) => h("p", each));
  };
  const of = (node, groups) => {
    const own = groups.flatMap((each) => (each.instances.length ? each.instances : each)).filter((each) => each.node === node.name);
    const links = own.slice(0, 8).map((each, at) => [at ? ", " : ": ", groupLink(each.name)]);
    return card([h("bdi", node.name), " ", pill(node.state)],
      h("p", own.length ? [`It has ${own.length}`, links, own[8] && ", …"] : "It is empty."),
      node.state === "Down" && h("p.quiet", node.down_because),
      h("div.row", button("May it go?", () => tell(node.name, () => mayGo(node.name)), node.name),
        node.state === "Up" && action("Drain", "node", node.name, "/pause", "/drain"),
        node.state === "Paused" && action("Resume", "node", node.name, "/resume")));
  };
  return {
    content: [h("h1", "Maintenance"), h("p.quiet", "Drain a node before you work on it. Resume brings back what it had."), cards,
      card("The whole cluster", h("p.quiet", "During a hold nothing is restarted or moved, not even when a node dies."),
        h("div.row", hold("Hold for an hour", "1h"), hold("End the hold", "off"),
          button("Update", () => tell("The next step of an update", nextStep))))],
    refresh: () => show(cards, async () => {
      const [nodes, groups] = await Promise.all([ask("Node", "status"), ask("Group", "status")]);
      return nodes.map((node) => of(node, groups));
    }),
  };
}
