why: With two nodes and a witness, the groups of a failed node go to the other node.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    SQL: {owner: NODE2, resources: {APP: }}
event: [NODE2 dies]
plan:
  - assign SQL to NODE1
because:
  - NODE2 went down; NODE1 is the only node that can take it
then: {SQL: NODE1}
