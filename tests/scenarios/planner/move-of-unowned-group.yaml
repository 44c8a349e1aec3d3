why: A move of an unowned group determines where it is assigned.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE3 is paused, NODE1 dies, NODE3 is resumed, SQL moves to NODE3]
plan:
  - assign SQL to NODE3
because:
  - ada moved it
then: {SQL: NODE3}
