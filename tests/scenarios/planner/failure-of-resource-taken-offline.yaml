why: Taking only the failed resource offline ends the wish as well.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {DISK: , APP: }}
event: [APP fails, APP is wanted offline]
plan:
  - deny SQL
because:
  - APP failed; but it is not wanted online any more
then: {SQL: NODE1}
