why: A group is not left without failover for hours. Long after the last one, another is allowed beyond the threshold.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 2, failed_over_h_ago: [2, 1], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE1 -> NODE2 (a resource failed)
because:
  - APP failed; NODE2 is the next node that can take it
then: {SQL: NODE2}
