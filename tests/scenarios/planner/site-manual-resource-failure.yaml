why: A group with manual failover is retried on the last node of its site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: S1, manual: true, resources: {APP: }}
event: [S2 dies, APP fails]
plan:
  - deny SQL
because:
  - 'APP failed; but no other node can take it: it does not leave site South by itself, because SiteFailover is manual; S2 is down; to move it to another site, run: cluster group move SQL N1'
then: {SQL: S1}
