why: The second failover keeps a distance from the first, so that what is missing everywhere does not use them all up.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], resources: {APP: }}
event: [APP fails, everything settles, APP fails]
plan:
  - look again at 12:00:01
because:
  - a group waits for that moment
then: {SQL: NODE2}
