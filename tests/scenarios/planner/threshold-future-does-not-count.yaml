why: A failover recorded by a clock that was hours ahead counts no more than one that happens now.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 2, failed_over_h_ago: [-3, -2], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE1 -> NODE2 (a resource failed)
because:
  - APP failed; NODE2 is the next node that can take it
then: {SQL: NODE2}
