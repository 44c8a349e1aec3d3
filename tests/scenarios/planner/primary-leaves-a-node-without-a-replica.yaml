why: A Leadership that should come online on a node without a replica moves immediately instead of waiting to fail.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    COPIES: {parallel: 2, at: [NODE1, NODE2], resources: {DB: {agent: Stateful}}}
    MAIN: {owner: NODE3, resources: {LEAD: {promotes: DB, state: Online Pending, scores: {NODE1: 5, NODE2: 10}}}}
plan:
  - move MAIN NODE3 -> NODE2 (its possible owners changed)
because:
  - NODE3 has no instance of DB, which LEAD promotes; NODE2 is the only other node that can take it; the replica on NODE1 has a lower promotion score than another
then: {MAIN: NODE2, COPIES#1: NODE1, COPIES#2: NODE2}
