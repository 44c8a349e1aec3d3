why: Groups that share a node are not moved apart. Anti-affinity applies only when a group moves.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, anti_affinity: [db]}
    ERP: {owner: NODE1, anti_affinity: [db]}
plan: []
because: []
then: {SQL: NODE1, ERP: NODE1}
