why: A group that failed on its most preferred node does not fail back immediately.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, failback: true, preferred: [NODE1, NODE2], resources: {APP: }}
event: [APP fails, everything settles]
plan: []
because: []
then: {SQL: NODE2}
