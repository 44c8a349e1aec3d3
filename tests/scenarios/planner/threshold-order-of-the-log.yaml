why: A failover that is later in the log never counts as earlier, regardless of the timestamps.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 2, failed_over_h_ago: [-1, 7], resources: {APP: }}
event: [2 hours pass, APP fails]
plan:
  - move SQL NODE1 -> NODE2 (a resource failed)
because:
  - APP failed; NODE2 is the next node that can take it
then: {SQL: NODE2}
