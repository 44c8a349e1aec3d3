why: Automatic failback does not cross sites if failover is manual.
given:
  nodes: {N1: up, N2: up, S1: down, S2: down}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    A: {owner: N1, failback: true, manual: true}
event: [S1 returns]
plan: []
because: []
then: {A: N1}
