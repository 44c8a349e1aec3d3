why: Nothing is planned until the owner has released the group.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves to NODE2]
plan: []
because: []
then: {SQL: NODE2}
