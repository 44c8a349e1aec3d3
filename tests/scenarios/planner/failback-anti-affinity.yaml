why: Failback does not create an anti-affinity conflict.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], anti_affinity: [db]}
    ERP: {owner: NODE3, failback: true, preferred: [NODE1, NODE3], anti_affinity: [db]}
event: [NODE1 returns]
plan:
  - move SQL NODE2 -> NODE1 (failback)
because:
  - 'failback: NODE1 can take it again and is preferred to NODE2'
then: {SQL: NODE1, ERP: NODE3}
