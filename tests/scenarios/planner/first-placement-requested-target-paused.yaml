why: A group created on a paused node goes to another node, and the reason explains why.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: paused}
event: [SQL is created on NODE3]
plan:
  - assign SQL to NODE2
because:
  - the group was created on NODE3, but NODE3 is paused; NODE2 is one of the nodes that can take it
then: {SQL: NODE2}
