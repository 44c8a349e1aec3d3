why: Without preferred owners, the best possible node is any other node.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves, SQL is released]
plan:
  - assign SQL to NODE2
because:
  - ada moved it; NODE2 is one of the other nodes that can take it
then: {SQL: NODE2}
