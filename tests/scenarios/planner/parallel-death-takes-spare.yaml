why: With N active nodes and one spare, the instance of a failed node goes to the spare, and the others stay.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies]
plan:
  - assign WEB#1 to NODE3
because:
  - NODE1 went down; NODE3 is the only node that can take it; NODE2 already has an instance of WEB
then: {WEB#1: NODE3, WEB#2: NODE2}
