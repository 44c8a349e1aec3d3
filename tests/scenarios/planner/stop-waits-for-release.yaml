why: Nothing is planned until the stopping node has released its groups.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 is being stopped]
plan: []
because: []
then: {SQL: NODE2}
