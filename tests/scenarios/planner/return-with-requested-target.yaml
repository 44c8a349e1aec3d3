why: A move that was decided before the owner rejoined is still carried out.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL moves to NODE2, NODE1 dies, NODE1 returns]
plan:
  - assign SQL to NODE2
because:
  - ada moved it
then: {SQL: NODE2}
