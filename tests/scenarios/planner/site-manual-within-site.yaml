why: Manual failover across sites does not delay a failover within the site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: S1, manual: true, resources: {APP: }}
event: [S1 dies]
plan:
  - assign SQL to S2
because:
  - S1 went down; S2 is the only node that can take it; it does not leave site South by itself, because SiteFailover is manual
then: {SQL: S2}
