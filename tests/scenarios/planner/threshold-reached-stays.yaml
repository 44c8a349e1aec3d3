why: A group that has reached the threshold stays, and its owner retries it.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 2, failed_over_h_ago: [2, 0.05], resources: {APP: }}
event: [APP fails]
plan:
  - deny SQL
because:
  - APP failed; but it has reached its FailoverThreshold of 2 in 6 h; it will be retried there
then: {SQL: NODE1}
