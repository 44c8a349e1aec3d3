why: Without preferred owners, a node that is down is skipped.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: up}
  groups:
    SQL: {owner: NODE1, resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE1 -> NODE3 (a resource failed)
because:
  - APP failed; NODE3 is the only other node that can take it; NODE2 is down
then: {SQL: NODE3}
