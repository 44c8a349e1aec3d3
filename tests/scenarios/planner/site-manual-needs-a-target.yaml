why: A move without a target does not take a group with manual failover to another site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: S1, manual: true, resources: {APP: }}
event: [S1 dies, S2 dies, SQL moves]
plan:
  - nobody takes SQL
because:
  - 'no other node can take it: it does not leave site South by itself, because SiteFailover is manual; S2 is down; to move it to another site, run: cluster group move SQL N1'
then: {SQL: null}
