why: A failover exactly one period ago no longer counts.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 1, period_h: 6, failed_over_h_ago: [6], resources: {APP: }}
event: [APP fails]
plan:
  - move SQL NODE1 -> NODE2 (a resource failed)
because:
  - APP failed; NODE2 is the next node that can take it
then: {SQL: NODE2}
