why: A group that has passed over an unstable node fails back once that is cleared.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3], failback: true}
event: [NODE2 stalls 3 times every 1 h, NODE1 dies, everything settles, NODE2 is cleared]
plan:
  - move SQL NODE3 -> NODE2 (failback)
because:
  - 'failback: a node that it prefers to NODE3 has become available; NODE2 is the best one that can take it'
then: {SQL: NODE2}
