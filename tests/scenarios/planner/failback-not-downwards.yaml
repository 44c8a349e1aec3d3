why: A returning node that ranks below the owner causes no failback.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: up}
  groups:
    SQL: {owner: NODE1, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [NODE2 returns]
plan: []
because: []
then: {SQL: NODE1}
