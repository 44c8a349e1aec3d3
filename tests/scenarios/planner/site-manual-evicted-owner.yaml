why: Evicting the lost owner does not release a waiting group to another site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: S1, manual: true, resources: {APP: }}
event: [S1 dies, S1 is evicted]
plan:
  - nobody takes SQL
because:
  - 'no node can take it: its owner was evicted, and SiteFailover is manual; to move it to another site, run: cluster group move SQL N1'
then: {SQL: null}
