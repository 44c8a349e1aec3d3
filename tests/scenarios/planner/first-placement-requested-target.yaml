why: A group created on a node goes there.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
event: [SQL is created on NODE3]
plan:
  - assign SQL to NODE3
because:
  - the group was created on NODE3
then: {SQL: NODE3}
