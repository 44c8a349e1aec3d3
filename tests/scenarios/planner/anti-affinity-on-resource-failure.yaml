why: Anti-affinity also applies to a failover after a resource failure.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, anti_affinity: [db], resources: {APP: }}
    ERP: {owner: NODE2, anti_affinity: [db]}
    MAIL: {owner: NODE3}
event: [APP fails]
plan:
  - move SQL NODE1 -> NODE3 (a resource failed)
because:
  - APP failed; NODE3 is the next node that can take it; NODE2 hosts ERP, which has anti-affinity with SQL
then: {SQL: NODE3, ERP: NODE2, MAIL: NODE3}
