why: A wish for failover that was overtaken by a command to go offline is answered and changes nothing.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP fails, SQL is wanted offline]
plan:
  - deny SQL
because:
  - APP failed; but it is not wanted online any more
then: {SQL: NODE1}
