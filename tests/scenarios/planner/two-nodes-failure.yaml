why: With two nodes, a failed group always goes to the other node.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    SQL: {owner: NODE2, resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE2 -> NODE1 (a resource failed)
because:
  - APP failed; NODE1 is the only other node that can take it
then: {SQL: NODE1}
