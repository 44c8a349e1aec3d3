why: Beyond the threshold, a failover must not interrupt running resources, other than the failed resource's providers.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, threshold: 2, failed_over_h_ago: [2, 1], resources: {IP: , APP: {needs: [IP]}, LOG: }}
    WEB: {owner: NODE1, threshold: 2, failed_over_h_ago: [2, 1], resources: {VIP: , SITE: {needs: [VIP]}}}
event: [APP fails, SITE fails]
plan:
  - deny SQL
  - move WEB NODE1 -> NODE2 (a resource failed)
because:
  - APP failed; but it has reached its FailoverThreshold of 2 in 6 h; it will be retried there
  - SITE failed; NODE2 is the next node that can take it
then: {SQL: NODE1, WEB: NODE2}
