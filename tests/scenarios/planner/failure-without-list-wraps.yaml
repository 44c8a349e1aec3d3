why: Without preferred owners, the search wraps around to the first node.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE3, resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE3 -> NODE1 (a resource failed)
because:
  - APP failed; NODE1 is the next node that can take it
then: {SQL: NODE1}
