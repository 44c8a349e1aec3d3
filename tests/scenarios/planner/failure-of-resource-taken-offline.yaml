why: Taking only the failed resource offline also ends the failover request.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {DISK: , APP: }}
event: [APP fails, APP is wanted offline]
plan:
  - deny SQL
because:
  - APP failed; but the resource is no longer wanted online
then: {SQL: NODE1}
