why: A group without an address on the failed network does not move.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  networks: {PUBLIC: {}, HEART: {role: 1}}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [NODE1 loses PUBLIC]
plan: []
because: []
then: {SQL: NODE1}
