why: No group fails back to an unstable node, even from another one.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, preferred: [NODE1, NODE2], failback: true}
event: [NODE1 stalls 3 times every 1 h, NODE2 stalls 3 times every 1 h, NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
