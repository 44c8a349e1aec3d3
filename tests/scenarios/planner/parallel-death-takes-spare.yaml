why: N active and one spare. The instance of a node that died goes to the spare node, the others stay where they are.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies]
plan:
  - assign WEB#1 to NODE3
because:
  - NODE1 went down; NODE3 is the only node that can take it; NODE2 has WEB#2 already
then: {WEB#1: NODE3, WEB#2: NODE2}
