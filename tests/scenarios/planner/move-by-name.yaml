why: A target that an administrator names is used as given.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves to NODE3, SQL is released]
plan:
  - assign SQL to NODE3
because:
  - ada moved it
then: {SQL: NODE3}
