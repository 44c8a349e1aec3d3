why: A halted group gets a new owner when its node fails, and stays offline there.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, halted: true, resources: {APP: }}
event: [NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is one of the nodes that can take it
then: {SQL: NODE2}
