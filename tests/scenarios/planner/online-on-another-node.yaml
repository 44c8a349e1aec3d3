why: Bringing a group online on another node moves it there.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [SQL is brought online on NODE2, SQL is released]
plan:
  - assign SQL to NODE2
because:
  - an administrator started it on NODE2
then: {SQL: NODE2}
