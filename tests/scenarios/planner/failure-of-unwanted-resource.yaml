why: A failover request that an offline command has overtaken is denied and changes nothing.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP fails, SQL is wanted offline]
plan:
  - deny SQL
because:
  - APP failed; but the resource is no longer wanted online
then: {SQL: NODE1}
