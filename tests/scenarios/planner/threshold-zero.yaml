why: With a threshold of 0, a resource failure never causes a failover.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 0, resources: {APP: }}
event: [APP fails]
plan:
  - deny SQL
because:
  - APP failed; but its FailoverThreshold is 0; it will be retried there
then: {SQL: NODE1}
