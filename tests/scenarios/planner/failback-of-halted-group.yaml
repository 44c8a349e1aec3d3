why: A halted group is brought online again first, and then fails back.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, halted: true, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE1 returns]
plan:
  - bring APP online again
because:
  - its group was kept offline
then: {SQL: NODE1}
