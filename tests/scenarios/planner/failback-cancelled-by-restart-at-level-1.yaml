why: Below functional level 2, a restart of the owner cancels a waiting failback, as in the releases that share the log.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, homecoming: true, preferred: [NODE1, NODE2], resources: {APP: }}
level: 1
event: [NODE2 returns, it is decided]
plan: []
because: []
then: {SQL: NODE2}
